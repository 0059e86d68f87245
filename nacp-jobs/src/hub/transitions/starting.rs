//! Starts and re-attaches attempts (specification, 16.3).

use nacp_link::{Answer, Refused, Request};
use nacp_proto::{AppId, Headers, Payload, RequestKind, Text};

use crate::digest::Digest;
use crate::history::{AttemptEnd, AttemptInfo};
use crate::hub::attempts::{Attempt, Channel, Inputs, Kind, Mark};
use crate::hub::clock::millis;
use crate::hub::job::blame::Cause;
use crate::hub::job::record::{Field, Record};
use crate::hub::job::state::Input;
use crate::hub::scheduler::{Claim, MAX_WAIT};
use crate::hub::storage::format;
use crate::hub::{Commit, Hub, Read};
use crate::ids::JobId;
use crate::io::{HubPurpose, Io, Purpose, is_transient};
use crate::wire::{self, Assignment};

/// Inputs of at most so many bytes do not wait for memory. The slots bound them.
pub(super) const SMALL_INPUTS: u64 = 16 << 10;

pub(super) fn join_request(worker: &AppId, name: &Text, key: &Text) -> Request {
    Request {
        to: worker.clone(),
        kind: RequestKind::Event,
        target: Text::from_static(wire::JOIN),
        payload: wire::encode(name),
        limit: None,
        key: Some(key.clone()),
        headers: Headers::default(),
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

impl Hub {
    fn insert_attempt(
        &mut self,
        io: &Io,
        id: JobId,
        (name, key): (&Text, Option<Text>),
        mut attempt: Attempt,
    ) {
        attempt.since = self.clock.now(io);
        let (app, now) = (&attempt.worker, self.clock.now(io));
        self.scheduler.occupy((app, name), &key, attempt.claim, now);
        self.attempts.insert(id, attempt);
    }

    /// `due` is when the current attempt times out.
    pub(super) fn restore_attempt(
        &mut self,
        io: &Io,
        id: JobId,
        record: &Record,
        due: Option<u64>,
    ) {
        let key = |attempt: &AttemptInfo| self.store.meta.attempt_key(id, record, attempt.number);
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
            let lease = last.end.is_none().then(|| millis(self.config.lease));
            let now = self.clock.now(io);
            self.scheduler
                .await_return(&last.worker, &record.name, now, lease.unwrap_or(0));
        }
        let Some(last) = record.current_attempt() else {
            return;
        };
        let claim = claim(record, self.config.max_losses, 0);
        let mut attempt = Attempt::new(
            last.worker.clone(),
            last.number,
            key(last),
            Channel::Detached,
            claim,
        );
        attempt.due = due;
        self.insert_attempt(io, id, (&record.name, record.concurrency_key()), attempt);
        self.attempts.await_worker(id, record);
    }

    /// Lets other jobs join the suspects that have run for long, since those may be waiting for them.
    pub(super) fn end_isolations(&mut self, io: &Io) {
        let now = self.clock.now(io);
        for (_, attempt) in self.attempts.iter_mut() {
            if now - attempt.since >= MAX_WAIT {
                self.scheduler
                    .end_isolation(&attempt.worker, &mut attempt.claim);
            }
        }
    }

    /// Gives queued jobs to the free slots.
    pub(in crate::hub) fn assign(&mut self, io: &mut Io, name: &Text) {
        self.attempts.reservations.note_change(name);
        while let Some((id, worker)) = self.scheduler.next(name, self.clock.now(io))
            && let Some(job) = self.catalog.get(id)
        {
            let bytes = job.record.input_bytes();
            let held = self.scheduler.in_transit();
            if bytes > SMALL_INPUTS && held > 0 && held + bytes > io.node.memory_max() / 4 {
                return self.scheduler.wait_for_memory(name);
            }
            let has_had_turn = self.scheduler.take_turn(&worker, name);
            self.start(io, name, id, worker);
            if has_had_turn {
                return;
            }
        }
    }

    fn start(&mut self, io: &mut Io, name: &Text, id: JobId, worker: AppId) {
        let Some(job) = self.catalog.get_mut(id) else {
            return;
        };
        let (record, peer) = (&mut job.record, self.attempts.workers.get(&worker));
        let date = self.clock.date(io.now);
        let number = record.start_attempt(self.store.run, worker.clone(), date);
        record.via_gateway = peer.is_some_and(|it| it.via_gateway);
        let is_reserved = record
            .reservation
            .take()
            .is_some_and(|it| it.allows(&worker, date))
            && peer.is_some_and(|it| it.kind == Some(Kind::Leasing))
            && self.scheduler.is_unrestricted(name)
            && self.store.any_error().is_none();
        let reserved = self.attempts.reservations.remove(name, id);
        let mark = match &reserved {
            Some(reserved) if is_reserved => reserved.mark,
            Some(_) | None => self.attempts.starts.next_mark(),
        };
        let read = |moves| Read::Inputs {
            job: id,
            number,
            moves,
        };
        match reserved.and_then(|it| it.inputs) {
            Some(inputs) => self.store.read_known(inputs, read(false)),
            None => self.store.read_inputs(id, job, read),
        }
        let (record, bytes) = (&job.record, job.record.input_bytes());
        let in_transit = if bytes > SMALL_INPUTS { bytes } else { 0 };
        let claim = claim(record, self.config.max_losses, in_transit);
        let key = self.store.meta.attempt_key(id, record, number);
        let queue = (name, record.concurrency_key());
        let channel = Channel::Preparing {
            is_committed: self.attempts.starts.push(name, id, number, mark),
            inputs: None,
        };
        let now = self.clock.now(io);
        let is_paced = self.scheduler.pace_start(name, &queue.1, now);
        let paced = is_paced.then(|| Commit::Paced(Box::new((name.clone(), queue.1.clone())), now));
        let attempt = Attempt::new(worker, number, key, channel, claim);
        self.insert_attempt(io, id, queue, attempt);
        self.apply(io, id, Input::Assign);
        self.store.after_commit(Commit::Start(mark));
        paced.into_iter().for_each(|it| self.store.after_commit(it));
    }

    pub(in crate::hub) fn handle_start_committed(&mut self, io: &Io, mark: Mark) {
        self.attempts.starts.handle_committed(mark);
        while let Some((id, number)) = self.attempts.starts.poll() {
            if let Some(attempt) = self.attempts.numbered(id, number)
                && let Channel::Preparing { is_committed, .. } = &mut attempt.channel
            {
                *is_committed = true;
                self.store.note_start(io);
                self.attempts.schedule(id);
            }
        }
    }

    pub(in crate::hub) fn handle_inputs(
        &mut self,
        io: &mut Io,
        id: JobId,
        (number, moves): (u32, bool),
        values: Vec<Option<Payload>>,
    ) {
        let Some(record) = self.catalog.record_mut(id) else {
            return;
        };
        let Some(Attempt {
            channel: Channel::Preparing { inputs, .. },
            claim,
            resumed_from,
            ..
        }) = self.attempts.numbered(id, number)
        else {
            return;
        };
        if let Some(field) = record.missing_input(&values) {
            return self.hold_damaged(io, id, field);
        }
        if moves {
            self.store.relocate(id, record, &values);
        }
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

    /// Pauses a job whose input is missing. That is not the job's fault, and an operator may be able to restore the value.
    fn hold_damaged(&mut self, io: &mut Io, id: JobId, field: Field) {
        let error = format::missing(field);
        if let Some(record) = self.catalog.record_mut(id) {
            tracing::error!(job = %record.name, key = record.key.as_str(), error, "pausing a job: restore the store from a backup, or abort the job");
            record.pause = Some(true);
        }
        self.end_attempt(io, id, Cause::HandedOver, Answer::failed(&error));
    }

    /// Sends an attempt's request and signals, as far as they are due. After an error it must be called again.
    pub(super) fn send_attempt(
        &mut self,
        io: &mut Io,
        id: JobId,
        is_plain: bool,
    ) -> Result<(), Refused> {
        let (Some(attempt), Some(job)) = (self.attempts.get_mut(id), self.catalog.get(id)) else {
            return Ok(());
        };
        let inputs = match &attempt.channel {
            Channel::Preparing {
                is_committed: true,
                inputs: Some(inputs),
            } => Some(inputs),
            Channel::Preparing { .. } => return Ok(()),
            Channel::Attached { .. } => return self.send_signals(io, id, is_plain),
            Channel::Detached => None,
        };
        let (record, is_join) = (&job.record, inputs.is_none());
        let mut request = join_request(&attempt.worker, &record.name, &attempt.key);
        if let Some(inputs) = inputs {
            request.headers = inputs.headers.clone();
            (request.target, request.payload) = if is_plain {
                (record.name.clone(), inputs.argument.clone())
            } else {
                let assignment = Assignment {
                    name: record.name.clone(),
                    key: record.key.clone(),
                    number: attempt.number,
                    parts: record.parts,
                };
                let mut items = vec![wire::encode(&assignment), inputs.argument.clone()];
                items.extend(inputs.checkpoint.clone());
                (Text::from_static(wire::ATTEMPT), Payload::array(&items))
            };
        }
        let request = match io.send(Purpose::Hub(HubPurpose::Attempt(id)), |node, now, token| {
            node.request(now, &request, token)
        }) {
            Err(Refused::Undelivered(reason)) if !is_transient(reason) => {
                self.fail_undelivered(io, id, reason);
                return Ok(());
            }
            sent => sent?,
        };
        // A restarted worker would run the attempt a second time, from an outdated checkpoint.
        io.node.set_at_most_once(&attempt.worker, &request.0);
        attempt.channel = Channel::Attached {
            request,
            is_join,
            is_accepted: false,
        };
        if !is_join {
            (attempt.is_witnessed, attempt.since) = (true, self.clock.now(io));
            if io.wire(&attempt.worker) == 0 {
                // A foreign worker sends no status. The link's own limits apply from here.
                self.scheduler.deliver(&attempt.worker, &mut attempt.claim);
            }
            self.restart_timeout(io, id);
            self.apply(io, id, Input::Send);
        }
        self.repeat_controls(id);
        self.send_signals(io, id, is_plain)
    }
}
