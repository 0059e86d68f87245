use std::collections::HashMap;

/// The most keys in each of the two generations. With keys of the greatest length, both together take 11 MB.
const CAPACITY: usize = 2048;

/// A job without checkpoints writes its record at most this often.
const FEW_WRITES: u8 = 4;

/// The physical addresses (`ctid`) of recently written rows.
///
/// While any session holds an old snapshot, finding a row by its key reads every version since, and a running job adds one
/// with each checkpoint. An address leads straight to the last. It is only a hint: a statement falls back to the key.
#[derive(Default)]
pub(super) struct Addresses {
    newer: HashMap<Vec<u8>, Row>,
    older: HashMap<Vec<u8>, Row>,
}

struct Row {
    address: String,
    writes: u8,
}

impl Addresses {
    fn row(&self, key: &[u8]) -> Option<&Row> {
        self.newer.get(key).or_else(|| self.older.get(key))
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&str> {
        self.row(key).map(|row| row.address.as_str())
    }

    /// Returns the address of a row that may have many versions.
    pub(super) fn of_rewritten(&self, key: &[u8]) -> Option<&str> {
        let row = self.row(key).filter(|row| row.writes >= FEW_WRITES);
        row.map(|row| row.address.as_str())
    }

    pub(super) fn insert(&mut self, key: &[u8], address: String) {
        let writes = self.row(key).map_or(1, |row| row.writes.saturating_add(1));
        if self.newer.len() == CAPACITY {
            std::mem::swap(&mut self.older, &mut self.newer);
            self.newer.clear();
        }
        self.newer.insert(key.to_vec(), Row { address, writes });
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

    #[test]
    fn a_row_is_written_by_its_address_from_the_fifth_time() {
        let mut addresses = Addresses::default();
        for address in ["1", "2", "3", "4"] {
            assert_eq!(addresses.of_rewritten(b"key"), None);
            addresses.insert(b"key", address.to_owned());
        }
        assert_eq!(addresses.of_rewritten(b"key"), Some("4"));
    }
}
