//! Cleanup that also runs when a signal forces the process to exit without unwinding.

use std::sync::{Mutex, MutexGuard, PoisonError};

type Action = Box<dyn FnOnce() + Send>;

/// One slot per guard. A command creates only a few, so slots are not reused.
static PENDING: Mutex<Vec<Option<Action>>> = Mutex::new(Vec::new());

/// Runs an action at most once: on drop, or in [`run_pending`].
#[derive(Debug)]
#[must_use = "the action runs when this is dropped"]
pub(crate) struct Cleanup(usize);

impl Cleanup {
    pub(crate) fn new(action: impl FnOnce() + Send + 'static) -> Self {
        let mut pending = pending();
        pending.push(Some(Box::new(action)));
        Self(pending.len() - 1)
    }

    /// Discards the action.
    pub(crate) fn cancel(self) {
        drop(self.take());
    }

    fn take(&self) -> Option<Action> {
        pending().get_mut(self.0).and_then(Option::take)
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        if let Some(action) = self.take() {
            action();
        }
    }
}

/// Runs the actions of all live guards, newest first as in unwinding.
pub(crate) fn run_pending() {
    let actions: Vec<_> = pending().iter_mut().filter_map(Option::take).collect();
    actions.into_iter().rev().for_each(|action| action());
}

fn pending() -> MutexGuard<'static, Vec<Option<Action>>> {
    PENDING.lock().unwrap_or_else(PoisonError::into_inner)
}
