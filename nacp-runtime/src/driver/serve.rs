//! Queues requests for their handlers, continues those that await, and passes on what they return.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use futures_util::future::BoxFuture;
use nacp_jobs::{Interrupted, Start};
use nacp_link::{Answer, Requested, Undelivered, Wish};
use nacp_proto::{AppId, Payload, RequestKind};

use super::deferred::Deferred;
use super::effects::interrupt;
use super::handler::SharedHandler;
use super::start_queue::{Launch, Started};
use super::{Driver, State};
use crate::clock::wall_clock;
use crate::cohort::{self, Member};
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
        let queue = self.queues.get(&launch.run.from);
        queue.push(Some(launch));
        deferred.visit(queue);
    }

    pub(super) fn launch_job(&mut self, start: Start, deferred: &mut Deferred) {
        let queue = self.queues.get(&start.from);
        let has_place = start.key.is_some() && self.reservations.take(&queue);
        let (id, handler) = (start.run, self.handlers.job(start.handler));
        let launch = self.launch(Run::of_job(start), handler);
        self.jobs.insert(id, Arc::clone(&launch.run));
        if has_place {
            queue.fill(Some(launch));
        } else {
            queue.push(Some(launch));
        }
        deferred.visit(queue);
    }

    /// Keeps the place of a job that starts once it is stored.
    pub(super) fn reserve_start(&mut self, now: Instant, caller: &AppId) {
        let queue = self.queues.get(caller);
        queue.push(None);
        self.reservations.push(now, queue);
    }

    pub(super) fn expire_reservations(&mut self, now: Instant, deferred: &mut Deferred) {
        while let Some(queue) = self.reservations.pop_expired(now) {
            queue.fill(None);
            deferred.visit(queue);
        }
    }

    fn launch(
        &self,
        (run, argument): (Arc<Run>, Payload),
        handler: Option<SharedHandler>,
    ) -> Launch {
        Launch {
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

impl Driver {
    /// Responds together for the handlers that finished in their first poll, and gives the others tasks.
    pub(super) fn continue_started(self: &Arc<Self>, started: Started, deferred: &mut Deferred) {
        let Started {
            finished,
            mut light,
            others,
        } = started;
        if light.len() > 1 {
            self.spawn_cohort(std::mem::take(&mut light));
        }
        light
            .into_iter()
            .chain(others)
            .for_each(|member| self.spawn_rest(member));
        if !finished.is_empty() {
            self.respond_all(finished, deferred);
        }
    }

    fn respond_all(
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

    fn spawn_cohort(self: &Arc<Self>, members: Vec<Member<Arc<Run>, Answer>>) {
        let (driver, responder) = (Arc::clone(self), Arc::clone(self));
        let respond = move |answers: Vec<(Arc<Run>, _)>| {
            // A lone response may wait for others to share its write.
            let mut deferred =
                Deferred::reuse(matches!(&answers[..], [(run, _)] if !run.is_slow()));
            responder.respond_all(answers, &mut deferred);
            responder.finish(&mut deferred);
            deferred.recycle();
        };
        self.scheduler.spawn(async move {
            for member in
                cohort::run(&driver.scheduler, members, |run| run.is_slow(), respond).await
            {
                driver.spawn_rest(member);
            }
        });
    }

    fn spawn_rest(self: &Arc<Self>, (run, handling): Member<Arc<Run>, Answer>) {
        self.scheduler
            .spawn(Arc::clone(self).complete(run, handling));
    }

    /// Runs a handler to its end on the current task, and responds.
    // Tokio copies a task's future several times, so the rare waits are boxed.
    pub(super) async fn complete(
        self: Arc<Self>,
        run: Arc<Run>,
        mut handling: BoxFuture<'static, Answer>,
    ) {
        let gathers = loop {
            let poll = |cx: &mut Context<'_>| {
                if run.take_yield_request() {
                    return Poll::Ready(None);
                }
                let polled = self.scheduler.watch(|| handling.as_mut().poll(cx));
                polled.map(|answer| Some(self.respond_or_gather(&run, answer)))
            };
            if let Some(gathers) = poll_fn(poll).await {
                break gathers;
            }
            Box::pin(self.scheduler.yield_to_io()).await;
        };
        if gathers {
            Box::pin(self.scheduler.yield_now()).await;
            self.drive_with(false, |state, _| state.gathering = None);
        }
    }

    /// Queues a response. Returns `true` if other abilities may be about to finish, and the caller must send for them all.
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
