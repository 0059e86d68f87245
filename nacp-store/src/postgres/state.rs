use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::watch;
use tokio::time::Instant;

use super::error::Fault;
use super::position::Positions;
use super::session::Session;
use super::settings::Settings;

/// What the lease, the reader and the writer of one handle know of each other.
pub(super) struct State {
    pub(super) settings: Settings,
    pub(super) positions: Positions,
    is_fenced: watch::Sender<bool>,
    /// When the lease last lost a connection that it has since replaced. Older connections are probably dead too, or lead to a
    /// former primary.
    broken_at: watch::Sender<Option<Instant>>,
    /// The idle session of each [`Slot`](super::slot::Slot).
    parked: Mutex<BTreeMap<u64, Session>>,
    lease_session: Mutex<Weak<Session>>,
}

impl State {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            positions: Positions::default(),
            is_fenced: watch::Sender::new(false),
            broken_at: watch::Sender::new(None),
            parked: Mutex::default(),
            lease_session: Mutex::default(),
        }
    }

    /// Ends this handle's use of the store.
    pub(super) fn fence(&self, cause: &Fault) {
        self.is_fenced.send_if_modified(|is_fenced| {
            if !*is_fenced && matches!(cause, Fault::Rewound) {
                tracing::error!(store = %self.settings, "{cause}");
            }
            !std::mem::replace(is_fenced, true)
        });
    }

    pub(super) async fn fenced(&self) {
        // This cannot fail, because `self` holds the sender.
        let mut changes = self.is_fenced.subscribe();
        let _ = changes.wait_for(|is_fenced| *is_fenced).await;
    }

    pub(super) fn retire_sessions_before(&self, time: Instant) {
        let mut parked = lock(&self.parked);
        self.broken_at.send_replace(Some(time));
        parked.retain(|_, session| session.opened_at > time);
    }

    pub(super) fn park(&self, slot: u64, session: Session) {
        let mut parked = lock(&self.parked);
        if Some(session.opened_at) > *self.broken_at.borrow() {
            parked.insert(slot, session);
        }
    }

    pub(super) fn unpark(&self, slot: u64) -> Option<Session> {
        lock(&self.parked).remove(&slot)
    }

    /// Runs `operation`, but does not wait for its timeout once the sessions opened at `opened_at` are retired.
    pub(super) async fn until_retired<T>(
        &self,
        opened_at: Instant,
        operation: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, Fault> {
        let mut changes = self.broken_at.subscribe();
        tokio::select! {
            biased;
            result = operation => result,
            _ = changes.wait_for(|time| *time >= Some(opened_at)) => Err(Fault::Retired),
        }
    }

    /// Offers the lease's session to health checks, which then need no connection of their own.
    pub(super) fn share_lease_session(&self, session: &Arc<Session>) {
        *lock(&self.lease_session) = Arc::downgrade(session);
    }

    pub(super) fn lease_session(&self) -> Option<Arc<Session>> {
        lock(&self.lease_session).upgrade()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
