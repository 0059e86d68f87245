use std::collections::BTreeMap;

/// The most keys in each of the two generations. With keys of the greatest length, both together take 11 MB.
const CAPACITY: usize = 2048;

/// The physical addresses (`ctid`) of recently written rows.
///
/// While any session holds an old snapshot, finding a row by its key reads every version since, and a running job adds one
/// with each checkpoint. An address leads straight to the last. It is only a hint: a statement falls back to the key.
#[derive(Default)]
pub(super) struct Addresses {
    newer: BTreeMap<Vec<u8>, String>,
    older: BTreeMap<Vec<u8>, String>,
}

impl Addresses {
    pub(super) fn get(&self, key: &[u8]) -> Option<&str> {
        let address = self.newer.get(key).or_else(|| self.older.get(key));
        address.map(String::as_str)
    }

    pub(super) fn insert(&mut self, key: &[u8], address: String) {
        if self.newer.len() == CAPACITY {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(key.to_vec(), address);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_addresses_are_kept() {
        let mut addresses = Addresses::default();
        for key in 0..=2 * CAPACITY {
            addresses.insert(&key.to_be_bytes(), key.to_string());
        }
        let kept = [CAPACITY - 1, CAPACITY].map(|key| addresses.get(&key.to_be_bytes()));
        assert_eq!(kept, [None, Some("2048")]);
    }
}
