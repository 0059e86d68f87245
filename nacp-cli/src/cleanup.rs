//! Cleanup that also runs when a signal forces the process to exit without unwinding.

use std::sync::{Mutex, MutexGuard, PoisonError};

type Action = Box<dyn FnOnce() + Send>;

/// One slot per guard. A command creates only a few, so slots are not reused.
static PENDING: Mutex<Vec<Option<Action>>> = Mutex::new(Vec::new());

/// Runs an action exactly once: on drop, or in [`run_pending`].
#[derive(Debug)]
#[must_use = "the action runs when this is dropped"]
pub(crate) struct Cleanup(usize);

impl Cleanup {
    pub(crate) fn new(action: impl FnOnce() + Send + 'static) -> Self {
        let mut pending = pending();
        pending.push(Some(Box::new(action)));
        Self(pending.len() - 1)
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        let action = pending().get_mut(self.0).and_then(Option::take);
        if let Some(action) = action {
            action();
        }
    }
}

/// Runs the actions of all live guards.
pub(crate) fn run_pending() {
    let actions: Vec<_> = pending().iter_mut().filter_map(Option::take).collect();
    actions.into_iter().for_each(|action| action());
}

fn pending() -> MutexGuard<'static, Vec<Option<Action>>> {
    PENDING.lock().unwrap_or_else(PoisonError::into_inner)
}
