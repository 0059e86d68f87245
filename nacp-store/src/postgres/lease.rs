//! Elects the active hub.
//!
//! The lease is an advisory lock, held by a session that the server ends when it has been idle for the lease's duration. A hub
//! that exits therefore releases it at once, and one that freezes or loses its machine after that duration. No clocks are
//! compared, and a renewal writes nothing.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

use super::error::Fault;
use super::position::Position;
use super::schema::{CREATION_LOCK, check_version};
use super::session::{IS_READ_ONLY, Session, commit_durably};
use super::state::State;
use crate::storage::WriteError;

const ACTIVE_LOCK: i32 = CREATION_LOCK + 1;
/// Standbys share this lock, which shows the active hub that they exist.
const STANDBY_LOCK: i32 = CREATION_LOCK + 2;
/// The second key of both locks, which separates stores in different schemas.
const STORE: &str = "'nacp_meta'::regclass::oid::int";

/// How often in each lease period the active hub renews.
const RENEWALS: u32 = 10;
/// Must be shorter than the shortest lease, because the idle timeout also applies to standbys.
const STANDBY_POLL: Duration = Duration::from_millis(250);
/// After this many lease periods without the database, a hub assumes that its standby has taken over. Its workers would
/// otherwise stay with it.
const STEP_DOWN: u32 = 4;

/// A client that stalls between a write and its commit holds the lock on `nacp_meta`, and no server timeout before
/// PostgreSQL 17 covers that state.
const END_STALLED_WRITE: &str = "
    SELECT pg_terminate_backend(pid) FROM pg_locks
    WHERE locktype = 'transactionid' AND mode = 'ExclusiveLock' AND granted AND transactionid = (SELECT xmax FROM nacp_meta)";

/// Including the time keeps an epoch from being reused after the database is restored from a backup.
const NEXT_EPOCH: &str = concat!(
    "UPDATE nacp_meta SET epoch = greatest(epoch + 1, (extract(epoch FROM now()) * 1e6)::bigint), sequence = 0
    RETURNING epoch, pg_current_xact_id(), length(",
    commit_durably!(),
    ")"
);

/// The right to write, which is renewed until it is dropped or lost.
pub(super) struct Lease {
    task: AbortHandle,
}

impl Lease {
    /// Waits for the lease, also through database outages. Fences `state` when it is lost, and releases it when that is fenced.
    pub(super) async fn acquire(state: &Arc<State>) -> Result<Self, Fault> {
        let mut last_failure = None;
        let session = loop {
            match stand_by(state, last_failure.is_some()).await {
                Ok(session) => break session,
                Err(fault @ (Fault::Version(_) | Fault::Damaged)) => return Err(fault),
                Err(fault) => {
                    let error = fault.to_string();
                    if last_failure.as_ref() != Some(&error) {
                        tracing::warn!(store = %state.settings, error, "cannot acquire the store; retrying");
                    }
                    last_failure = Some(error);
                    sleep(STANDBY_POLL).await;
                }
            }
        };
        let state = state.clone();
        let task = tokio::spawn(async move {
            let mut holder = LeaseKeeper {
                state: &state,
                session: Some(session),
                renewed_at: Instant::now(),
                broken_at: None,
                has_standby: false,
            };
            tokio::select! {
                cause = holder.hold() => state.fence(&cause),
                () = state.fenced() => {}
            }
        });
        Ok(Self {
            task: task.abort_handle(),
        })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn open(state: &State) -> Result<Arc<Session>, Fault> {
    let mut session = Session::open(&state.settings).await?;
    session.timeout = state.settings.lease;
    let lease = state.settings.lease.as_millis();
    let timeouts = format!(
        "SET idle_session_timeout = {lease}; SET lock_timeout = {}",
        lease / 5
    );
    session.execute(&timeouts).await?;
    Ok(Arc::new(session))
}

/// Starts a new epoch, and returns the session that holds the lease.
async fn stand_by(state: &State, follows_outage: bool) -> Result<Arc<Session>, Fault> {
    let mut session = enlist(state, follows_outage).await?;
    let lock = format!("SELECT pg_try_advisory_lock({ACTIVE_LOCK}, {STORE})::int, {IS_READ_ONLY}");
    let mut has_waited = false;
    while let [0, is_read_only] = session.integers(&lock).await? {
        if !has_waited {
            tracing::info!(store = %state.settings, "another hub is active; waiting as a standby");
        }
        has_waited = true;
        if is_read_only == 1
            && let Ok(on_primary) = enlist(state, true).await
        {
            session = on_primary;
        }
        sleep(STANDBY_POLL).await;
    }
    session
        .execute(&format!(
            "SELECT pg_advisory_unlock_shared({STANDBY_LOCK}, {STORE})"
        ))
        .await?;
    check_version(&session).await?;
    session.execute(END_STALLED_WRITE).await?;
    let [epoch, transaction, _] = session.integers(NEXT_EPOCH).await?;
    state.positions.advance(Position::new(epoch, transaction));
    tracing::info!(store = %state.settings, epoch, "acquired the store");
    Ok(session)
}

/// Returns a session that the active hub counts as a standby.
async fn enlist(state: &State, follows_outage: bool) -> Result<Arc<Session>, Fault> {
    let session = open(state).await?;
    state.share_lease_session(&session);
    session
        .execute(&format!(
            "SELECT pg_advisory_lock_shared({STANDBY_LOCK}, {STORE})"
        ))
        .await?;
    if follows_outage {
        // A restart or a change of primary releases the lock. Let the active hub reclaim it.
        sleep(state.settings.lease / 2).await;
    }
    Ok(session)
}

/// The active hub's side of the lease.
struct LeaseKeeper<'a> {
    state: &'a State,
    session: Option<Arc<Session>>,
    renewed_at: Instant,
    /// When renewals began to fail.
    broken_at: Option<Instant>,
    has_standby: bool,
}

impl LeaseKeeper<'_> {
    /// Renews the lease, and returns why it was lost.
    async fn hold(&mut self) -> Fault {
        let settings = &self.state.settings;
        loop {
            let (has_standby, expiry) = (
                self.has_standby,
                self.renewed_at + STEP_DOWN * settings.lease,
            );
            let renewal = tokio::select! {
                renewal = self.renew() => renewal,
                () = sleep_until(expiry), if has_standby => {
                    tracing::warn!(store = %settings, "the lease has expired; leaving the store to a standby");
                    return WriteError::Fenced.into();
                }
            };
            match renewal {
                Ok(()) => self.broken_at = None,
                Err(fault) if fault.is_fencing() => return fault,
                Err(error) => tracing::debug!(store = %settings, %error, "cannot reconnect"),
            }
            sleep(settings.lease / RENEWALS).await;
        }
    }

    /// Renews on the present session or else on a new one, which leads to the present primary.
    async fn renew(&mut self) -> Result<(), Fault> {
        if let Some(session) = self.session.clone() {
            let error = match self.renew_on(&session).await {
                result @ (Ok(()) | Err(Fault::Write(_))) => return result,
                Err(error) => error,
            };
            // A rewind is reported once a new session confirms it.
            if self.broken_at.is_none() && !matches!(error, Fault::Rewound) {
                tracing::warn!(store = %self.state.settings, %error, "cannot renew the lease; reconnecting");
            }
            // A session that still responds keeps the lock until there is a better one.
            if !matches!(error, Fault::ReadOnly | Fault::Rewound) {
                self.session = None;
            }
        }
        let broken_at = *self.broken_at.get_or_insert_with(Instant::now);
        let session = open(self.state).await?;
        // If the same server has just become writable again, changing sessions would hand the lock to a standby.
        if let Some(previous) = self.session.clone()
            && self.renew_on(&previous).await.is_ok()
        {
            return Ok(());
        }
        self.renew_on(&session).await?;
        self.state.share_lease_session(&session);
        self.state.retire_sessions_before(broken_at);
        self.session = Some(session);
        Ok(())
    }

    async fn renew_on(&mut self, session: &Session) -> Result<(), Fault> {
        // The lock is re-entrant. If it is taken, its holder is either this hub's previous session or about to change the epoch.
        let renew = format!(
            "SELECT pg_try_advisory_lock({ACTIVE_LOCK}, {STORE})::int,
                pg_try_advisory_xact_lock({STANDBY_LOCK}, {STORE})::int, {IS_READ_ONLY}"
        );
        let [is_held, is_alone, is_read_only] =
            session.integers(&renew).await?.map(|flag| flag == 1);
        if is_read_only {
            // A standby that still waits here has not taken over on another server.
            if is_held && !is_alone {
                self.renewed_at = Instant::now();
            }
            return Err(Fault::ReadOnly);
        }
        match self.state.positions.current().verify(session).await {
            // Maintenance that locks a table is no reason for a takeover.
            Err(fault) if is_held && fault.is_lock_timeout() => {}
            result => result?,
        }
        (self.renewed_at, self.has_standby) = (Instant::now(), !is_alone);
        Ok(())
    }
}
