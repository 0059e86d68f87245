//! Disconnecting, draining and terminating. Each of these takes effect once its future is polled.

use std::any::Any;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use nacp_link::{Leftovers, Undelivered};
use nacp_proto::AppId;
use nacp_store::JobStorage;

use super::{Driver, Options};
use crate::clock::{now, sleep_until, wall_clock};
use crate::executor::budget::cooperate;
use crate::sync::waiters::delivered;

/// How long interrupted handlers have for a last checkpoint after the links have closed.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(10);

impl Driver {
    /// Unregisters from an app and stops reconnecting to it.
    ///
    /// # Errors
    ///
    /// Fails if the app may have missed events.
    pub async fn disconnect(self: &Arc<Self>, app: &AppId) -> Result<(), Undelivered> {
        let mut leaving = self.begin(|state, now, token| {
            state.stop_dialling(now, app);
            state.pending.watched.end(app);
            state.endpoint.disconnect(now, app, Some(token));
        });
        self.wake_senders();
        delivered(&leaving.settled().await)
    }

    /// Starts no more jobs, and waits at most `limit` for the running ones without interrupting them.
    pub async fn finish_jobs(self: &Arc<Self>, limit: Duration) {
        self.drive(|state, now| state.endpoint.stop_accepting(now));
        self.announce_drain();
        self.within(limit, self.idle()).await;
    }

    /// Starts no more jobs, interrupts the stored ones, and waits at most `limit` for all jobs.
    pub async fn drain(self: &Arc<Self>, limit: Duration) {
        self.drive(|state, now| state.endpoint.drain(now));
        self.announce_drain();
        self.within(limit, self.idle()).await;
    }

    /// As [`drain`](Self::drain), and then refuses new ability calls and waits for the running ones and for the delivery of all
    /// results, within `limit`. A later termination flushes within what remains of it. Returns the number of handlers that
    /// have outlasted it.
    ///
    /// If an ability's handler calls this, it does not wait for that call.
    #[doc(hidden)]
    pub async fn drain_all(self: &Arc<Self>, limit: Duration) -> usize {
        let began = now();
        self.drive(|state, now| {
            state.serving.drain();
            state.endpoint.drain(now);
        });
        self.announce_drain();
        let drained = async {
            // Until the jobs have ended, they may need this app's abilities.
            self.idle().await;
            self.lock().node().draining().refuse_calls();
            loop {
                let changed = self.calls_changed.notified();
                if self.lock().serving.is_drained() {
                    break;
                }
                changed.await;
            }
            let mut delivery =
                self.begin(|state, now, token| state.endpoint.wait_delivered(now, token));
            delivery.settled().await;
        };
        let is_drained = self.within(limit, drained).await;
        let remaining = limit.saturating_sub(now().saturating_duration_since(began));
        self.lock().node().draining().set_flush_limit(remaining);
        let handlers = if is_drained {
            0
        } else {
            self.lock().serving.undrained()
        };
        if handlers > 0 {
            tracing::warn!(
                handlers,
                ?limit,
                "the drain has reached its limit with handlers still running"
            );
        }
        handlers
    }

    /// Shuts down gracefully, waits until the tasks have ended, and returns what is left.
    pub async fn terminate(self: &Arc<Self>) -> Leftovers {
        let mut ending = self.begin(|state, now, token| {
            state.endpoint.set_wall_clock(now, wall_clock());
            state.endpoint.terminate(now, Some(token));
        });
        self.announce_drain();
        ending.settled().await;
        self.tasks.wait().await;
        let is_idle = self.within(HANDLER_TIMEOUT, self.idle()).await;
        self.release_hub();
        if is_idle {
            self.release();
        }
        self.leftovers()
    }

    /// Returns what is left so far, without the handlers.
    #[doc(hidden)]
    pub fn leftovers(&self) -> Leftovers {
        self.lock().endpoint.leftovers()
    }

    /// Returns whether the app has terminated.
    #[doc(hidden)]
    pub fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    /// Closes all connections at once, and fails everything that waits.
    pub fn terminate_now(self: &Arc<Self>) {
        self.drive(|state, now| state.node().terminate_now(now));
    }

    /// Waits until no job runs that may still write, and nothing remains to be written.
    async fn idle(self: &Arc<Self>) {
        let mut idle = self.begin(|state, now, token| state.endpoint.wait_idle(now, token));
        idle.settled().await;
    }

    /// Waits for handlers. Returns `false` if they are still running after `limit`.
    async fn within(&self, limit: Duration, handlers: impl Future<Output = ()>) -> bool {
        let waiting = self.released.run_until_cancelled(handlers);
        let timer = sleep_until(now().checked_add(limit));
        let has_ended = self.scheduler.until(timer, pin!(waiting)).await.is_some();
        cooperate().await;
        if !has_ended {
            tracing::debug!(?limit, "shutting down with handlers still running");
        }
        has_ended
    }

    fn release_hub(&self) {
        #[cfg(feature = "hub")]
        if let Some(hub) = &self.options.hub {
            hub.release_storage();
        }
    }

    /// Drops under the lock, so that a concurrent call also returns only when the files are closed.
    fn release(&self) {
        *self.held.lock() = Held::default();
    }
}

/// What a successor needs, and so must not stay locked by the handles and handlers that outlive the node.
#[derive(Default)]
pub(crate) struct Held {
    pub(crate) storage: Option<Arc<dyn JobStorage>>,
    _guard: Option<Box<dyn Any + Send + Sync>>,
}

impl Held {
    pub(super) fn take_from(options: &mut Options) -> Self {
        Self {
            storage: options.storage.take(),
            _guard: options.guard.take(),
        }
    }
}

/// Owned by a task, so that it is dropped when the runtime shuts down. It then terminates the node, which nothing would drive.
pub(super) struct RuntimeGuard(pub(crate) Arc<Driver>);

impl RuntimeGuard {
    /// Waits until the node, its tasks and its writes have ended. The drop that follows releases the stores.
    pub(super) async fn release_at_end(self) {
        self.0.tasks.wait().await;
        // Boxed, so that it takes no memory while the app runs.
        let has_ended = Box::pin(self.0.within(HANDLER_TIMEOUT, self.0.idle())).await;
        if !has_ended {
            // A standby need not wait for a handler, but a worker's successor would run its job a second time.
            self.0.release_hub();
            self.0.idle().await;
        }
    }
}

impl Drop for RuntimeGuard {
    fn drop(&mut self) {
        if !self.0.ended.is_cancelled() {
            tracing::debug!(app = %self.0.app, "terminating, because the runtime has shut down");
            self.0.terminate_now();
        }
        self.0.release_hub();
        self.0.release();
        self.0.released.cancel();
    }
}
