//! Starts and re-attaches attempts (specification, 16.3).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::is_transient;
use nacp_link::{Answer, Refused, Undelivered};
use nacp_proto::{AppId, Payload, Text};

use crate::attempts::{Attempt, Channel};
use crate::hub::Hub;
use crate::job::blame::Cause;
use crate::job::record::Field;
use crate::job::state::Input;
use crate::pending::{AfterCommit, Read};
use crate::placement::Sent;
use crate::storage::format;

impl Hub {
    /// Sends a worker what waits for it.
    pub(crate) fn serve_worker(&mut self, io: &mut Io, app: &AppId) {
        while let Some((id, is_plain)) = self.placement.poll_ready(app) {
            if let Err(refused) = self.send_attempt(io, id, is_plain) {
                self.placement.put_back(io, app, id, &refused);
                break;
            }
        }
        self.placement.update_worker(io, &self.ledger, app);
    }

    /// Gives queued jobs to the free slots.
    pub(crate) fn fill_slots(&mut self, io: &mut Io, name: &Text) {
        while let Some((id, worker, has_had_turn)) =
            self.placement.next_start(io, &self.ledger, name)
        {
            self.start_attempt(io, name, id, worker);
            if has_had_turn {
                return;
            }
        }
    }

    fn start_attempt(&mut self, io: &mut Io, name: &Text, id: JobId, worker: AppId) {
        let (run, date) = (self.ledger.store().run, self.ledger.clock().date(io.now));
        let Some(mut record) = self.ledger.edit(id) else {
            return;
        };
        let number = record.start_attempt(run, worker.clone(), date);
        let peer = self.placement.attempts().workers.get(&worker);
        record.via_gateway = peer.is_some_and(|it| it.via_gateway);
        let reservation = record.reservation.take();
        drop(record);
        let (mark, inputs) = self.placement.redeem(
            io,
            &self.ledger,
            (id, name),
            &worker,
            reservation.as_deref(),
        );
        let read = |moves| Read::Inputs {
            job: id,
            number,
            moves,
        };
        self.ledger.read_inputs(id, inputs, &read);
        let paced = self
            .placement
            .begin_attempt(io, &self.ledger, id, worker, number, mark);
        self.apply(io, id, Input::Assign);
        self.ledger.after_commit(AfterCommit::Start(mark));
        paced
            .into_iter()
            .for_each(|it| self.ledger.after_commit(it));
    }

    pub(crate) fn handle_attempt_inputs(
        &mut self,
        io: &mut Io,
        id: JobId,
        number: u32,
        moves: bool,
        values: Vec<Option<Payload>>,
    ) {
        self.ledger.unarchive(id);
        let awaits_them =
            |it: &Attempt| it.number == number && matches!(it.channel, Channel::Preparing { .. });
        let is_awaited = self.placement.attempt(id).is_some_and(awaits_them);
        let Some(record) = self.ledger.record(id).filter(|_| is_awaited) else {
            return;
        };
        if let Some(field) = record.missing_input(&values) {
            return self.hold_damaged(io, id, field);
        }
        if moves {
            self.ledger.relocate(id, &values);
        }
        self.placement.set_inputs(id, values);
    }

    /// Pauses a job whose input is missing. That is not the job's fault, and an operator may be able to restore the value.
    fn hold_damaged(&mut self, io: &mut Io, id: JobId, field: Field) {
        let error = format::missing(field);
        if let Some(mut record) = self.ledger.edit(id) {
            tracing::error!(job = %record.name, key = record.key.as_str(), error, "pausing a job: restore the store from a backup, or abort the job");
            record.pause = Some(true);
        }
        self.end_attempt(io, id, Cause::HandedOver, Answer::failed(&error));
    }

    /// Sends an attempt's request and signals, as far as they are due. After an error it must be called again.
    fn send_attempt(&mut self, io: &mut Io, id: JobId, is_plain: bool) -> Result<(), Refused> {
        let sent = match self.placement.send_request(io, &self.ledger, id, is_plain) {
            Err(Refused::Undelivered(reason)) if !is_transient(reason) => {
                self.fail_undelivered(io, id, reason);
                return Ok(());
            }
            sent => sent?,
        };
        if sent == Some(Sent::Start) {
            self.restart_timeout(io, id);
            self.apply(io, id, Input::Send);
        }
        if sent.is_some() {
            self.placement.repeat_controls(&self.ledger, id);
        }
        let sent = self.placement.send_signals(io, id, is_plain);
        if sent == Err(Undelivered::TooLarge.into()) {
            self.fail_oversized_input(io, id);
            return Ok(());
        }
        sent
    }
}
