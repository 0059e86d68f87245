//! Detects a database that no longer has this hub's confirmed writes.
//!
//! A counter that every commit updates would be simpler, but while any session holds an old snapshot, the versions of its row
//! pile up and every statement has to read them all. So the evidence of a write is normally its *witness*: one of the rows that
//! it wrote, whose `xmin` is the write's transaction or a later one. A write *stamps* `nacp_meta.sequence` with its number only
//! if it has no witness or deletes one.
//!
//! A replica or a physical backup that lacks the write has an older stamp, or an older `xmin` in the witness. Restoring a dump
//! gives every row a new `xmin`, which shows in `nacp_meta`.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::error::Fault;
use super::parameter::Parameter;
use super::session::Session;
use crate::storage::WriteError;

/// A condition on `nacp_meta AS meta`: the epoch is current, and the database has reached the position in `$1` to `$6`.
///
/// Later writes keep it true. `xmin` has 32 bits and wraps around, so it is compared by its distance from the write. The witness
/// is first sought at its [address](super::addresses); `IS TRUE` keeps the planner from using the index for that.
macro_rules! has_reached {
    () => {
        "meta.singleton AND meta.epoch = $1 AND (meta.sequence > $2 OR meta.sequence = $2
            AND meta.xmin::text::bigint = $3::bigint & 4294967295
            AND ($4::bytea IS NULL OR EXISTS (
                SELECT FROM nacp_entries AS witness WHERE witness.ctid = $6::text::tid AND (witness.key = $4) IS TRUE
                    AND witness.xmin::text::bigint = $5::bigint & 4294967295
            ) OR EXISTS (
                SELECT FROM nacp_entries AS witness WHERE witness.key = $4
                    AND (witness.xmin::text::bigint - $5) & 4294967295
                        < pg_snapshot_xmax(pg_current_snapshot())::text::bigint - $5)))"
    };
}
pub(super) use has_reached;

/// What the database holds after a confirmed write.
#[derive(Default)]
pub(super) struct Position {
    epoch: i64,
    sequence: i64,
    /// The transaction that wrote `sequence`.
    stamped_by: i64,
    witness: Option<Witness>,
}

/// A row of the last write, unless that stamped.
pub(super) struct Witness {
    pub(super) key: Vec<u8>,
    pub(super) transaction: i64,
    pub(super) address: Option<String>,
}

impl Position {
    pub(super) const fn new(epoch: i64, transaction: i64) -> Self {
        Self {
            epoch,
            sequence: 0,
            stamped_by: transaction,
            witness: None,
        }
    }

    pub(super) const fn stamped(&self, sequence: i64, transaction: i64) -> Self {
        Self {
            epoch: self.epoch,
            sequence,
            stamped_by: transaction,
            witness: None,
        }
    }

    pub(super) const fn witnessed(&self, witness: Witness) -> Self {
        Self {
            witness: Some(witness),
            ..*self
        }
    }

    /// Returns the parameters of [`has_reached`], followed by `others`.
    pub(super) fn parameters<'a>(&'a self, others: &[Parameter<'a>]) -> Vec<Parameter<'a>> {
        let witness = self.witness.as_ref();
        let own = [
            Parameter::Integer(self.epoch),
            Parameter::Integer(self.sequence),
            Parameter::Integer(self.stamped_by),
            Parameter::Bytes(witness.map(|witness| witness.key.as_slice())),
            Parameter::Integer(witness.map_or(0, |witness| witness.transaction)),
            Parameter::Address(witness.and_then(|witness| witness.address.as_deref())),
        ];
        [&own, others].concat()
    }

    pub(super) async fn verify(&self, session: &Session) -> Result<(), Fault> {
        const VERIFY: &str = concat!("SELECT FROM nacp_meta AS meta WHERE ", has_reached!());
        let rows = session.query(VERIFY, &self.parameters(&[])).await?;
        if rows.is_empty() {
            return Err(self.explain_miss(session).await);
        }
        Ok(())
    }

    /// Returns the reason why [`has_reached`] was false.
    pub(super) async fn explain_miss(&self, session: &Session) -> Fault {
        let epoch = "SELECT coalesce(max(epoch), 0) FROM nacp_meta";
        match session.integers(epoch).await {
            Ok([epoch]) if epoch > self.epoch => WriteError::Fenced.into(),
            Ok(_) => Fault::Rewound,
            Err(fault) => fault,
        }
    }
}

/// The current position, and the earlier ones that running reads still check.
#[derive(Default)]
pub(super) struct Positions(Mutex<Held>);

#[derive(Default)]
struct Held {
    current: Arc<Position>,
    earlier: Vec<Arc<Position>>,
}

impl Positions {
    pub(super) fn current(&self) -> Arc<Position> {
        self.lock().current.clone()
    }

    pub(super) fn advance(&self, position: Position) {
        let mut held = self.lock();
        let previous = std::mem::replace(&mut held.current, Arc::new(position));
        held.earlier.push(previous);
        held.earlier
            .retain(|position| Arc::strong_count(position) > 1);
    }

    /// Returns whether one of `keys`, which are sorted, is the witness of a position that is still in use.
    pub(super) fn has_witness_in(&self, keys: &[&[u8]]) -> bool {
        let held = self.lock();
        let positions = held.earlier.iter().chain([&held.current]);
        positions
            .filter_map(|position| position.witness.as_ref())
            .any(|witness| keys.binary_search(&witness.key.as_slice()).is_ok())
    }

    fn lock(&self) -> MutexGuard<'_, Held> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_witness_counts_for_as_long_as_a_read_checks_it() {
        let positions = Positions::default();
        let write = |key: &[u8]| {
            let next = positions.current().witnessed(Witness {
                key: key.to_vec(),
                transaction: 1,
                address: None,
            });
            positions.advance(next);
        };
        let witnesses = || [b"a", b"b", b"c"].map(|key| positions.has_witness_in(&[key]));
        write(b"a");
        let read = positions.current();
        write(b"b");
        write(b"c");
        assert_eq!(witnesses(), [true, false, true]);
        drop(read);
        write(b"b");
        assert_eq!(witnesses(), [false, true, false]);
    }
}
