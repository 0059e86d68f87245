//! The checkpoints and the log text of running attempts (specification, 16.3.5 to 16.3.7).

use nacp_jobs::Failure;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::argument;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::owner::log;
use nacp_jobs::owner::log::MAX_BYTES;
use nacp_jobs::wire::{self, Report, encode};
use nacp_link::{Answer, Requested, RunningId};
use nacp_proto::Payload;

use crate::attempts::Draft;
use crate::clock::STALL;
use crate::hub::Hub;
use crate::job::record::Field;
use crate::job::state::State;
use crate::pending::{AfterCommit, LogReader, Read};

impl Hub {
    pub(crate) fn serve_report(&mut self, io: &mut Io, request: &Requested) -> Result<(), Answer> {
        self.ledger.check_store()?;
        self.placement.note_heard(&request.from);
        let mut items = request.payload.items();
        let report: Report = argument::decode(&items.next().unwrap_or_default())?;
        let checkpoint = items.next();
        let operator = Operator::Remote(request.running.clone());
        self.confirm_attempt(io, &request.from, &report.key);
        let id = self.placement.attempts().find(&request.from, &report.key);
        let Some((id, attempt, record)) =
            id.and_then(|id| Some((id, self.placement.attempt(id)?, self.ledger.record(id)?)))
        else {
            let refusal = Answer::not_ok(wire::SUPERSEDED, Payload::empty());
            self.ledger
                .after_commit(AfterCommit::Respond(operator, refusal));
            return Ok(());
        };
        let has_text = !report.log.is_empty() || report.draft.is_some() || report.redrawn.is_some();
        if has_text && attempt.log.is_none() {
            let read = Read::Report(id, attempt.number, Box::new(request.clone()));
            self.ledger.read_log(id, read);
            return Ok(());
        }
        let redrawn = report.redrawn.as_deref().and_then(log::redrawn);
        if let Some(text) = report.draft {
            // After a restore, the stored log is not the one that the draft follows.
            if report.sequence == record.reports && text.len() <= MAX_BYTES {
                self.placement.set_draft(id, Draft { text, redrawn });
            }
            operator.respond(io, accepted());
            return Ok(());
        }
        let size = checkpoint.as_ref().map_or(0, Payload::len);
        let fits = self.ledger.config().check_size("checkpoint", size);
        let checkpoint = checkpoint.filter(|_| fits.is_ok());
        let commit = match (&checkpoint, fits) {
            (Some(_), _) => {
                AfterCommit::Checkpoint(id, request.running.clone(), self.ledger.now(io))
            }
            (None, Ok(())) => AfterCommit::Respond(operator, accepted()),
            (None, Err(error)) => {
                AfterCommit::Respond(operator, Failure::new(error).answer("limit-reached"))
            }
        };
        if report.sequence > record.reports
            && let Some(mut record) = self.ledger.edit(id)
        {
            record.reports = report.sequence;
            if let Some(log) = self.placement.note_report(id, redrawn)
                && !report.log.is_empty()
            {
                record.append_log(log, report.skipped, report.log);
            }
            if let Some(checkpoint) = checkpoint {
                if self.placement.note_checkpoint(id, &checkpoint) {
                    (record.losses, record.shared_losses) = (0, 0);
                }
                record.parts = report.parts;
                record.set(Field::Checkpoint, Some(checkpoint));
            }
        }
        self.ledger.after_commit(commit);
        Ok(())
    }

    /// Responds to a checkpoint that arrived at the time `since`, and whose write has been committed with or without it.
    pub(crate) fn confirm_checkpoint(
        &mut self,
        io: &mut Io,
        id: JobId,
        report: &RunningId,
        since: u64,
    ) {
        let waited = self.ledger.now(io) - since;
        if waited > STALL && self.ledger.state(id) != Some(State::Stopping) {
            self.extend_timeout(io, id, waited);
        }
        let record = self.ledger.record(id);
        if record.is_some_and(|record| record.is_aborted && record.size(Field::Checkpoint) == 0) {
            let error = "the job is aborted, and its checkpoint cannot be stored";
            return io.respond(report, Answer::rejected(error));
        }
        io.respond(report, accepted());
    }

    pub(super) fn read_log(&mut self, id: JobId, operator: Operator, offset: u64) {
        if let Some(job) = self.ledger.job(id) {
            let reader = LogReader {
                operator,
                offset,
                is_finished: job.stage().is_finished(),
                draft: self.placement.attempt(id).map(|it| it.draft.clone()),
            };
            self.ledger.read_log(id, Read::Log(Box::new(reader)));
        }
    }
}

/// A worker of 0.2.7 sends drafts only after the response `true`.
fn accepted() -> Answer {
    Answer::ok(encode(&true))
}
