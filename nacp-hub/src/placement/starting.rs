//! Gives new and restored attempts their slots (specification, 16.3).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::digest::Digest;
use nacp_jobs::{AttemptEnd, AttemptInfo};
use nacp_proto::{AppId, Payload, Text};

use super::{Placement, SMALL_INPUTS};
use crate::attempts::{Attempt, Channel, Inputs, Mark};
use crate::clock::millis;
use crate::job::record::Record;
use crate::job::reservation::Candidate;
use crate::ledger::Ledger;
use crate::pending::AfterCommit;
use crate::scheduler::{Claim, Evidence, MAX_WAIT, Ticket};

impl Placement {
    /// Returns the next job to start, its worker, and whether that ends the name's turn at a shared slot.
    pub(crate) fn next_start(
        &mut self,
        io: &Io,
        ledger: &Ledger,
        name: &Text,
    ) -> Option<(JobId, AppId, bool)> {
        let (id, worker) = self.scheduler.next(name, ledger.now(io))?;
        let bytes = ledger.record(id)?.input_bytes();
        let held = self.scheduler.in_transit();
        if bytes > SMALL_INPUTS && held > 0 && held + bytes > io.node.memory().max() / 4 {
            self.scheduler.wait_for_memory(name);
            return None;
        }
        let has_had_turn = self.scheduler.take_turn(&worker, name);
        Some((id, worker, has_had_turn))
    }

    /// Adds the attempt that a job's record has just been given. Returns what must follow its commit if it counts against a rate.
    pub(crate) fn begin_attempt(
        &mut self,
        io: &Io,
        ledger: &Ledger,
        id: JobId,
        worker: AppId,
        number: u32,
        mark: Mark,
    ) -> Option<AfterCommit> {
        let record = ledger.record(id)?;
        let (name, bytes) = (&record.name, record.input_bytes());
        let in_transit = if bytes > SMALL_INPUTS { bytes } else { 0 };
        let claim = claim(record, ledger.config().max_losses, in_transit);
        let key = ledger.store().meta.attempt_key(id, record, number);
        let queue = (name, record.ticket(id));
        let channel = Channel::Preparing {
            is_committed: self.attempts.starts.push(name, id, number, mark),
            inputs: None,
        };
        let now = ledger.now(io);
        let is_paced = self.scheduler.pace_start(name, &queue.1.key, now);
        let paced = is_paced
            .then(|| AfterCommit::Paced(Box::new((name.clone(), queue.1.key.clone())), now));
        let attempt = Attempt::new(worker, number, key, channel, claim);
        self.insert_attempt(io, ledger, id, queue, attempt);
        paced
    }

    fn insert_attempt(
        &mut self,
        io: &Io,
        ledger: &Ledger,
        id: JobId,
        (name, ticket): (&Text, Ticket),
        mut attempt: Attempt,
    ) {
        attempt.since = ledger.now(io);
        let (app, now) = (&attempt.worker, ledger.now(io));
        self.scheduler
            .occupy((app, name), &ticket, attempt.claim, now);
        self.attempts.insert(id, attempt);
    }

    /// `due` is when the current attempt times out.
    pub(crate) fn restore_attempt(
        &mut self,
        io: &Io,
        ledger: &Ledger,
        id: JobId,
        record: &Record,
        due: Option<u64>,
    ) {
        let key =
            |attempt: &AttemptInfo| ledger.store().meta.attempt_key(id, record, attempt.number);
        for attempt in record.orphans() {
            self.attempts.workers.add_orphan(
                attempt.worker.clone(),
                record.name.clone(),
                key(attempt),
            );
        }
        if let Some(last) = record.attempts.last()
            && matches!(last.end, None | Some(AttemptEnd::Succeeded))
        {
            // After a takeover, a busy worker needs part of its lease to notice that the previous hub is frozen.
            let lease = last.end.is_none().then(|| millis(ledger.config().lease));
            let now = ledger.now(io);
            self.scheduler
                .await_return(&last.worker, &record.name, now, lease.unwrap_or(0));
        }
        let Some(last) = record.current_attempt() else {
            return;
        };
        let claim = claim(record, ledger.config().max_losses, 0);
        let mut attempt = Attempt::new(
            last.worker.clone(),
            last.number,
            key(last),
            Channel::Detached,
            claim,
        );
        attempt.due = due;
        self.insert_attempt(io, ledger, id, (&record.name, record.ticket(id)), attempt);
        self.attempts.await_worker(id, record);
    }

    /// Returns the worker that an unconfirmed attempt counts against, which is then served again.
    pub(crate) fn current_candidate(&mut self, id: JobId) -> Option<Candidate> {
        let (attempt, worker) = self.attempts.with_worker(id)?;
        let (app, via_gateway) = (attempt.worker.clone(), worker.via_gateway);
        Some(Candidate { app, via_gateway })
    }

    /// Counts a restored attempt against another worker.
    pub(crate) fn move_attempt(&mut self, id: JobId, record: &Record, to: AppId, now: u64) {
        let Some(mut attempt) = self.attempts.remove(id) else {
            return;
        };
        let (name, ticket) = (&record.name, record.ticket(id));
        let held = (ticket.clone(), attempt.claim);
        self.scheduler
            .vacate((&attempt.worker, name), held, Evidence::None, now);
        self.scheduler
            .occupy((&to, name), &ticket, attempt.claim, now);
        attempt.worker = to;
        self.attempts.insert(id, attempt);
        self.attempts.await_worker(id, record);
    }

    /// Returns whether an attempt has been waiting for this commit.
    pub(crate) fn handle_start_committed(&mut self, mark: Mark) -> bool {
        let mut has_released = false;
        self.attempts.starts.handle_committed(mark);
        while let Some((id, number)) = self.attempts.starts.poll() {
            if let Some(attempt) = self.attempts.numbered(id, number)
                && let Channel::Preparing { is_committed, .. } = &mut attempt.channel
            {
                (*is_committed, has_released) = (true, true);
                self.attempts.schedule(id);
            }
        }
        has_released
    }

    pub(crate) fn set_inputs(&mut self, id: JobId, values: Vec<Option<Payload>>) {
        let Some(Attempt {
            channel: Channel::Preparing { inputs, .. },
            claim,
            resumed_from,
            ..
        }) = self.attempts.get_mut(id)
        else {
            return;
        };
        let [argument, headers, checkpoint]: [_; 3] = values.try_into().unwrap_or_default();
        *resumed_from = checkpoint
            .as_ref()
            .filter(|_| claim.is_survivor)
            .map(Digest::of);
        *inputs = Some(Box::new(Inputs {
            argument: argument.unwrap_or_default(),
            headers: headers
                .and_then(|headers| headers.decode().ok())
                .unwrap_or_default(),
            checkpoint,
        }));
        self.attempts.schedule(id);
    }

    /// Lets other jobs join the suspects that have run for long, since those may be waiting for them.
    pub(crate) fn end_isolations(&mut self, io: &Io, ledger: &Ledger) {
        let now = ledger.now(io);
        for (_, attempt) in self.attempts.iter_mut() {
            if now - attempt.since >= MAX_WAIT {
                self.scheduler
                    .end_isolation(&attempt.worker, &mut attempt.claim);
            }
        }
    }
}

fn claim(record: &Record, max_losses: u32, in_transit: u64) -> Claim {
    Claim {
        is_suspect: record.tally().is_suspect(),
        is_solitary: record.tally().is_solitary(max_losses),
        is_survivor: record.has_lost_worker(),
        in_transit,
    }
}
