//! The requests that this app serves, from their arrival to their response.

pub(crate) mod table;

use std::sync::Arc;
use std::time::Instant;

use hashbrown::HashMap;
use nacp_jobs::{Endpoint, Interrupted, RunId, Start};
use nacp_link::{Answer, HandlerCharge, Node, Requested, RunningId, Undelivered, Wish};
use nacp_proto::{Charge, Payload, Signal};

use crate::clock::wall_clock;
use crate::executor::run_state::{Owner, Run};
use crate::sync::wakes::Wakes;

#[derive(Default)]
pub(crate) struct Serving {
    /// The calls that have not been answered.
    abilities: HashMap<RunningId, Arc<Run>>,
    /// The calls that have ended, but whose handlers have not, by their [`address`]. A caller may reuse their ids.
    lingering: HashMap<usize, (Arc<Run>, Option<HandlerCharge>)>,
    jobs: HashMap<RunId, Arc<Run>>,
    /// Set once the app drains, to the calls whose handlers wait for that.
    draining: Option<Vec<Arc<Run>>>,
}

impl Serving {
    /// Adds a request for an ability, or for a job that does not exist.
    #[inline]
    pub(crate) fn add_request(&mut self, now: Instant, request: Requested) -> (Arc<Run>, Payload) {
        let (id, (run, argument)) = (request.running.clone(), Run::of_request(request, now));
        self.abilities.insert(id, Arc::clone(&run));
        (run, argument)
    }

    pub(crate) fn add_job(&mut self, start: Start) -> (Arc<Run>, Payload) {
        let (id, (run, argument)) = (start.run, Run::of_job(start));
        self.jobs.insert(id, Arc::clone(&run));
        (run, argument)
    }

    /// Passes on what a handler has returned.
    #[inline]
    pub(crate) fn finish(
        &mut self,
        now: Instant,
        endpoint: &mut Endpoint,
        run: &Run,
        answer: Answer,
    ) {
        run.release_argument();
        match &run.owner {
            Owner::Node(request) => {
                let has_lingered =
                    !self.lingering.is_empty() && self.lingering.remove(&address(run)).is_some();
                if !has_lingered && self.abilities.remove(request).is_some() {
                    endpoint.respond_to_call(now, request, answer, None);
                }
            }
            Owner::Worker(job) => {
                self.jobs.remove(&job.run);
                if job.key.is_some() {
                    endpoint.set_wall_clock(now, wall_clock());
                }
                endpoint.handle_returned(now, job.run, answer);
            }
        }
    }

    /// Ends a call whose handler keeps running. Returns its run, unless the call has already ended.
    pub(crate) fn linger(&mut self, node: &mut Node, request: &RunningId) -> Option<Arc<Run>> {
        let run = self.abilities.remove(request)?;
        let charge = node.charge_handler(request, run.headers());
        self.lingering
            .insert(address(&run), (Arc::clone(&run), charge));
        Some(run)
    }

    pub(crate) fn abandon(&self, request: &RunningId, wakes: &mut Wakes) {
        if let Some(run) = self.abilities.get(request) {
            run.input.lock().is_abandoned = true;
            wakes.wake([Arc::clone(run).into()]);
        }
    }

    pub(crate) fn cancel(
        &mut self,
        node: &mut Node,
        request: &RunningId,
        reason: Undelivered,
        wakes: &mut Wakes,
    ) {
        let run = self.linger(node, request);
        wakes.wake(run.map(|run| run.interrupt(Interrupted::Cancelled(reason))));
    }

    pub(crate) fn interrupt(&self, job: RunId, reason: Interrupted, wakes: &mut Wakes) {
        wakes.wake(self.jobs.get(&job).map(|run| run.interrupt(reason)));
    }

    pub(crate) fn signal(
        &self,
        job: Option<RunId>,
        signal: Signal,
        charge: Option<Charge>,
        wakes: &mut Wakes,
    ) {
        if let Some(run) = job.and_then(|job| self.jobs.get(&job)) {
            run.deliver(signal, charge);
            wakes.wake([Arc::clone(run).into()]);
        }
    }

    /// Responds `forbidden` to the calls that the permissions no longer allow.
    pub(crate) fn revise_rights(&mut self, now: Instant, node: &mut Node, wakes: &mut Wakes) {
        let denied = self.abilities.iter().filter(|(_, run)| {
            Wish::of(run.kind, &run.name).is_some_and(|wish| !node.users().may(&run.from, wish))
        });
        for request in Vec::from_iter(denied.map(|(request, _)| request.clone())) {
            self.cancel(node, &request, Undelivered::Discarded, wakes);
            let forbidden = Answer::not_ok("forbidden", Payload::empty());
            node.respond(now, &request, forbidden, None);
        }
    }

    pub(crate) fn has_calls(&self) -> bool {
        !self.abilities.is_empty()
    }

    /// Starts to drain. If this thread is polling an ability's handler, that call is not waited for.
    pub(crate) fn drain(&mut self) {
        let own = self
            .ability_handlers()
            .find(|run| run.is_current())
            .cloned();
        self.draining.get_or_insert_default().extend(own);
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.draining.is_some()
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.awaited_calls().next().is_none()
    }

    /// Returns the number of handlers that a drain still waits for.
    pub(crate) fn undrained(&self) -> usize {
        self.awaited_calls().count() + self.jobs.len()
    }

    fn awaited_calls(&self) -> impl Iterator<Item = &Arc<Run>> {
        let waiting = self.draining.as_deref().unwrap_or_default();
        self.ability_handlers()
            .filter(|run| !waiting.iter().any(|own| Arc::ptr_eq(own, run)))
    }

    fn ability_handlers(&self) -> impl Iterator<Item = &Arc<Run>> {
        let lingering = self.lingering.values().map(|(run, _)| run);
        self.abilities.values().chain(lingering)
    }
}

fn address(run: &Run) -> usize {
    std::ptr::from_ref(run).addr()
}
