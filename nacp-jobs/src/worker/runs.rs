//! Running handlers, and the output for which they wait on a reader (specification, 15.2).

use std::collections::VecDeque;

use hashbrown::HashMap;
use nacp_link::{HandlerCharge, Refused, Tell, Token, Undelivered, UserId};
use nacp_proto::Payload;

use super::attempt::Attempt;
use super::job::Job;
use super::table::JobTable;
use crate::effect::mailbox::Interrupted;
use crate::effect::{Effect, Start};
use crate::ids::{HandlerId, IdSet, JobId, RunId};
use crate::io::{Io, Purpose};
use crate::owner::readers::{Item, Readers, Receipt};

#[derive(Debug, Default)]
pub(super) struct Runs {
    runs: HashMap<RunId, Run>,
    /// Runs that wait for a reader.
    streaming: IdSet<RunId>,
}

/// A part or a progress update, before it is numbered and offered to the readers.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) token: Token,
    pub(super) payload: Payload,
    pub(super) is_part: bool,
}

/// One execution of a handler. It holds a slot until it returns, even if it has responded early.
#[derive(Debug)]
struct Run {
    job: JobId,
    handler: HandlerId,
    /// Whether a graceful shutdown waits for it after the links have closed.
    outlives_node: bool,
    interrupted: Option<Interrupted>,
    /// Why the handler could not decode its checkpoint.
    decode_error: Option<String>,
    /// The item that the readers have been offered, and the best receipt so far.
    current: Option<(Item, Result<(), Undelivered>)>,
    /// The first part that failed for the handler, which will send it again after its checkpoint.
    unconfirmed: Option<u64>,
    /// Items behind the current one.
    waiting: VecDeque<Output>,
    /// Counts it against its caller's limits once its request has ended.
    lingering: Option<HandlerCharge>,
}

impl Run {
    fn current_part(&self) -> Option<&Item> {
        self.current
            .as_ref()
            .map(|(item, _)| item)
            .filter(|item| item.number.is_some())
    }
}

impl Runs {
    pub(super) fn start(
        &mut self,
        io: &mut Io,
        id: JobId,
        job: &mut Job,
        handler: HandlerId,
        outlives_node: bool,
    ) {
        let run = RunId(io.next_id());
        let state = Run {
            job: id,
            handler,
            outlives_node,
            interrupted: None,
            decode_error: None,
            current: None,
            unconfirmed: None,
            waiting: VecDeque::new(),
            lingering: None,
        };
        self.runs.insert(run, state);
        job.detail().run = Some(run);
        job.detail().next_part = job.header.parts;
        let mut headers = job.header.headers.clone();
        // The handler may have changed since the argument was written (specification, 15.1.3).
        if job.is_restored || job.checkpoint().is_some() {
            nacp_proto::UnknownFields::Ignore.set_in(&mut headers);
        }
        io.emit(Effect::Start(Box::new(Start {
            run,
            handler,
            name: job.name.clone(),
            key: job
                .attempt()
                .map(Attempt::key)
                .or(job.key.as_ref())
                .cloned(),
            attempt: job.attempt().map_or(1, Attempt::number),
            from: (job.origin().map_or(&job.header.from, |it| &it.from)).clone(),
            request: job.header.id.clone(),
            headers,
            deadline: job.deadline,
            // Only a keyed job can start again.
            argument: if job.key.is_some() {
                job.argument.clone()
            } else {
                std::mem::take(&mut job.argument)
            },
            checkpoint: job.checkpoint().cloned(),
            mailbox: std::mem::take(&mut job.detail().mailbox),
            user: match job.attempt() {
                Some(_) => job
                    .origin()
                    .and_then(|it| it.user.clone().map(UserId::from_name)),
                None => job.user(),
            },
            policy_value: job.detail().policy_value.clone(),
            charge: job.charge.clone(),
            opening: job.detail().opening.take(),
        })));
    }

    /// Keeps a job's handler counted against its caller's limits. Call it before the request ends (specification, 6.1.10).
    pub(super) fn linger(&mut self, io: &mut Io, id: JobId, jobs: &JobTable, readers: &Readers) {
        if let Some(job) = jobs.get(id)
            && let Some(run) = job.run().and_then(|run| self.runs.get_mut(&run))
            && let Some((_, reader)) = readers.of(id).next()
        {
            run.lingering = io.node.charge_handler(&reader.running, &job.header.headers);
        }
    }

    /// Forgets a run that has returned. Returns the handler whose slot it held.
    pub(super) fn remove(&mut self, id: RunId) -> Option<HandlerId> {
        Some(self.runs.remove(&id)?.handler)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Returns whether a graceful shutdown still waits for a run after the links have closed.
    pub(super) fn any_outlives_node(&self) -> bool {
        self.runs.values().any(|run| run.outlives_node)
    }

    /// Returns the job of a run that has not responded.
    pub(super) fn job_of<'a>(
        &self,
        run: RunId,
        jobs: &'a mut JobTable,
    ) -> Option<(JobId, &'a mut Job)> {
        let id = self.runs.get(&run)?.job;
        Some((id, jobs.get_mut(id).filter(|job| job.run() == Some(run))?))
    }

    pub(super) fn interrupt(
        &mut self,
        io: &mut Io,
        id: RunId,
        reason: Interrupted,
        jobs: &mut JobTable,
        readers: &mut Readers,
    ) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        if run.interrupted.is_none() || reason == Interrupted::Aborted {
            run.interrupted = Some(reason);
            io.emit(Effect::Interrupt { run: id, reason });
        }
        self.stream(io, id, jobs, readers);
    }

    pub(super) fn handle_terminated(
        &mut self,
        io: &mut Io,
        jobs: &mut JobTable,
        readers: &mut Readers,
    ) {
        let reason = Interrupted::Cancelled(Undelivered::Terminated);
        for id in IdSet::from_iter(self.runs.keys().copied()) {
            self.interrupt(io, id, reason, jobs, readers);
        }
    }

    // ---- checkpoints

    /// Sets the state and the part number from which a run's job would resume.
    pub(super) fn checkpoint(&mut self, id: RunId, job: &mut Job, state: Payload) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        let unconfirmed = run.unconfirmed.or_else(|| run.current_part()?.number);
        job.set_starts(0);
        job.header.parts = unconfirmed.unwrap_or_else(|| job.detail().next_part);
        job.detail().checkpoint = Some(state);
        // The handler has recovered, so a later failure is an ordinary one.
        run.decode_error = None;
    }

    pub(super) fn handle_decode_error(&mut self, run: RunId, error: &str) {
        if let Some(run) = self.runs.get_mut(&run) {
            run.decode_error = Some(format!("cannot read the checkpoint: {error}"));
        }
    }

    pub(super) fn take_decode_error(&mut self, id: RunId) -> Option<String> {
        self.runs.get_mut(&id)?.decode_error.take()
    }

    // ---- output

    /// Returns the part that a new reader of a job is to be offered.
    pub(super) fn current_part(&self, job: &Job) -> Option<&Item> {
        self.runs.get(&job.run()?)?.current_part()
    }

    pub(super) fn send_item(
        &mut self,
        io: &mut Io,
        id: RunId,
        output: Output,
        jobs: &mut JobTable,
        readers: &mut Readers,
    ) {
        let token = output.token;
        match self.send_unqueued(io, id, &output, jobs, readers) {
            Some(Ok(())) => return,
            Some(Err(Refused::Undelivered(reason))) => return io.settle(token, Err(reason)),
            Some(Err(Refused::Full)) | None => {}
        }
        let has_job = self.job_of(id, jobs).is_some();
        match self.runs.get_mut(&id).filter(|_| has_job) {
            Some(run) => run.waiting.push_back(output),
            None => return io.settle(token, Err(Undelivered::Discarded)),
        }
        self.streaming.insert(id);
        self.stream(io, id, jobs, readers);
    }

    /// Pipelines the items of a job without a key, which has one reader and no position to agree on.
    fn send_unqueued(
        &self,
        io: &mut Io,
        run: RunId,
        output: &Output,
        jobs: &mut JobTable,
        readers: &Readers,
    ) -> Option<Result<(), Refused>> {
        let (token, payload, is_part) = (output.token, &output.payload, output.is_part);
        let is_next = !self.streaming.contains(&run);
        let (id, job) = self
            .job_of(run, jobs)
            .filter(|(_, job)| is_next && job.key.is_none())?;
        if !is_part {
            job.detail().progress = Some(payload.clone());
        }
        let request = &readers.of(id).next()?.1.running;
        Some(if is_part {
            io.send(Purpose::Part(token), |node, now, token| {
                node.jobs()
                    .tell(now, request, (Tell::Part, payload), Some(token))
            })
            .map(drop)
        } else {
            io.node.process(io.now, request, payload, Some(token))
        })
    }

    /// Withdraws an item unless a reader has been sent it.
    pub(super) fn cancel_item(
        &mut self,
        io: &mut Io,
        id: RunId,
        token: Token,
        jobs: &mut JobTable,
        readers: &mut Readers,
    ) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        run.waiting.retain(|output| output.token != token);
        let retracted = run.current.take_if(|(item, receipt)| {
            item.token == token && receipt.is_err() && readers.retract(run.job, token)
        });
        if let Some(number) = retracted.and_then(|(item, _)| item.number)
            && let Some((_, job)) = self.job_of(id, jobs)
        {
            job.detail().next_part = number;
        }
        self.stream(io, id, jobs, readers);
    }

    /// Completes the current item if it has been consumed, and offers the next.
    fn stream(&mut self, io: &mut Io, id: RunId, jobs: &mut JobTable, readers: &mut Readers) {
        while let Some(run) = self.runs.get_mut(&id)
            && let Some(job) = jobs.get_mut(run.job)
        {
            if let Some((item, receipt)) = &run.current {
                // A hub holds a part until it has a caller, which must not delay a handover.
                let is_handing_over = job.attempt().is_some() && run.interrupted.is_some();
                let result = match (job.key.is_some(), item.number, *receipt) {
                    _ if !is_handing_over && readers.is_awaited(io, run.job, item.token) => {
                        return;
                    }
                    (true, None, _) => Ok(()),
                    (true, Some(_), Err(_)) if run.interrupted.is_none() => {
                        // For an attempt, the hub knows whether there is a caller.
                        let has_caller = job.attempt().is_some() || readers.has_caller(run.job);
                        if has_caller && !job.has_optional_parts() {
                            return;
                        }
                        Ok(())
                    }
                    (true, Some(_), Err(_)) => Err(refusal(run.interrupted)),
                    (_, _, receipt) => receipt,
                };
                io.settle(item.token, result);
                if result.is_err() {
                    run.unconfirmed = run.unconfirmed.or(item.number);
                }
                run.current = None;
            }
            let Some(output) = run.waiting.pop_front() else {
                break;
            };
            let detail = job.detail();
            let item = Item {
                token: output.token,
                payload: output.payload,
                number: output.is_part.then_some(detail.next_part),
            };
            if output.is_part {
                detail.next_part = detail.next_part.saturating_add(1);
            } else {
                detail.progress = Some(item.payload.clone());
            }
            readers.offer_all(io, run.job, &item);
            run.current = Some((item, Err(Undelivered::Discarded)));
        }
        self.streaming.remove(&id);
    }

    pub(super) fn handle_receipt(
        &mut self,
        io: &mut Io,
        (job, token, result): Receipt,
        jobs: &mut JobTable,
        readers: &mut Readers,
    ) {
        if let Some(id) = jobs.get(job).and_then(|job| job.run())
            && let Some((item, best)) = self.runs.get_mut(&id).and_then(|run| run.current.as_mut())
            && item.token == token
        {
            *best = best.or(result);
            self.stream(io, id, jobs, readers);
        }
    }

    /// Continues the runs that have waited only for readers that are offline now.
    pub(super) fn handle_offline(
        &mut self,
        io: &mut Io,
        jobs: &mut JobTable,
        readers: &mut Readers,
    ) {
        for id in self.streaming.clone() {
            self.stream(io, id, jobs, readers);
        }
    }

    /// Stops a handler's waiting for its readers.
    pub(super) fn fail_items(&mut self, io: &mut Io, id: RunId) {
        let Some(run) = self.runs.get_mut(&id) else {
            return;
        };
        self.streaming.remove(&id);
        let reason = refusal(run.interrupted);
        if let Some((item, _)) = run.current.take() {
            io.settle(item.token, Err(reason));
        }
        for Output { token, .. } in run.waiting.drain(..) {
            io.settle(token, Err(reason));
        }
    }
}

/// The error for a handler whose output can reach no caller any more.
fn refusal(interrupted: Option<Interrupted>) -> Undelivered {
    match interrupted {
        Some(Interrupted::Cancelled(reason)) => reason,
        Some(Interrupted::Aborted) | None => Undelivered::Discarded,
    }
}
