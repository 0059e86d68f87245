use std::collections::BTreeMap;
use std::time::Duration;

use super::addresses::Addresses;
use super::error::Fault;
use super::parameter::Parameter;
use super::position::{Position, Witness, has_reached};
use super::session::{Session, commit_durably};
use super::slot::Slot;
use super::state::State;
use crate::storage::{Change, WriteError};

/// A larger batch takes several statements in one transaction, because a message cannot exceed 1 GiB.
const CHUNK_BYTES: usize = 16 << 20;

/// Applies a chunk and returns its transaction and the new [`Addresses`], or does nothing and returns no row.
///
/// The lock on the row of `nacp_meta` orders the write against takeovers and other writes, and creates no new version of the
/// row. The upper bound on `sequence` rejects a write that a later session has overtaken.
macro_rules! fenced_write {
    ($upserts:literal, $addresses:literal) => {
        concat!(
            "WITH fence AS (
                SELECT FROM nacp_meta AS meta WHERE ",
            has_reached!(),
            " AND meta.sequence < $7 FOR UPDATE
            ), stamped AS (
                UPDATE nacp_meta SET sequence = $7 WHERE $8 AND singleton AND EXISTS (TABLE fence)
            ), deleted AS (
                DELETE FROM nacp_entries WHERE key = ANY($9) AND EXISTS (TABLE fence)
            ), ",
            $upserts,
            " SELECT pg_current_xact_id()::text::bigint, ARRAY(",
            $addresses,
            "), ",
            commit_durably!(),
            " FROM fence"
        )
    };
}

/// Its rows come back in the order of the keys. Addresses are only hints, so that needs no sort to guarantee it.
const WRITE_BY_KEY: &str = fenced_write!(
    "by_key AS (
        INSERT INTO nacp_entries SELECT unnest($10::bytea[]), unnest($11::bytea[]) WHERE EXISTS (TABLE fence)
        ON CONFLICT (key) DO UPDATE SET value = excluded.value RETURNING ctid::text
    )",
    "TABLE by_key"
);

/// Costs the server more than [`WRITE_BY_KEY`], unless a row has many versions.
const WRITE_BY_ADDRESS: &str = fenced_write!(
    "changes AS (
        SELECT * FROM unnest($10::bytea[], $11::bytea[], $12::text[]::tid[]) AS change (key, value, address)
        WHERE EXISTS (TABLE fence)
    ), by_address AS (
        UPDATE nacp_entries AS entry SET value = changes.value FROM changes
        WHERE entry.ctid = changes.address AND (entry.key = changes.key) IS TRUE RETURNING entry.key, entry.ctid AS address
    ), by_key AS (
        INSERT INTO nacp_entries SELECT key, value FROM changes WHERE key NOT IN (SELECT key FROM by_address)
        ON CONFLICT (key) DO UPDATE SET value = excluded.value RETURNING key, ctid AS address
    )",
    "SELECT address::text FROM (TABLE by_address UNION ALL TABLE by_key) AS written ORDER BY key"
);

/// Writes batches on a connection of its own.
#[derive(Default)]
pub(super) struct Writer {
    slot: Slot,
    addresses: Addresses,
    /// The sequence number of the last chunk that was sent.
    sent: i64,
}

impl Writer {
    pub(super) async fn write(&mut self, state: &State, changes: &[Change]) -> Result<(), Fault> {
        let batch = split(changes);
        let session = match self.slot.take(state) {
            Some(session) => session,
            None => self.open(state).await?,
        };
        let sent = state.until_retired(session.opened_at, self.send(state, session, &batch));
        match sent.await {
            Err(fault) if !fault.is_rollback() && !fault.is_fencing() => {
                tracing::debug!(store = %state.settings, error = %fault, "repeating an unconfirmed write");
            }
            result => return result,
        }
        // A batch is idempotent, so repeating it is correct whether or not it was committed.
        let repeat = async {
            let session = self.open(state).await?;
            self.send(state, session, &batch).await
        };
        repeat.await.map_err(|fault| {
            if fault.is_fencing() {
                return fault;
            }
            tracing::warn!(store = %state.settings, error = %fault, "cannot repeat an unconfirmed write");
            WriteError::OutcomeUnknown.into()
        })
    }

    /// Opens a session and stamps, after which no write of an earlier session can take effect.
    ///
    /// The stamp is a statement of its own. One that has waited for an earlier write does not see the rows that it inserted,
    /// and could not delete them.
    async fn open(&mut self, state: &State) -> Result<Session, Fault> {
        let mut session = self.slot.open(state).await?;
        self.commit(state, &mut session, &[Chunk::default()])
            .await?;
        Ok(session)
    }

    async fn send(
        &mut self,
        state: &State,
        mut session: Session,
        batch: &[Chunk<'_>],
    ) -> Result<(), Fault> {
        self.commit(state, &mut session, batch).await?;
        self.slot.put_back(state, session);
        Ok(())
    }

    async fn commit(
        &mut self,
        state: &State,
        session: &mut Session,
        batch: &[Chunk<'_>],
    ) -> Result<(), Fault> {
        let position = state.positions.current();
        let witness = match batch {
            [chunk] if !state.positions.has_witness_in(&chunk.deleted) => {
                chunk.keys.first().copied()
            }
            _ => None,
        };
        let is_split = batch.len() > 1;
        if is_split {
            session.execute("BEGIN").await?;
        }
        let mut transaction = 0;
        for chunk in batch {
            session.timeout = state.settings.response_timeout() + chunk.allowance();
            transaction = self.apply(session, &position, chunk, witness).await?;
        }
        if is_split {
            session.execute("COMMIT").await?;
        }
        let next = match witness {
            Some(key) => position.witnessed(Witness {
                key: key.to_vec(),
                transaction,
                address: self.addresses.get(key).map(str::to_owned),
            }),
            None => position.stamped(self.sent, transaction),
        };
        drop(position);
        state.positions.advance(next);
        Ok(())
    }

    /// Returns the transaction. Stamps unless the batch has a witness.
    async fn apply(
        &mut self,
        session: &Session,
        position: &Position,
        chunk: &Chunk<'_>,
        witness: Option<&[u8]>,
    ) -> Result<i64, Fault> {
        self.sent += 1;
        let addresses: Vec<_> = chunk
            .keys
            .iter()
            .map(|key| self.addresses.of_rewritten(key))
            .collect();
        let mut parameters = position.parameters(&[
            Parameter::Integer(self.sent),
            Parameter::Flag(witness.is_none()),
            Parameter::Array(&chunk.deleted),
            Parameter::Array(&chunk.keys),
            Parameter::Array(&chunk.values),
        ]);
        let statement = if addresses.iter().any(Option::is_some) {
            parameters.push(Parameter::Addresses(&addresses));
            WRITE_BY_ADDRESS
        } else {
            WRITE_BY_KEY
        };
        let Some(row) = session.query(statement, &parameters).await?.pop() else {
            return Err(position.explain_miss(session).await);
        };
        for (key, address) in chunk.keys.iter().zip(row.try_get::<_, Vec<String>>(1)?) {
            self.addresses.insert(key, address);
        }
        Ok(row.try_get(0)?)
    }
}

/// The changes of one statement, in the order of their keys.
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
