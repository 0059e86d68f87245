use std::collections::BTreeMap;
use std::time::Duration;

use super::error::Fault;
use super::session::Session;
use super::settings::Settings;
use crate::storage::{Change, WriteError};

/// Applies a batch and returns one row, or does nothing and returns none.
///
/// The lock on the row of `nacp_meta` orders the write against takeovers and other writes. The upper bound on `sequence` rejects
/// a write that a later one has overtaken. The lower bound detects a database that has lost confirmed writes, as in a failover
/// to an asynchronous replica: the hub's memory no longer matches it.
const WRITE: &str = "
    WITH fence AS (
        UPDATE nacp_meta SET sequence = $3
        WHERE singleton AND epoch = $1 AND sequence >= $2 AND sequence < $3 RETURNING 1
    ), deleted AS (
        DELETE FROM nacp_entries WHERE key = ANY($4) AND EXISTS (TABLE fence)
    ), written AS (
        INSERT INTO nacp_entries SELECT * FROM unnest($5::bytea[], $6::bytea[]) WHERE EXISTS (TABLE fence)
        ON CONFLICT (key) DO UPDATE SET value = excluded.value
    )
    TABLE fence";

/// Writes batches on a connection of its own.
#[derive(Default)]
pub(super) struct Writer {
    session: Option<Session>,
    /// The sequence number of the last write that was sent.
    sent: i64,
    /// The sequence number of the last write that is known to be committed.
    confirmed: i64,
}

impl Writer {
    pub(super) async fn write(
        &mut self,
        settings: &Settings,
        epoch: i64,
        changes: &[Change],
    ) -> Result<(), Fault> {
        let batch = Batch::new(changes);
        let session = self.take_session(settings, epoch).await?;
        match self.send(settings, session, epoch, &batch).await {
            Err(fault) if !fault.is_rollback() && !matches!(fault, Fault::Write(_)) => {
                tracing::debug!(store = %settings, error = %fault, "repeating an unconfirmed write");
            }
            result => return result,
        }
        // A batch is idempotent, so repeating it is correct whether or not it was committed.
        let repeat = async {
            let session = self.take_session(settings, epoch).await?;
            self.send(settings, session, epoch, &batch).await
        };
        repeat.await.map_err(|fault| {
            if matches!(fault, Fault::Write(_)) {
                return fault;
            }
            tracing::warn!(store = %settings, error = %fault, "cannot repeat an unconfirmed write");
            WriteError::OutcomeUnknown.into()
        })
    }

    async fn take_session(&mut self, settings: &Settings, epoch: i64) -> Result<Session, Fault> {
        if let Some(session) = self.session.take().filter(Session::is_open) {
            return Ok(session);
        }
        let session = Session::open(settings).await?;
        if self.sent > self.confirmed {
            terminate_stalled_writes(&session, epoch).await?;
        }
        Ok(session)
    }

    async fn send(
        &mut self,
        settings: &Settings,
        mut session: Session,
        epoch: i64,
        batch: &Batch<'_>,
    ) -> Result<(), Fault> {
        self.sent += 1;
        session.timeout = settings.response_timeout() + batch.allowance;
        let rows = session
            .query(
                WRITE,
                &[
                    &epoch,
                    &self.confirmed,
                    &self.sent,
                    &batch.deleted,
                    &batch.keys,
                    &batch.values,
                ],
            )
            .await?;
        if rows.is_empty() {
            return Err(WriteError::Fenced.into());
        }
        self.confirmed = self.sent;
        self.session = Some(session);
        Ok(())
    }
}

/// Ends the sessions that are in the middle of a write, provided that `epoch` is current.
///
/// A client that stalls between a statement and its commit holds the lock on `nacp_meta`, and no server timeout before
/// PostgreSQL 17 covers that state.
pub(super) async fn terminate_stalled_writes(session: &Session, epoch: i64) -> Result<(), Fault> {
    let terminate = format!(
        "SELECT pg_terminate_backend(pid) FROM pg_locks
        WHERE locktype = 'transactionid' AND mode = 'ExclusiveLock' AND granted
            AND transactionid = (SELECT xmax FROM nacp_meta WHERE epoch = {epoch})"
    );
    session.execute(&terminate).await
}

/// The last change of each key, because one statement cannot change a row twice.
#[derive(Default)]
struct Batch<'a> {
    deleted: Vec<&'a [u8]>,
    keys: Vec<&'a [u8]>,
    values: Vec<&'a [u8]>,
    /// Extra time, without which a large batch could time out on every retry.
    allowance: Duration,
}

impl<'a> Batch<'a> {
    fn new(changes: &'a [Change]) -> Self {
        let mut last = BTreeMap::new();
        last.extend(changes.iter().map(|(key, value)| (key, value)));
        let mut batch = Self::default();
        for (key, value) in last {
            batch.allowance += Duration::from_millis(1);
            if let Some(value) = value {
                batch.allowance += Duration::from_micros(value.len() as u64);
                batch.keys.push(key);
                batch.values.push(value);
            } else {
                batch.deleted.push(key);
            }
        }
        batch
    }
}
