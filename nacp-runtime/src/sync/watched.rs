//! A value that is changed under the driver's lock, and whose waiters are woken after it.

use std::sync::MutexGuard;

use tokio::sync::Notify;

use super::mutex::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Watched<T> {
    value: Mutex<T>,
    changed: Notify,
}

impl<T> Watched<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self {
            value: Mutex::new(value),
            changed: Notify::const_new(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock()
    }

    pub(crate) fn wake(&self) {
        self.changed.notify_waiters();
    }

    /// Calls `check` now and after each wake, until it returns a value.
    pub(crate) async fn wait_for<R>(&self, mut check: impl FnMut(&mut T) -> Option<R>) -> R {
        loop {
            let changed = self.changed.notified();
            if let Some(found) = check(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }
}
