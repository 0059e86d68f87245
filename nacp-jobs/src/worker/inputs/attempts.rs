//! Jobs that run here for a hub, which stores them in place of this app (specification, 16.2 and 16.3).

use nacp_link::{Answer, JobAction, Requested, Settlement};
use nacp_proto::{AppId, Payload, Text};

use crate::failure;
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::access;
use crate::owner::argument;
use crate::owner::digest::Digest;
use crate::owner::keyed::check_key;
use crate::service;
use crate::wire::{Assignment, Lease, Leased, detached};
use crate::worker::Worker;
use crate::worker::attempt::Attempt;
use crate::worker::job::Job;
use crate::worker::state::Input;

impl Worker {
    pub(super) fn admit_attempt(
        &mut self,
        io: &mut Io,
        request: &Requested,
        key: Text,
    ) -> Result<(), Answer> {
        let (assignment, argument, checkpoint): (Assignment, _, _) =
            argument::split(&request.payload)?;
        check_key(&key).and_then(|()| check_key(&assignment.key))?;
        let hub = &request.from;
        // The rights have been asked about a service's job when it was submitted.
        let own = service::handler_of(io, hub, &assignment.name);
        let (is_own, name) = (own.is_some(), own.unwrap_or(assignment.name));
        let mut job_key = access::scoped(io, hub, name, assignment.key.clone());
        if !is_own && !access::allows_by_key(io, hub, JobAction::Start, &job_key, None) {
            return Err(failure::forbidden());
        }
        self.shutdown.check_serving()?;
        match is_own {
            // The hub has counted it against its user, and is not its caller.
            true => self.slots.check_keyed(&job_key.name)?,
            false => self.check_capacity(io, request, &job_key.name)?,
        }
        job_key.key = key.clone();
        if self.hubs.find(hub, key.clone()).is_some() || self.jobs.find(&job_key).is_some() {
            return Err(Answer::not_ok("key-in-use", Payload::empty()));
        }
        let mut record = self.jobs.record(io, &self.clock, request, argument);
        record.checkpoint = checkpoint.as_ref().map(detached);
        record.header.parts = assignment.parts;
        // The hub re-attaches without an argument, so none has to match.
        let mut job = Job::keyed(job_key, Some(Digest::default()), record);
        let mut attempt = Attempt::new(io, hub, assignment.key, assignment.number);
        attempt.origin = assignment.origin.filter(|_| is_own);
        job.detail().attempt = Some(Box::new(attempt));
        let id = self.insert_requested(io, request, job);
        self.hubs.insert(hub, key, id);
        self.apply(io, id, Input::Enqueue);
        Ok(())
    }

    pub(crate) fn handle_lease(&mut self, io: &mut Io, hub: &AppId, lease: Lease) -> Leased {
        self.hubs.handle_lease(io, hub, &lease);
        for key in lease.stop {
            if let Some(id) = self.find_attempt(io, hub, key) {
                self.apply(io, id, Input::TimeOut);
            }
        }
        for key in lease.release {
            if let Some(id) = self.find_attempt(io, hub, key) {
                self.release_attempt(io, id);
            }
        }
        let (mut attempts, mut shared) = match lease.list {
            true => (
                self.hubs.describe(io, hub, &self.jobs),
                self.slots.describe_shared(),
            ),
            false => (Vec::new(), Vec::new()),
        };
        if let Some(prefix) = service::prefix_at(io, hub) {
            let held = attempts.iter_mut().map(|it| &mut it.name);
            for name in held.chain(shared.iter_mut().flat_map(|it| &mut it.names)) {
                *name = service::qualify(&prefix, name);
            }
        }
        Leased {
            is_accepting: self.shutdown.is_serving(),
            attempts,
            can_stop: true,
            shared,
        }
    }

    pub(crate) fn log_refused_hub(&mut self, io: &Io, hub: &AppId) {
        if self.hubs.is_refusal_news(io.now) {
            tracing::warn!(%hub, "taking no jobs from a hub that this app has not dialled: {}", failure::GRANT_ATTEMPTS);
        }
    }

    fn find_attempt(&self, io: &Io, hub: &AppId, key: Text) -> Option<JobId> {
        let id = self.hubs.find(hub, key)?;
        self.jobs.get(id)?.is_attempt_of(io, hub).then_some(id)
    }

    pub(crate) fn handle_report_due(&mut self, io: &mut Io, id: JobId) {
        if let Some(attempt) = self.jobs.get_mut(id).and_then(Job::attempt_mut) {
            attempt.handle_report_due();
        }
        self.advance_attempt(io, id);
    }

    pub(crate) fn handle_report_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: &Settlement,
    ) {
        let Some(attempt) = self.jobs.get_mut(id).and_then(Job::attempt_mut) else {
            return;
        };
        let is_superseded = attempt.handle_settled(io, id, settlement);
        match is_superseded {
            true => self.release_attempt(io, id),
            false => self.advance_attempt(io, id),
        }
    }

    pub(crate) fn handle_hub_silent(&mut self, io: &mut Io, hub: &AppId) {
        self.hubs.handle_silent(io, hub);
    }

    /// Stops the attempts whose hub cannot be reached again, now that `app` has refused this one for good.
    pub(crate) fn handle_refused(&mut self, io: &mut Io, app: &AppId) {
        let was_last_gateway = io.node.apps().gateways().next().is_none()
            && io.node.link(app).is_none_or(|link| link.is_gateway);
        let cut_off = self.jobs.select(&|job| {
            let (hub, attempt) = (&job.header.from, job.attempt());
            let is_behind = |attempt: &Attempt| was_last_gateway && attempt.is_via_gateway();
            attempt.is_some_and(|attempt| hub == app || is_behind(attempt)) && !io.is_online(hub)
        });
        for id in cut_off {
            self.give_up_attempt(io, id);
        }
    }

    pub(crate) const fn discarded_results(&self) -> u64 {
        self.hubs.discarded_results()
    }

    /// Releases an attempt that its hub has not released.
    pub(super) fn give_up_attempt(&mut self, io: &mut Io, id: JobId) {
        if let Some(job) = self.jobs.get_mut(id) {
            self.hubs.discard_result(io, job);
            self.release_attempt(io, id);
        }
    }

    fn release_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        let hub = job.header.from.clone();
        if let Some(attempt) = job.attempt_mut() {
            attempt.release(io, &hub);
        }
        // This only stops a handler that still runs. Like every input, it ends with `advance_attempt`, which discards the attempt.
        self.apply(io, id, Input::Supersede);
    }
}
