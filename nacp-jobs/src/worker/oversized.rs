//! An abort discards the values of its job that a failing store may have no room for (specification, 15.4.8).

use nacp_link::Undelivered;
use nacp_proto::Signal;

use super::Worker;
use super::state::{Input, State};
use crate::ids::JobId;
use crate::io::Io;
use crate::record::{Field, entry_key};

impl Worker {
    /// Call it when a job has been aborted and when a write has failed, since either may come first.
    pub(super) fn discard_oversized(&mut self, io: &mut Io, id: JobId) {
        let (Some(journal), Some(job)) = (&mut self.journal, self.jobs.get_mut(id)) else {
            return;
        };
        let is_aborted = job.is_aborted() || job.is_abort_deferred;
        let Some(key) = job.job_key().filter(|_| is_aborted && job.is_storable()) else {
            return;
        };
        let blocks = |field: Field| journal.is_blocked_by(&entry_key(&key, field as u8));
        if job.state == State::Committing {
            if blocks(Field::Result) {
                self.replace_outcome(io, id);
            }
        } else if blocks(Field::Checkpoint) || blocks(Field::Progress) {
            // An aborted job never resumes.
            journal.set(&key, Field::Checkpoint, None);
            journal.set(&key, Field::Progress, None);
            for token in journal.take_checkpoints(id) {
                io.settle(token, Err(Undelivered::SendFailed));
            }
        }
    }

    /// Ends a job as aborted, in place of an outcome that no caller has seen.
    fn replace_outcome(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        tracing::warn!(job = %job.name, key = job.key.as_deref(), "discarding the result of an aborted job, which cannot be stored");
        job.detail().answer = None;
        if let Some(token) = job.detail().on_response.take() {
            io.settle(token, Err(Undelivered::Discarded));
        }
        if job.is_aborted() {
            self.apply(io, id, Input::Abort);
        } else {
            let app = io.node.app_id().clone();
            self.signal(io, id, &app, Signal::Abort);
        }
    }
}
