//! The window of keys seen, against a naive one.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use nacp_queue::Received;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

/// A value, and the number of hashes that all keys share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Key(u16, u16);

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0 % self.1).hash(state);
    }
}

fn config() -> ProptestConfig {
    let regressions = FileFailurePersistence::Direct("tests/queues/received.proptest-regressions");
    ProptestConfig {
        failure_persistence: Some(Box::new(regressions)),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_key_is_new_unless_it_is_among_the_last(
        window in 0..40_usize,
        keys in vec(0..60_u16, 0..400),
        hashes in prop_oneof![Just(3), Just(u16::MAX)],
        cleared_at in 0..400_usize,
    ) {
        let mut received = Received::new(window);
        let mut last = VecDeque::new();
        for (at, key) in keys.into_iter().enumerate() {
            if at == cleared_at {
                received.clear();
                last.clear();
            }
            let is_new = !last.contains(&key);
            if is_new {
                last.push_back(key);
            }
            if last.len() > window.max(1) {
                last.pop_front();
            }
            prop_assert_eq!(received.insert(Key(key, hashes)), is_new);
            prop_assert_eq!(received.len(), last.len());
        }
    }
}
