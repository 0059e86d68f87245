//! Starts handlers, and passes on what they return.

use std::sync::Arc;
use std::time::Instant;

use nacp_jobs::{Interrupted, Start};
use nacp_link::{Answer, Requested, Undelivered, Wish};
use nacp_proto::{Payload, RequestKind};

use super::deferred::{Deferred, Launch};
use super::effects::interrupt;
use super::invocation::Invocation;
use super::{Driver, State};
use crate::clock::wall_clock;
use crate::cohort::{self, MAX_MEMBERS, Member};
use crate::run::{Owner, Run};
use crate::sequencer::Started;

// Tickets are taken under the lock, so their order is the delivery order, even across connections.
impl State {
    /// The request is for an ability, or for a job that does not exist.
    pub(super) fn launch_request(
        &mut self,
        now: Instant,
        request: Requested,
        driver: &Driver,
    ) -> Launch {
        let name = request
            .target
            .as_deref()
            .filter(|_| request.kind == RequestKind::Ability);
        let (handler, running) = (
            name.and_then(|name| self.handlers.ability(name)),
            request.running.clone(),
        );
        let (run, argument) = Run::of_request(request, now);
        let run = Arc::new(run);
        self.abilities.insert(running, Arc::clone(&run));
        let handler = handler.map(|handler| (handler, driver.sequencer.ticket(&run.from)));
        Launch {
            handler: handler.ok_or_else(|| self.not_found(&run)),
            run,
            argument,
        }
    }

    pub(super) fn launch_job(&mut self, start: Start, driver: &Driver) -> Launch {
        let reserved = start
            .key
            .as_ref()
            .and_then(|_| self.reservations.take(&start.from));
        let ticket = reserved.unwrap_or_else(|| driver.sequencer.ticket(&start.from));
        let (id, handler) = (
            start.run,
            self.handlers.job(start.handler).zip(Some(ticket)),
        );
        let (run, argument) = Run::of_job(start);
        let run = Arc::new(run);
        self.jobs.insert(id, Arc::clone(&run));
        Launch {
            handler: handler.ok_or_else(|| self.not_found(&run)),
            run,
            argument,
        }
    }

    fn not_found(&self, run: &Run) -> Box<Answer> {
        Box::new(self.handlers.not_found(run.kind, &run.name))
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
    /// Starts the leading handlers that are usually fast, and responds together to those that finish in their first
    /// poll. The others stay in `deferred` and get a task each. Returns whether there are any.
    pub(super) async fn serve(self: &Arc<Self>, deferred: &mut Deferred) -> bool {
        if deferred.starts.is_empty() {
            return false;
        }
        let is_fast = |launch: &&Launch| {
            launch
                .handler
                .as_ref()
                .map_or(true, |(handler, _)| handler.is_fast())
        };
        let fast = deferred.starts.iter().take_while(is_fast).count();
        let may_share = fast > 1 && self.sequencer.is_parallel();
        let (mut answers, mut cohort) = (Vec::with_capacity(fast), Vec::new());
        let (mut runs, mut batch) = (Vec::with_capacity(fast), Vec::with_capacity(fast));
        for Launch {
            run,
            argument,
            handler,
        } in deferred.starts.drain(..fast)
        {
            match handler {
                Ok((handler, ticket)) => {
                    let shares = may_share && run.job().is_none() && handler.is_light();
                    batch.push((ticket, handler.start(Invocation::new(self, &run), argument)));
                    runs.push((run, shares));
                }
                Err(answer) => answers.push((run, *answer)),
            }
        }
        for ((run, shares), started) in runs.into_iter().zip(self.sequencer.start_all(batch).await)
        {
            match started {
                Started::Finished(answer) => answers.push((run, answer)),
                Started::Unfinished(handling) if shares && cohort.len() < MAX_MEMBERS => {
                    cohort.push((run, handling))
                }
                Started::Unfinished(handling) => self.spawn_rest(handling, run),
            }
        }
        if cohort.len() > 1 {
            self.spawn_cohort(cohort);
        } else if let Some((run, handling)) = cohort.pop() {
            self.spawn_rest(handling, run);
        }
        if !answers.is_empty() {
            self.respond_all(answers, deferred);
        }
        !deferred.starts.is_empty()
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
        let respond = move |answers: Vec<_>| {
            // A lone response may wait for others to share its write.
            let mut deferred = Deferred::reuse(answers.len() == 1);
            responder.respond_all(answers, &mut deferred);
            responder.finish(&mut deferred);
            deferred.recycle();
        };
        self.runtime.spawn(async move {
            for (run, handling) in cohort::run(&driver.sequencer, members, respond).await {
                driver.spawn_rest(handling, run);
            }
        });
    }

    pub(super) fn spawn_handler(
        self: &Arc<Self>,
        Launch {
            run,
            argument,
            handler,
        }: Launch,
    ) {
        match handler {
            Ok((handler, ticket)) => self.spawn_rest(
                ticket.start(handler.start(Invocation::new(self, &run), argument)),
                run,
            ),
            Err(answer) => self.handle_returned(&run, *answer),
        }
    }

    fn spawn_rest(
        self: &Arc<Self>,
        handling: impl Future<Output = Answer> + Send + 'static,
        run: Arc<Run>,
    ) {
        let driver = Arc::clone(self);
        self.runtime.spawn(async move {
            if driver.respond_or_gather(&run, handling.await) {
                tokio::task::yield_now().await;
                driver.drive_with(false, |state, _| state.gathering = None);
            }
        });
    }

    /// Queues a response. Returns `true` if other abilities may be about to finish, and the caller must send for them all.
    fn respond_or_gather(self: &Arc<Self>, run: &Run, answer: Answer) -> bool {
        if run.job().is_some() {
            self.handle_returned(run, answer);
            return false;
        }
        self.claim_response(run, &answer);
        self.drive_send(&run.from, |state, now| {
            state.handle_returned(now, run, answer);
            let gathers = state.gathering.is_none() && !state.abilities.is_empty();
            if gathers {
                state.gathering = Some(run.from.clone());
            }
            gathers
        })
    }

    fn handle_returned(self: &Arc<Self>, run: &Run, answer: Answer) {
        self.claim_response(run, &answer);
        self.drive(|state, now| state.handle_returned(now, run, answer));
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
        self.finish(&mut deferred);
    }
}
