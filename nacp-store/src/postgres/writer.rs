use std::collections::BTreeMap;
use std::time::Duration;

use super::error::Fault;
use super::session::{Parameters, Session};
use super::settings::Settings;
use crate::storage::{Change, WriteError};

/// A larger batch takes several statements in one transaction, because a message cannot exceed 1 GiB.
const CHUNK_BYTES: usize = 16 << 20;

/// Applies a chunk and returns one row, or does nothing and returns none.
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
        let batch = split(changes);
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
        batch: &[Chunk<'_>],
    ) -> Result<(), Fault> {
        let is_split = batch.len() > 1;
        if is_split {
            session.execute("BEGIN").await?;
        }
        for chunk in batch {
            self.sent += 1;
            session.timeout = settings.response_timeout() + chunk.allowance();
            let parameters: Parameters<'_> = &[
                &epoch,
                &self.confirmed,
                &self.sent,
                &chunk.deleted,
                &chunk.keys,
                &chunk.values,
            ];
            if session.query(WRITE, parameters).await?.is_empty() {
                return Err(WriteError::Fenced.into());
            }
        }
        if is_split {
            session.execute("COMMIT").await?;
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

/// The changes of one statement.
#[derive(Default)]
struct Chunk<'a> {
    deleted: Vec<&'a [u8]>,
    keys: Vec<&'a [u8]>,
    values: Vec<&'a [u8]>,
    bytes: usize,
}

impl Chunk<'_> {
    /// Returns extra time, without which a large chunk could time out on every retry.
    const fn allowance(&self) -> Duration {
        Duration::from_micros(
            self.bytes as u64 + 1000 * (self.deleted.len() + self.keys.len()) as u64,
        )
    }
}

/// Returns at least one chunk. Keeps only the last change of each key, because one statement cannot change a row twice.
fn split(changes: &[Change]) -> Vec<Chunk<'_>> {
    let mut last = BTreeMap::new();
    last.extend(changes.iter().map(|(key, value)| (key, value)));
    let (mut chunks, mut chunk) = (Vec::new(), Chunk::default());
    for (key, value) in last {
        let bytes = key.len() + value.as_ref().map_or(0, Vec::len);
        if chunk.bytes > 0 && chunk.bytes + bytes > CHUNK_BYTES {
            chunks.push(std::mem::take(&mut chunk));
        }
        chunk.bytes += bytes;
        if let Some(value) = value {
            chunk.keys.push(key);
            chunk.values.push(value);
        } else {
            chunk.deleted.push(key);
        }
    }
    chunks.push(chunk);
    chunks
}
