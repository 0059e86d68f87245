//! The checkpoints and the log text of running attempts (specification, 16.3.5 to 16.3.7).

use nacp_link::{Answer, Requested, RunningId};
use nacp_proto::Payload;

use crate::argument;
use crate::digest::Digest;
use crate::failure::Failure;
use crate::hub::attempts::{Attempt, Draft};
use crate::hub::clock::STALL;
use crate::hub::job::record::Field;
use crate::hub::job::state::State;
use crate::hub::{Commit, Hub, Read};
use crate::ids::JobId;
use crate::io::Io;
use crate::log::{self, Log, MAX_BYTES};
use crate::owner::controls::Operator;
use crate::wire::{self, Report, encode};

/// A request for a log, which waits for the stored text.
#[derive(Debug)]
pub(in crate::hub) struct LogReader {
    pub(in crate::hub) operator: Operator,
    offset: u64,
    is_finished: bool,
    /// `None` if the job has no attempt.
    draft: Option<Draft>,
}

/// The response also says that this hub takes drafts.
fn accepted() -> Answer {
    Answer::ok(encode(&true))
}

impl Hub {
    pub(crate) fn handle_report(&mut self, io: &mut Io, request: &Requested) -> Result<(), Answer> {
        self.check_store()?;
        if let Some(worker) = self.attempts.workers.change(&request.from) {
            worker.silent_ticks = 0;
        }
        let mut items = request.payload.items();
        let report: Report = argument::decode(&items.next().unwrap_or_default())?;
        let checkpoint = items.next();
        let operator = Operator::Remote(request.running.clone());
        self.confirm_attempt(io, &request.from, &report.key);
        let id = self.attempts.find(&request.from, &report.key);
        let Some((id, attempt, record)) =
            id.and_then(|id| Some((id, self.attempts.get_mut(id)?, self.catalog.record_mut(id)?)))
        else {
            let refusal = Answer::not_ok(wire::SUPERSEDED, Payload::empty());
            self.store.after_commit(Commit::Respond(operator, refusal));
            return Ok(());
        };
        let has_text = !report.log.is_empty() || report.draft.is_some() || report.redrawn.is_some();
        if has_text && attempt.log.is_none() {
            let read = Read::Report(id, attempt.number, Box::new(request.clone()));
            self.store.read_log(id, record, read);
            return Ok(());
        }
        let redrawn = report.redrawn.as_deref().and_then(log::redrawn);
        if let Some(text) = report.draft {
            // After a restore, the stored log is not the one that the draft follows.
            if report.sequence == record.reports && text.len() <= MAX_BYTES {
                attempt.draft = Draft { text, redrawn };
            }
            operator.respond(io, accepted());
            return Ok(());
        }
        let size = checkpoint.as_ref().map_or(0, Payload::len);
        let fits = self.config.check_size("checkpoint", size);
        let checkpoint = checkpoint.filter(|_| fits.is_ok());
        let commit = match (&checkpoint, fits) {
            (Some(_), _) => Commit::Checkpoint(id, request.running.clone(), self.clock.now(io)),
            (None, Ok(())) => Commit::Respond(operator, accepted()),
            (None, Err(error)) => {
                Commit::Respond(operator, Failure::new(error).answer("limit-reached"))
            }
        };
        if report.sequence > record.reports {
            record.reports = report.sequence;
            let text = String::new();
            attempt.draft = Draft { text, redrawn };
            if let Some(log) = attempt.log.as_mut().filter(|_| !report.log.is_empty()) {
                self.store
                    .append_log(id, record, log, report.skipped, report.log);
            }
            if let Some(checkpoint) = checkpoint {
                if attempt
                    .resumed_from
                    .is_none_or(|old| old != Digest::of(&checkpoint))
                {
                    (record.losses, record.shared_losses) = (0, 0);
                    (attempt.is_suspect, attempt.resumed_from) = (false, None);
                    self.scheduler.acquit(&attempt.worker, &mut attempt.claim);
                }
                record.parts = report.parts;
                self.store
                    .set(id, record, Field::Checkpoint, Some(checkpoint));
            }
            attempt.is_progress_unsaved = false;
            self.store.save(id, record);
        }
        self.store.after_commit(commit);
        Ok(())
    }

    /// Responds to a checkpoint that arrived at the time `since`, and whose write has been committed with or without it.
    pub(in crate::hub) fn confirm_checkpoint(
        &mut self,
        io: &mut Io,
        id: JobId,
        report: &RunningId,
        since: u64,
    ) {
        let waited = self.clock.now(io) - since;
        if waited > STALL && self.catalog.state(id) != Some(State::Stopping) {
            self.extend_timeout(io, id, waited);
        }
        let record = self.catalog.get(id).map(|job| &job.record);
        if record.is_some_and(|record| record.is_aborted && record.size(Field::Checkpoint) == 0) {
            let error = "the job is aborted, and its checkpoint cannot be stored";
            return io.respond(report, Answer::rejected(error));
        }
        io.respond(report, accepted());
    }

    /// Stores the log of an attempt that has ended as one value, with the text that its worker could not report.
    pub(in crate::hub) fn close_log(&mut self, id: JobId, attempt: &mut Attempt) {
        let (Some(log), Some(record)) = (&mut attempt.log, self.catalog.record_mut(id)) else {
            return;
        };
        let Draft { mut text, redrawn } = std::mem::take(&mut attempt.draft);
        text.extend(redrawn.map(|line| line + "\n"));
        if !text.is_empty() || record.chunks.is_some() {
            log.append(0, &text);
            self.store.rewrite_log(id, record, log);
        }
    }

    pub(in crate::hub) fn read_log(&mut self, id: JobId, operator: Operator, offset: u64) {
        if let Some(job) = self.catalog.get(id) {
            let reader = LogReader {
                operator,
                offset,
                is_finished: job.stage().is_finished(),
                draft: self.attempts.get(id).map(|attempt| attempt.draft.clone()),
            };
            self.store
                .read_log(id, &job.record, Read::Log(Box::new(reader)));
        }
    }
}

impl LogReader {
    pub(in crate::hub) fn respond(self, io: &mut Io, mut log: Log) {
        let is_running = self.draft.is_some();
        let draft = self.draft.unwrap_or_default();
        log.append(0, &draft.text);
        log.trim();
        let mut page = log.read(self.offset, self.is_finished);
        page.redrawn = draft.redrawn;
        // The reader has seen a draft that a restart has lost. The worker will report that text, so it must not be read twice.
        if is_running && (1..=MAX_BYTES as u64).contains(&self.offset.saturating_sub(page.end)) {
            (page.start, page.end) = (self.offset, self.offset);
        }
        self.operator.respond(io, Answer::ok(encode(&page)));
    }
}
