//! The stages of a hub's job: what follows an attempt, a delay and an outcome (specification, 16.1 and 16.3).

use std::time::Duration;

use nacp_link::Answer;
use nacp_proto::Text;

use super::record::{Error, Field};
use super::table::Job;
use super::{Commit, Hub};
use crate::failure::{self, Failure};
use crate::history::{AttemptEnd, JobStage};
use crate::ids::JobId;
use crate::io::{HubPurpose, HubTimer, Io, Purpose, Timer, backoff};
use crate::readers::Ending;

/// Lets callers return for their outcomes after an outage, or an operator notice a wrong clock.
const RESTART_GRACE: Duration = Duration::from_secs(600);
/// The deadlines handled before other work gets a turn.
const DEADLINE_BATCH: usize = 1024;
const MAX_ERROR_BYTES: usize = 512;

pub(super) fn ending(id: JobId, answer: Answer, parts: u64) -> Ending {
    let reports = answer
        .result()
        .is_none()
        .then_some(Purpose::Hub(HubPurpose::Reported(id)));
    Ending {
        answer,
        parts,
        reports,
    }
}

/// Returns the start of an error message, for lists.
pub(super) fn error_text(answer: &Answer) -> Option<String> {
    let why = answer.why()?;
    let error = Failure::read(answer.payload()).error;
    let text = if error.is_empty() { why } else { &error };
    Some(text[..text.floor_char_boundary(MAX_ERROR_BYTES)].to_owned())
}

impl Hub {
    pub(super) fn restore(&mut self, io: &Io, id: JobId, job: Box<Job>) {
        let (record, policy) = (&job.record, self.table.policy(&job.record.name));
        // The wall clock may have stepped, or the options changed, since the record was written.
        let deadline = if record.stage.is_finished() {
            let (keep, age) = (
                self.config.keep_results,
                self.now(io).saturating_sub(record.at.unwrap_or(0)),
            );
            Some(
                self.after(
                    io,
                    keep.saturating_sub(Duration::from_millis(age))
                        .max(RESTART_GRACE)
                        .min(self.uptime.remaining(record.boot)),
                ),
            )
        } else if record.stage == JobStage::Delayed {
            let longest = policy
                .map(|policy| backoff(&mut record.failures.saturating_sub(1), policy.backoff()));
            Some(
                self.after(io, longest.unwrap_or_default())
                    .min(record.at.unwrap_or(0)),
            )
        } else {
            // The attempt may have finished in time while no hub was running, so its worker gets a lease to return.
            let timeout = record
                .at
                .zip(policy.and_then(|policy| policy.attempt_timeout));
            timeout.map(|(at, timeout)| {
                at.min(self.after(io, timeout))
                    .max(self.after(io, self.config.lease))
            })
        };
        self.restore_attempt(id, record);
        self.table.insert(id, job, deadline);
    }

    pub(super) fn schedule_uptime(&self, io: &mut Io) {
        if let Some(at) = self.uptime.next_save(io.now) {
            io.wake_after(at - io.now, Timer::Hub(HubTimer::Uptime));
        }
    }

    pub(super) fn save_uptime(&mut self, io: &mut Io) {
        self.store.meta.uptime = Some(self.uptime.ledger(io.now));
        self.store.save_meta();
        self.schedule_uptime(io);
    }

    /// Moves an unfinished job to another such stage, and stores its record.
    pub(super) fn set_stage(
        &mut self,
        io: &mut Io,
        id: JobId,
        stage: JobStage,
        deadline: Option<u64>,
    ) {
        let Some(record) = self.table.record_mut(id) else {
            return;
        };
        (record.stage, record.at) = (stage, deadline);
        self.store.save(id, record);
        self.table.set_stage(id, stage, deadline);
        self.publish(id);
        self.complete_controls(io, id);
    }

    pub(super) fn set_running(&mut self, io: &mut Io, id: JobId) {
        let timeout = self
            .table
            .get(id)
            .and_then(|job| self.table.policy(&job.record.name)?.attempt_timeout);
        self.set_stage(
            io,
            id,
            JobStage::Running,
            timeout.map(|timeout| self.after(io, timeout)),
        );
    }

    pub(super) fn restart_timeout(&mut self, io: &mut Io, id: JobId) {
        if self
            .table
            .get(id)
            .is_some_and(|job| job.record.stage == JobStage::Running && job.record.at.is_some())
        {
            self.set_running(io, id);
        }
    }

    /// Lets a job that has no attempt wait for the next one.
    pub(super) fn requeue(&mut self, io: &mut Io, id: JobId, delay: Duration) {
        if self
            .table
            .get(id)
            .is_some_and(|job| job.record.pause == Some(true))
        {
            self.set_stage(io, id, JobStage::Paused, None);
        } else if delay.is_zero() {
            self.set_stage(io, id, JobStage::Queued, None);
        } else {
            self.set_stage(io, id, JobStage::Delayed, Some(self.after(io, delay)));
        }
    }

    /// Decides what follows an attempt. `answer` is the job's outcome if nothing does.
    pub(super) fn after_attempt(
        &mut self,
        io: &mut Io,
        id: JobId,
        end: AttemptEnd,
        answer: Answer,
        may_retry: bool,
    ) {
        let policy = self
            .table
            .get(id)
            .and_then(|job| self.table.policy(&job.record.name))
            .map(|policy| (policy.retries, policy.backoff()));
        let Some(record) = self.table.record_mut(id) else {
            return;
        };
        let delay = match end {
            AttemptEnd::Succeeded => return self.finish(io, id, JobStage::Succeeded, answer),
            AttemptEnd::Aborted => return self.finish(io, id, JobStage::Aborted, answer),
            _ if record.is_aborted => {
                return self.finish(io, id, JobStage::Aborted, failure::aborted());
            }
            AttemptEnd::HandedOver => Some(Duration::ZERO),
            AttemptEnd::Lost => {
                record.losses = record.losses.saturating_add(1);
                (record.losses < self.config.max_losses).then_some(Duration::ZERO)
            }
            AttemptEnd::Failed | AttemptEnd::TimedOut => policy
                .filter(|(retries, _)| may_retry && record.failures < *retries)
                .map(|(_, delays)| backoff(&mut record.failures, delays)),
        };
        match delay {
            Some(delay) => self.requeue(io, id, delay),
            None => self.finish(io, id, JobStage::Failed, answer),
        }
    }

    /// Stores the outcome of a job that has no attempt.
    pub(super) fn finish(&mut self, io: &Io, id: JobId, stage: JobStage, answer: Answer) {
        let now = self.now(io);
        let Some(job) = self.table.get_mut(id) else {
            return;
        };
        // Until the commit the job must not get an attempt.
        let meanwhile = if job.stage() == JobStage::Queued {
            JobStage::Delayed
        } else {
            job.stage()
        };
        let record = &mut job.record;
        (record.stage, record.at, record.boot) = (stage, Some(now), self.uptime.boot);
        record.error = answer.why().zip(error_text(&answer)).map(|(why, text)| {
            Box::new(Error {
                why: Text::new(why),
                text,
                is_reported: false,
            })
        });
        if stage == JobStage::Succeeded {
            for field in Field::INPUTS {
                self.store.set(id, record, field, None);
            }
        } else if stage == JobStage::Failed {
            tracing::warn!(job = %record.name, key = record.key.as_str(), error = error_text(&answer), "job failed");
        }
        self.store
            .set(id, record, Field::Result, Some(answer.payload().clone()));
        self.store.save(id, record);
        self.store.after_commit(Commit::Finish(id, stage, answer));
        self.table.set_stage(id, meanwhile, None);
        self.mailboxes.remove(&id);
    }

    pub(super) fn handle_finish_committed(
        &mut self,
        io: &mut Io,
        id: JobId,
        stage: JobStage,
        answer: &Answer,
    ) {
        let Some(job) = self.table.get(id).filter(|job| job.record.stage == stage) else {
            return;
        };
        for reader in self.readers.ids(id) {
            self.readers
                .end(reader, ending(id, answer.clone(), job.record.total_parts));
        }
        self.table
            .set_stage(id, stage, Some(self.after(io, self.config.keep_results)));
        self.complete_controls(io, id);
        self.evict();
    }

    pub(super) fn handle_reported(&mut self, id: JobId) {
        if let Some(job) = self
            .table
            .get_mut(id)
            .filter(|job| job.stage() == JobStage::Failed)
            && let Some(error) = &mut job.record.error
            && !std::mem::replace(&mut error.is_reported, true)
        {
            self.store.save(id, &job.record);
        }
    }

    /// Queues a failed or aborted job again.
    pub(super) fn revive(&mut self, io: &mut Io, id: JobId, from_start: bool) {
        let Some(job) = self.table.get_mut(id) else {
            return;
        };
        (job.is_accepted, job.is_abort_committed) = (false, false);
        let record = &mut job.record;
        (record.failures, record.losses) = (0, 0);
        (record.is_aborted, record.pause, record.error) = (false, None, None);
        self.store.set(id, record, Field::Result, None);
        if from_start {
            self.store.set(id, record, Field::Checkpoint, None);
            (record.parts, record.progress) = (0, None);
        }
        self.requeue(io, id, Duration::ZERO);
        self.store.after_commit(Commit::Accept(id));
    }

    pub(super) fn delete(&mut self, id: JobId) {
        if let Some(mut job) = self.table.remove(id) {
            self.store.delete(id, &mut job.record);
        }
    }

    pub(super) fn evict(&mut self) {
        while let Some(((_, id), limit)) = self
            .table
            .outcomes
            .excess(self.config.max_results, self.config.max_result_bytes)
        {
            // A busy hub at its limit evicts one outcome for each job.
            self.evicted += 1;
            if self.evicted.is_power_of_two() {
                tracing::warn!(
                    limit,
                    total = self.evicted,
                    "evicting retained outcomes early"
                );
            }
            self.delete(id);
        }
    }

    pub(super) fn handle_deadlines(&mut self, io: &mut Io) {
        for _ in 0..DEADLINE_BATCH {
            let Some(id) = self.table.pop_due(self.now(io)) else {
                return;
            };
            match self.table.get(id).map(Job::stage) {
                Some(stage) if stage.is_finished() => self.delete(id),
                Some(JobStage::Delayed) => self.requeue(io, id, Duration::ZERO),
                // The attempt is waiting for the store, which is not its fault.
                Some(_) if self.is_unsent(id) || self.store.error().is_some() => {
                    self.set_running(io, id)
                }
                Some(_) | None => self.supersede(
                    io,
                    id,
                    AttemptEnd::TimedOut,
                    "the attempt exceeded its timeout",
                ),
            }
        }
    }

    /// Notes what a commit has confirmed, and informs the callers.
    pub(super) fn confirm(&mut self, id: JobId, note: impl FnOnce(&mut Job)) {
        if let Some(job) = self.table.get_mut(id) {
            note(job);
        }
        self.publish(id);
    }

    /// Sends a job's status to the callers that do not have it.
    pub(super) fn publish(&mut self, id: JobId) {
        if let Some(job) = self
            .table
            .get(id)
            .filter(|job| job.is_accepted && !job.stage().is_finished())
        {
            for reader in self.readers.ids(id) {
                self.readers.set_status(reader, job.status());
            }
        }
    }

    pub(super) fn refresh_positions(&mut self, io: &mut Io, name: &Text) {
        let Some(queue) = self.table.queues.get_mut(name) else {
            return;
        };
        for (id, place) in queue
            .queued
            .refresh_throttled(io, || Timer::Hub(HubTimer::Positions(name.clone())))
        {
            if let Some(job) = self.table.get_mut(id) {
                job.place = place;
            }
            self.publish(id);
        }
    }
}
