//! Starts, re-attaches and ends attempts (specification, 16.3).

use std::collections::VecDeque;

use nacp_link::{ANSWER_LOST, Answer, Refused, Request, RunningId, Settlement, Undelivered};
use nacp_proto::{AppId, Headers, Outcome, Payload, RequestKind, Response, Signal, Text};

use super::lifecycle::error_text;
use super::record::{self, Field, Record};
use super::workers::Kind;
use super::{Commit, Hub, Read};
use crate::failure::{Failure, FailureClass};
use crate::history::{AttemptEnd, AttemptInfo, JobStage};
use crate::ids::JobId;
use crate::io::{HubPurpose, Io, Outstanding, Purpose, is_transient};
use crate::log::Log;
use crate::readers::Item;
use crate::wire::{self, Assignment};

/// The attempts remembered for each job.
const HISTORY: usize = 10;
/// A worker chooses the reason for a failure, and the record keeps it in memory.
const MAX_REASON_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Inputs {
    argument: Payload,
    headers: Headers,
    checkpoint: Option<Payload>,
}

#[derive(Debug)]
pub(super) enum Phase {
    /// Waits for its number to be committed and its inputs to be read.
    Preparing {
        is_committed: bool,
        inputs: Option<Box<Inputs>>,
    },
    Attached {
        request: Outstanding,
        is_join: bool,
        is_accepted: bool,
    },
    /// May be running, but the hub has no request for it.
    Detached,
}

/// A part that waits for a caller.
#[derive(Debug)]
pub(super) struct PendingPart {
    pub(super) item: Item,
    pub(super) receipt: RunningId,
    pub(super) is_consumed: bool,
}

#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) worker: AppId,
    pub(super) number: u32,
    pub(super) phase: Phase,
    /// The number of the next part from the worker, and of the first that has not been received.
    pub(super) next_part: u64,
    pub(super) received_parts: u64,
    pub(super) parts: VecDeque<PendingPart>,
    pub(super) progress: Option<Payload>,
    pub(super) is_progress_unsaved: bool,
    /// `None` until a report needs it.
    pub(super) log: Option<Log>,
}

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

impl Hub {
    pub(super) fn attempt_mut(&mut self, id: JobId, number: u32) -> Option<&mut Attempt> {
        self.attempts
            .get_mut(&id)
            .filter(|attempt| attempt.number == number)
    }

    /// Returns the job whose current attempt has this key and worker. Any other attempt is fenced.
    pub(super) fn current_attempt(&self, worker: &AppId, key: &str) -> Option<JobId> {
        let (id, number) = self.store.meta.parse_attempt_key(key)?;
        let attempt = self.attempts.get(&id)?;
        (attempt.number == number && attempt.worker == *worker).then_some(id)
    }

    pub(super) fn is_unsent(&self, id: JobId) -> bool {
        self.attempts
            .get(&id)
            .is_some_and(|attempt| matches!(attempt.phase, Phase::Preparing { .. }))
    }

    /// Has the next [`advance`](Self::advance) send what an attempt has waiting.
    pub(super) fn schedule(&mut self, id: JobId) {
        if let Some(worker) = self
            .attempts
            .get(&id)
            .and_then(|attempt| self.workers.change(&attempt.worker))
        {
            worker.ready.insert(id);
        }
    }

    fn insert_attempt(&mut self, id: JobId, name: &Text, app: &AppId, number: u32, phase: Phase) {
        let worker = self.workers.change_or_insert(app);
        worker.attempts.insert(id);
        worker.slots.entry(name.clone()).or_default().used += 1;
        self.attempts.insert(
            id,
            Attempt {
                worker: app.clone(),
                number,
                phase,
                next_part: 0,
                received_parts: 0,
                parts: VecDeque::new(),
                progress: None,
                is_progress_unsaved: false,
                log: None,
            },
        );
    }

    pub(super) fn restore_attempt(&mut self, id: JobId, record: &Record) {
        for attempt in &record.attempts {
            if matches!(
                attempt.end,
                Some(AttemptEnd::Lost | AttemptEnd::TimedOut | AttemptEnd::HandedOver)
            ) {
                self.workers.add_orphan(
                    attempt.worker.clone(),
                    record.name.clone(),
                    self.store.meta.attempt_key(id, attempt.number),
                );
            }
        }
        if let Some(last) = record.attempts.last().filter(|last| last.end.is_none()) {
            self.insert_attempt(id, &record.name, &last.worker, last.number, Phase::Detached);
            self.workers.change_or_insert(&last.worker).via_gateway = record.via_gateway;
            self.schedule(id);
        }
    }

    /// Gives the oldest queued jobs to the free slots.
    pub(super) fn assign(&mut self, io: &mut Io, name: &Text) {
        let now = self.now(io);
        while let Some(id) = self
            .table
            .queues
            .get(name)
            .and_then(|queue| queue.queued.next())
            && let Some(worker) = self.workers.least_loaded(name)
            && let Some(record) = self.table.record_mut(id)
        {
            let number = record
                .attempts
                .last()
                .map_or(1, |last| last.number.saturating_add(1));
            record
                .attempts
                .drain(..record.attempts.len().saturating_sub(HISTORY - 1));
            record.attempts.reserve_exact(1);
            record.attempts.push(AttemptInfo {
                number,
                worker: worker.clone(),
                started_at: now,
                ended_at: None,
                end: None,
                error: None,
            });
            (record.reports, record.pause) = (0, None);
            record.via_gateway = self
                .workers
                .get(&worker)
                .is_some_and(|worker| worker.via_gateway);
            self.store
                .read(id, record, &Field::INPUTS, Read::Inputs(id, number));
            self.insert_attempt(
                id,
                name,
                &worker,
                number,
                Phase::Preparing {
                    is_committed: false,
                    inputs: None,
                },
            );
            self.workers.update(&worker, &mut self.table.changed);
            self.set_running(io, id);
            self.store.after_commit(Commit::Start(id, number));
        }
    }

    pub(super) fn handle_start_committed(&mut self, id: JobId, number: u32) {
        if let Some(Phase::Preparing { is_committed, .. }) = self
            .attempt_mut(id, number)
            .map(|attempt| &mut attempt.phase)
        {
            *is_committed = true;
            self.schedule(id);
        }
    }

    pub(super) fn handle_inputs(
        &mut self,
        io: &mut Io,
        id: JobId,
        number: u32,
        values: Vec<Option<Payload>>,
    ) {
        let Some(job) = self.table.get(id) else {
            return;
        };
        let damaged = Field::INPUTS
            .into_iter()
            .zip(&values)
            .find(|(field, value)| job.record.size(*field) > 0 && value.is_none());
        let Some(Phase::Preparing { inputs, .. }) = self
            .attempt_mut(id, number)
            .map(|attempt| &mut attempt.phase)
        else {
            return;
        };
        if let Some((field, _)) = damaged {
            return self.end_attempt(io, id, AttemptEnd::Failed, record::damaged(field), false);
        }
        let [argument, headers, checkpoint]: [_; 3] = values.try_into().unwrap_or_default();
        *inputs = Some(Box::new(Inputs {
            argument: argument.unwrap_or_default(),
            headers: headers
                .and_then(|headers| headers.decode().ok())
                .unwrap_or_default(),
            checkpoint,
        }));
        self.schedule(id);
    }

    /// Sends an attempt's request and signals, as far as they are due. After an error it must be called again.
    pub(super) fn send_attempt(
        &mut self,
        io: &mut Io,
        id: JobId,
        is_plain: bool,
    ) -> Result<(), Refused> {
        let (Some(attempt), Some(job)) = (self.attempts.get_mut(&id), self.table.get(id)) else {
            return Ok(());
        };
        let inputs = match &attempt.phase {
            Phase::Preparing {
                is_committed: true,
                inputs: Some(inputs),
            } => Some(inputs),
            Phase::Preparing { .. } => return Ok(()),
            Phase::Attached { .. } => return self.send_signals(io, id, is_plain),
            Phase::Detached => None,
        };
        let (record, is_join) = (&job.record, inputs.is_none());
        let mut request = join_request(
            &attempt.worker,
            &record.name,
            &self.store.meta.attempt_key(id, attempt.number),
        );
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
        attempt.phase = Phase::Attached {
            request,
            is_join,
            is_accepted: false,
        };
        if !is_join {
            self.restart_timeout(io, id);
        }
        self.repeat_controls(id);
        self.send_signals(io, id, is_plain)
    }

    fn fail_undelivered(&mut self, io: &mut Io, id: JobId, reason: Undelivered) {
        self.supersede(
            io,
            id,
            AttemptEnd::Failed,
            &format!("the attempt cannot be sent to the worker: {reason}"),
        );
    }

    pub(super) fn handle_attempt_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: Settlement,
        was_sent: bool,
    ) {
        let Some(attempt) = self.attempts.get_mut(&id) else {
            return;
        };
        let is_join = matches!(
            std::mem::replace(&mut attempt.phase, Phase::Detached),
            Phase::Attached { is_join: true, .. }
        );
        let app = attempt.worker.clone();
        if let Settlement::Answered(answered) = settlement {
            return self.handle_response(io, id, &app, answered.response, is_join);
        }
        match settlement.undelivered() {
            Some(reason) if !is_transient(reason) && !is_join => {
                self.fail_undelivered(io, id, reason)
            }
            _ if !was_sent && !is_join => self.supersede(
                io,
                id,
                AttemptEnd::HandedOver,
                "the worker disconnected before the start",
            ),
            _ => self.schedule(id),
        }
        self.workers.change_or_insert(&app).back_off(io, &app);
    }

    fn handle_response(
        &mut self,
        io: &mut Io,
        id: JobId,
        app: &AppId,
        response: Response,
        is_join: bool,
    ) {
        let worker = self.workers.change_or_insert(app);
        worker.silent_ticks = 0;
        let (answer, failure) = match response.outcome {
            Outcome::Ok => (Answer::ok(response.payload), Failure::default()),
            Outcome::NotOk { why } => {
                let why = why
                    .filter(|why| why.len() <= MAX_REASON_BYTES)
                    .unwrap_or_else(|| Text::from_static("processor-failed"));
                let failure = Failure::read(&response.payload);
                (Answer::not_ok(why, response.payload), failure)
            }
        };
        let class = answer
            .why()
            .map(|why| FailureClass::of(Some(why), answer.payload()));
        let has_run = response.is_joined.is_some() || failure.is(ANSWER_LOST);
        let is_refusal = !has_run
            && !is_join
            && (class == Some(FailureClass::NotFound)
                || matches!(answer.why(), Some("forbidden" | "limit-reached")));
        if failure.is_unavailable || is_refusal {
            if let Some(slots) = self
                .table
                .get(id)
                .and_then(|job| worker.slots.get_mut(&job.record.name))
            {
                slots.has_refused = true;
            }
            self.supersede(
                io,
                id,
                AttemptEnd::HandedOver,
                &error_text(&answer).unwrap_or_default(),
            );
            if answer.why() == Some("forbidden")
                && let Some(job) = self
                    .table
                    .get(id)
                    .filter(|job| job.stage() == JobStage::Queued)
            {
                tracing::warn!(job = %job.record.name, key = job.record.key.as_str(), worker = %app, "the worker does not let the hub start this job");
                // The refusal may concern only this job, which must not block those behind it.
                self.requeue(io, id, self.config.lease);
            }
        } else if is_join && !has_run {
            self.supersede(
                io,
                id,
                AttemptEnd::Lost,
                "the worker no longer has the attempt",
            );
        } else if let Err(error) = self.config.check_size("result", answer.payload().len()) {
            self.end_attempt(io, id, AttemptEnd::Failed, Answer::failed(&error), false);
        } else {
            let end = match class {
                None => AttemptEnd::Succeeded,
                Some(FailureClass::Aborted) => AttemptEnd::Aborted,
                Some(_) => AttemptEnd::Failed,
            };
            self.end_attempt(io, id, end, answer, !failure.is(Failure::BAD_ARGUMENT));
        }
    }

    /// Ends an attempt that has no outcome, and may still be running.
    pub(super) fn supersede(&mut self, io: &mut Io, id: JobId, end: AttemptEnd, reason: &str) {
        let (Some(attempt), Some(job)) = (self.attempts.get(&id), self.table.get(id)) else {
            return;
        };
        let (app, name) = (&attempt.worker, &job.record.name);
        let key = job.record.key.as_str();
        if end == AttemptEnd::HandedOver {
            tracing::info!(job = %name, key, worker = %app, reason, "handing a job over");
        } else {
            tracing::warn!(job = %name, key, worker = %app, attempt = attempt.number, reason, "ending an attempt");
        }
        let worker = self.workers.change_or_insert(app);
        worker.resync(io, app);
        if worker.kind != Some(Kind::Leasing) {
            if let Phase::Attached { request, .. } = &attempt.phase
                && io.wire(app) == 0
            {
                // A foreign worker cannot be joined. If this fails, the end of the link stops the run.
                let _ = io
                    .node
                    .signal(io.now, app, &request.0, &Signal::Abort, None);
            }
            self.store.after_commit(Commit::Release(
                app.clone(),
                self.store.meta.attempt_key(id, attempt.number),
                Some(name.clone()),
            ));
        }
        let mut failure = Failure::new(reason);
        if end == AttemptEnd::Lost {
            failure = failure.of_kind(Failure::WORKER_LOST);
        } else if end == AttemptEnd::TimedOut {
            failure = failure.of_kind(Failure::TIMED_OUT);
        }
        self.end_attempt(io, id, end, failure.failed(), true);
    }

    /// The only place where an attempt stops being current.
    pub(super) fn end_attempt(
        &mut self,
        io: &mut Io,
        id: JobId,
        end: AttemptEnd,
        answer: Answer,
        may_retry: bool,
    ) {
        let now = self.now(io);
        let (Some(attempt), Some(record)) = (self.attempts.remove(&id), self.table.record_mut(id))
        else {
            return;
        };
        if let Phase::Attached { request, .. } = &attempt.phase {
            io.abandon(&attempt.worker, request);
        }
        for part in &attempt.parts {
            io.respond(
                &part.receipt,
                Answer::not_ok(wire::SUPERSEDED, Payload::empty()),
            );
        }
        let worker = self.workers.change_or_insert(&attempt.worker);
        worker.attempts.remove(&id);
        worker.ready.remove(&id);
        worker.slots.entry(record.name.clone()).or_default().used -= 1;
        record.total_parts = attempt.next_part.max(record.parts);
        if let Some(last) = record.attempts.last_mut() {
            (last.end, last.ended_at, last.error) = (Some(end), Some(now), error_text(&answer));
        }
        self.after_attempt(io, id, end, answer, may_retry);
        self.store.after_commit(Commit::Release(
            attempt.worker,
            self.store.meta.attempt_key(id, attempt.number),
            None,
        ));
    }
}
