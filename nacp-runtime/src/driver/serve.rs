//! Queues requests for their handlers, continues those that await, and passes on what they return.

use std::sync::Arc;
use std::time::Instant;

use nacp_jobs::{Interrupted, Start};
use nacp_link::{Answer, Requested, Undelivered, Wish};
use nacp_proto::{Payload, RequestKind};

use super::deferred::Deferred;
use super::effects::interrupt;
use super::{Driver, State};
use crate::clock::wall_clock;
use crate::executor::queue::Request;
use crate::executor::scheduler::Scheduler;
use crate::executor::{Answers, Host, SharedHandler};
use crate::run::{Owner, Run};

// Requests are queued under the lock, so their order is the delivery order, even across connections.
impl State {
    /// The request is for an ability, or for a job that does not exist.
    pub(super) fn launch_request(
        &mut self,
        now: Instant,
        request: Requested,
        deferred: &mut Deferred,
    ) {
        let name = request
            .target
            .as_deref()
            .filter(|_| request.kind == RequestKind::Ability);
        let (handler, running) = (
            name.and_then(|name| self.handlers.ability(name)),
            request.running.clone(),
        );
        let launch = self.launch(Run::of_request(request, now), handler);
        self.abilities.insert(running, Arc::clone(&launch.run));
        self.start_order.push(launch, &mut deferred.queues);
    }

    pub(super) fn launch_job(&mut self, start: Start, deferred: &mut Deferred) {
        let (id, handler) = (start.run, self.handlers.job(start.handler));
        let launch = self.launch(Run::of_job(start), handler);
        self.jobs.insert(id, Arc::clone(&launch.run));
        self.start_order.push(launch, &mut deferred.queues);
    }

    fn launch(
        &self,
        (run, argument): (Arc<Run>, Payload),
        handler: Option<SharedHandler<Driver>>,
    ) -> Request<Driver> {
        Request {
            handler: handler.unwrap_or_else(|| self.handlers.not_found(run.kind, &run.name)),
            run,
            argument,
        }
    }

    fn handle_returned(&mut self, now: Instant, run: &Run, answer: Answer) {
        match &run.owner {
            Owner::Node(request) => {
                if self.abilities.remove(request).is_some() {
                    self.node().respond(now, request, answer, None);
                }
            }
            Owner::Worker(job) => {
                self.jobs.remove(&job.run);
                if job.key.is_some() {
                    self.endpoint.set_wall_clock(now, wall_clock());
                }
                self.endpoint.handle_returned(now, job.run, answer);
            }
        }
    }
}

impl Host for Driver {
    fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    fn respond(self: &Arc<Self>, answers: Answers, may_batch: bool) {
        let mut deferred = Deferred::reuse(may_batch);
        self.respond_all(answers, &mut deferred);
        self.finish(&mut deferred);
        deferred.recycle();
    }

    fn respond_or_gather(self: &Arc<Self>, run: &Run, answer: Answer) -> bool {
        self.claim_response(run, &answer);
        // Yielding would put this response behind the next slow poll.
        let is_slow = run.is_slow();
        if is_slow || run.job().is_some() {
            self.drive_with(!is_slow, |state, now| {
                state.handle_returned(now, run, answer)
            });
            return false;
        }
        self.send_or_queue(&run.from, |state, now| {
            state.handle_returned(now, run, answer);
            let gathers = state.gathering.is_none() && !state.abilities.is_empty();
            if gathers {
                state.gathering = Some(run.from.clone());
            }
            gathers
        })
    }

    fn end_gathering(self: &Arc<Self>) {
        self.drive_with(false, |state, _| state.gathering = None);
    }
}

impl Driver {
    pub(super) fn respond_all(
        self: &Arc<Self>,
        mut answers: Vec<(Arc<Run>, Answer)>,
        deferred: &mut Deferred,
    ) {
        for (run, answer) in &answers {
            self.claim_response(run, answer);
        }
        self.feed(deferred, |state, now| {
            // The runs are freed after the lock is released.
            for (run, answer) in &mut answers {
                let answer = std::mem::replace(answer, Answer::ok(Payload::empty()));
                state.handle_returned(now, run, answer);
            }
        });
    }

    /// Publishes a run's first response on the bus. Returns `false` for a later one.
    pub(super) fn claim_response(self: &Arc<Self>, run: &Run, answer: &Answer) -> bool {
        let is_first = run.claim_response();
        if is_first {
            self.emit_response(&run.id, run.kind, answer);
        }
        is_first
    }

    /// Responds `forbidden` to the running requests that the permissions no longer allow.
    pub fn revise_rights(self: &Arc<Self>) {
        let mut deferred = Deferred::default();
        let revoked = self.feed(&mut deferred, |state, now| {
            state.endpoint.revise_rights(now);
            let node = state.endpoint.node_mut();
            let is_denied = |run: &Run| {
                Wish::of(run.kind, &run.name).is_some_and(|wish| !node.may(&run.from, wish))
            };
            let revoked: Vec<_> = state
                .abilities
                .extract_if(|_, run| is_denied(run))
                .collect();
            for (request, _) in &revoked {
                node.respond(
                    now,
                    request,
                    Answer::not_ok("forbidden", Payload::empty()),
                    None,
                );
            }
            revoked
        });
        for (_, run) in revoked {
            interrupt(
                Some(run),
                Interrupted::Cancelled(Undelivered::Discarded),
                &mut deferred,
            );
        }
        self.scheduler.hand_off(|| self.finish(&mut deferred));
    }
}
