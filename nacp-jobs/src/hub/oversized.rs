//! An abort discards the values of its job that a failing store may have no room for (specification, 16.1.9).

use nacp_link::Answer;
use nacp_proto::Payload;

use super::Hub;
use super::record::Field;
use crate::failure;
use crate::history::JobStage;
use crate::ids::JobId;
use crate::io::Io;

/// The values that only `max_value_bytes` bounds.
const LARGE: [Field; 3] = [Field::Argument, Field::Checkpoint, Field::Result];

impl Hub {
    /// Returns whether aborting a job may let the store recover.
    pub(super) fn has_oversized(&self, id: JobId) -> bool {
        !self.is_closed
            && LARGE
                .iter()
                .any(|field| self.store.is_blocked_by(id, *field))
    }

    /// Call it when a job has been aborted and when a write has failed, since either may come first.
    pub(super) fn discard_oversized(&mut self, io: &Io, id: JobId) {
        for field in LARGE {
            let Some(record) = self.table.record_mut(id).filter(|record| record.is_aborted) else {
                return;
            };
            if !self.store.is_blocked_by(id, field) {
                continue;
            }
            tracing::warn!(job = %record.name, key = record.key.as_str(), value = ?field, "discarding a value of an aborted job, which cannot be stored");
            if field == Field::Result {
                return self.finish(io, id, JobStage::Aborted, failure::aborted());
            }
            // A retry starts from the beginning.
            record.parts = 0;
            self.store.set(id, record, field, None);
            self.store.save(id, record);
        }
    }

    /// Returns the response to a checkpoint whose write has been committed, with or without it.
    pub(super) fn checkpoint_answer(&self, id: JobId) -> Answer {
        let is_discarded = self
            .table
            .get(id)
            .is_some_and(|job| job.record.is_aborted && job.record.size(Field::Checkpoint) == 0);
        if is_discarded {
            return Answer::rejected("the job is aborted, and its checkpoint cannot be stored");
        }
        Answer::ok(Payload::empty())
    }
}
