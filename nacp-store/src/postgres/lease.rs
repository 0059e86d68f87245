//! Elects the active hub.
//!
//! The lease is an advisory lock, held by a session that the server ends when it has been idle for the lease's duration. A hub
//! that exits therefore releases it at once, and one that freezes or loses its machine after that duration. No clocks are
//! compared, and a renewal writes nothing.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

use super::error::Fault;
use super::schema::{CREATION_LOCK, check_version};
use super::session::Session;
use super::settings::Settings;
use super::writer::terminate_stalled_writes;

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

/// Including the time keeps an epoch from being reused after the database is restored from a backup.
const NEXT_EPOCH: &str = "
    UPDATE nacp_meta SET epoch = greatest(epoch + 1, (extract(epoch FROM now()) * 1e6)::bigint), sequence = 0
    RETURNING epoch";

/// The right to write, which is renewed until it is dropped or lost.
pub(super) struct Lease {
    pub(super) epoch: i64,
    task: AbortHandle,
}

impl Lease {
    /// Waits for the lease, also through database outages. Sets `is_fenced` when it is lost, and releases it when that is set.
    pub(super) async fn acquire(
        settings: &Arc<Settings>,
        is_fenced: &watch::Sender<bool>,
    ) -> Result<Self, Fault> {
        let mut last_failure = None;
        let (session, epoch) = loop {
            match stand_by(settings, last_failure.is_some()).await {
                Ok(acquired) => break acquired,
                Err(fault @ (Fault::Version(_) | Fault::Damaged)) => return Err(fault),
                Err(fault) => {
                    let error = fault.to_string();
                    if last_failure.as_ref() != Some(&error) {
                        tracing::warn!(store = %settings, error, "cannot acquire the store; retrying");
                    }
                    last_failure = Some(error);
                    sleep(STANDBY_POLL).await;
                }
            }
        };
        tracing::info!(store = %settings, epoch, "acquired the store");
        let (settings, is_fenced) = (settings.clone(), is_fenced.clone());
        let task = tokio::spawn(async move {
            let mut changes = is_fenced.subscribe();
            tokio::select! {
                () = hold(&settings, session, epoch) => {}
                _ = changes.wait_for(|is_fenced| *is_fenced) => {}
            }
            is_fenced.send_replace(true);
        });
        Ok(Self {
            epoch,
            task: task.abort_handle(),
        })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn open(settings: &Settings) -> Result<Session, Fault> {
    let mut session = Session::open(settings).await?;
    session.timeout = settings.lease;
    let lease = settings.lease.as_millis();
    let timeouts = format!(
        "SET idle_session_timeout = {lease}; SET lock_timeout = {}",
        lease / 5
    );
    session.execute(&timeouts).await?;
    Ok(session)
}

/// Returns the session that holds the lease, and the new epoch.
async fn stand_by(settings: &Settings, follows_outage: bool) -> Result<(Session, i64), Fault> {
    let session = open(settings).await?;
    session
        .execute(&format!(
            "SELECT pg_advisory_lock_shared({STANDBY_LOCK}, {STORE})"
        ))
        .await?;
    if follows_outage {
        // A server restart releases the lock. Let the active hub reclaim it.
        sleep(settings.lease / 2).await;
    }
    let lock = format!("SELECT pg_try_advisory_lock({ACTIVE_LOCK}, {STORE})::int");
    let mut has_waited = false;
    while session.integers(&lock).await? == [0] {
        if !has_waited {
            tracing::info!(store = %settings, "another hub is active; waiting as a standby");
        }
        has_waited = true;
        sleep(STANDBY_POLL).await;
    }
    session
        .execute(&format!(
            "SELECT pg_advisory_unlock_shared({STANDBY_LOCK}, {STORE})"
        ))
        .await?;
    check_version(&session).await?;
    let [previous] = session.integers("SELECT epoch FROM nacp_meta").await?;
    terminate_stalled_writes(&session, previous).await?;
    let [epoch] = session.integers(NEXT_EPOCH).await?;
    Ok((session, epoch))
}

/// Renews the lease, and returns when it is lost.
async fn hold(settings: &Settings, session: Session, epoch: i64) {
    let mut session = Some(session);
    let (mut renewed_at, mut has_standby) = (Instant::now(), false);
    loop {
        let was_connected = session.is_some();
        let renewal = tokio::select! {
            renewal = renew(settings, &mut session, epoch) => renewal,
            () = sleep_until(renewed_at + STEP_DOWN * settings.lease), if has_standby => {
                tracing::warn!(store = %settings, "the lease has expired; leaving the store to a standby");
                return;
            }
        };
        match renewal {
            Ok(Renewal::Superseded) => return,
            Ok(Renewal::Current { has_standby: found }) => {
                (renewed_at, has_standby) = (Instant::now(), found)
            }
            Err(error) if was_connected => {
                tracing::warn!(store = %settings, %error, "cannot renew the lease; reconnecting");
                continue;
            }
            Err(error) => tracing::debug!(store = %settings, %error, "cannot reconnect"),
        }
        sleep(settings.lease / RENEWALS).await;
    }
}

enum Renewal {
    Current { has_standby: bool },
    Superseded,
}

async fn renew(
    settings: &Settings,
    slot: &mut Option<Session>,
    epoch: i64,
) -> Result<Renewal, Fault> {
    let session = match slot.take() {
        Some(session) => session,
        None => open(settings).await?,
    };
    // The lock is re-entrant. If it is taken, its holder is either this hub's previous session or about to change the epoch.
    let renew = format!(
        "SELECT epoch, pg_try_advisory_lock({ACTIVE_LOCK}, {STORE})::int,
            pg_try_advisory_xact_lock({STANDBY_LOCK}, {STORE})::int
        FROM nacp_meta WHERE singleton"
    );
    let [current, _, is_alone] = session.integers(&renew).await?;
    if current != epoch {
        return Ok(Renewal::Superseded);
    }
    *slot = Some(session);
    Ok(Renewal::Current {
        has_standby: is_alone == 0,
    })
}
