use std::hash::{BuildHasher as _, RandomState};

use super::error::Fault;
use super::session::Session;
use super::state::State;

/// Keeps a session between operations, and limits its successive sessions to one server process.
///
/// The server does not notice that a client has left while it waits for a synchronous replica, or if the network drops
/// everything. So each session holds an advisory lock, by which the next one finds and ends it. A process ID would not do:
/// a session pooler may have given that process to another client.
pub(super) struct Slot {
    lock: u64,
    was_used: bool,
}

impl Default for Slot {
    fn default() -> Self {
        Self {
            // A random `bigint` that is not negative.
            lock: RandomState::new().hash_one(()) >> 1,
            was_used: false,
        }
    }
}

impl Slot {
    /// Removes the session, so that a failed or cancelled operation closes it.
    pub(super) fn take(&self, state: &State) -> Option<Session> {
        state.unpark(self.lock).filter(Session::is_open)
    }

    pub(super) fn put_back(&self, state: &State, session: Session) {
        state.park(self.lock, session);
    }

    pub(super) async fn open(&mut self, state: &State) -> Result<Session, Fault> {
        let session = Session::open(&state.settings).await?;
        let lock = self.lock;
        if std::mem::replace(&mut self.was_used, true) {
            let end_previous = format!(
                "SELECT pg_terminate_backend(pid) FROM pg_locks
                WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = {lock}"
            );
            match session.execute(&end_previous).await {
                // Correctness does not depend on it, and the privilege can be revoked.
                Err(error) if error.is_rollback() => {
                    tracing::warn!(store = %state.settings, %error, "cannot end an abandoned session");
                }
                result => result?,
            }
        }
        let mark = format!("SELECT pg_advisory_lock_shared({lock})");
        session.execute(&mark).await?;
        Ok(session)
    }
}
