//! A record of the numbers that handlers have received.

use std::sync::{Arc, Mutex};

/// What handlers heard, in order.
#[derive(Debug, Clone, Default)]
pub struct Heard(Arc<Mutex<Vec<u32>>>);

impl Heard {
    pub fn push(&self, n: u32) {
        self.0.lock().unwrap().push(n);
    }

    pub fn all(&self) -> Vec<u32> {
        self.0.lock().unwrap().clone()
    }

    #[expect(clippy::len_without_is_empty, reason = "tests compare exact counts")]
    pub fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}
