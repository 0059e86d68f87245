//! Makes sure that a caller learns a key that it did not choose.

use std::sync::{Arc, Mutex, PoisonError};

use crate::client::job_key::reminder;
use crate::ui::cleanup::Cleanup;
use crate::ui::output::Notes;

/// Prints the key of a job that may exist, however the command ends, unless it has been cleared.
#[derive(Debug)]
pub(super) struct KeyReminder {
    key: Arc<Mutex<Option<String>>>,
    _printer: Cleanup,
}

impl KeyReminder {
    pub(super) fn new(notes: Notes) -> Self {
        let key = Arc::new(Mutex::new(None));
        let shared = Arc::clone(&key);
        let print = move || {
            if let Some(key) = replace(&shared, None) {
                notes.line(reminder(&key));
            }
        };
        Self {
            key,
            _printer: Cleanup::new(print),
        }
    }

    /// `None` clears it.
    pub(super) fn set(&self, key: Option<String>) {
        replace(&self.key, key);
    }
}

fn replace(slot: &Mutex<Option<String>>, key: Option<String>) -> Option<String> {
    let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
    std::mem::replace(&mut slot, key)
}
