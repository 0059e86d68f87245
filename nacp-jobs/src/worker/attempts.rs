//! Jobs that run here for a hub, which stores them in place of this app (specification, 16.2 and 16.3).

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::{Answer, JobAction, Requested, Undelivered};
use nacp_proto::{AppId, Payload, Text};

use super::attempt::Attempt;
use super::job::Job;
use super::state::{Input, State};
use super::{Phase, Worker, shutting_down};
use crate::digest::Digest;
use crate::ids::JobId;
use crate::io::{Alarm, Io, Timer};
use crate::owner::access;
use crate::owner::keyed::check_key;
use crate::wire::{Assignment, Held, Lease, Leased};
use crate::{argument, failure};

/// The longest wait for a hub's next `NApp.lease`, which also bounds how long a departed hub is remembered.
const MAX_SILENCE: Duration = Duration::from_secs(60);
const MIN_SILENCE: Duration = Duration::from_millis(10);

#[derive(Debug, Default)]
pub(super) struct Hubs {
    /// By hub and attempt key.
    attempts: BTreeMap<(AppId, Text), JobId>,
    /// When to probe each hub, and at what interval.
    silence: HashMap<AppId, (Alarm, Duration)>,
    discarded_results: u64,
}

impl Hubs {
    pub(super) fn is_idle(&self) -> bool {
        self.attempts.is_empty()
    }
}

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
        let mut job_key = access::scoped(io, hub, assignment.name, assignment.key.clone());
        if !access::allows_by_key(io, hub, JobAction::Start, &job_key, None) {
            return Err(failure::forbidden());
        }
        if self.phase != Phase::Serving {
            return Err(shutting_down().rejected());
        }
        self.check_capacity(request, &job_key.name)?;
        job_key.key = key.clone();
        let entry = (hub.clone(), key);
        if self.hubs.attempts.contains_key(&entry) || self.jobs.find(&job_key).is_some() {
            return Err(Answer::not_ok("key-in-use", Payload::empty()));
        }
        let mut record = self.jobs.record(io, &self.clock, request, argument);
        (record.checkpoint, record.header.parts) = (checkpoint, assignment.parts);
        // The hub re-attaches without an argument, so none has to match.
        let mut job = Job::keyed(job_key, Some(Digest::default()), record);
        job.detail().attempt = Some(Box::new(Attempt {
            key: assignment.key,
            number: assignment.number,
            via_gateway: io.node.here(hub).is_none(),
            ..Attempt::default()
        }));
        let id = self.insert_requested(io, request, job);
        self.hubs.attempts.insert(entry, id);
        self.apply(io, id, Input::Enqueue);
        Ok(())
    }

    pub(crate) fn handle_lease(&mut self, io: &mut Io, hub: &AppId, lease: Lease) -> Leased {
        let interval = Duration::from_millis(lease.lease_ms / 4).clamp(MIN_SILENCE, MAX_SILENCE);
        self.await_lease(io, hub, interval);
        for key in lease.stop {
            if let Some(id) = self.hubs.attempts.get(&(hub.clone(), key)) {
                self.apply(io, *id, Input::TimeOut);
            }
        }
        for key in lease.release {
            if let Some(id) = self.hubs.attempts.get(&(hub.clone(), key)) {
                self.release_attempt(io, *id);
            }
        }
        let held = self
            .hubs
            .attempts
            .range((hub.clone(), Text::default())..)
            .take_while(|((owner, _), _)| lease.list && owner == hub);
        let held = held.filter_map(|((_, key), id)| {
            let job = self.jobs.get(*id)?;
            Some(Held {
                name: job.name.clone(),
                key: key.clone(),
                is_running: job.state.has_run(),
            })
        });
        Leased {
            is_accepting: self.phase == Phase::Serving,
            attempts: held.collect(),
            can_stop: true,
            shared: if lease.list {
                self.slots.describe_shared()
            } else {
                Vec::new()
            },
        }
    }

    fn await_lease(&mut self, io: &mut Io, hub: &AppId, interval: Duration) {
        let silence = self.hubs.silence.entry(hub.clone()).or_default();
        silence.1 = interval;
        let timer = Timer::HubSilent(hub.clone());
        io.set(&mut silence.0, timer, Some(io.after(interval)));
    }

    pub(crate) fn handle_hub_silent(&mut self, io: &mut Io, hub: &AppId) {
        let silence = self.hubs.silence.remove(hub);
        match silence.filter(|_| io.node.is_receiving(io.now, hub)) {
            // The lease request waits behind a large message, and only probes tell the hub that this is arriving.
            Some((_, interval)) => {
                io.node.probe(io.now, hub);
                self.await_lease(io, hub, interval);
            }
            // This one has an ACK timeout, which detects a frozen hub.
            None if io.is_online(hub) => io.probe(hub),
            None => {}
        }
    }

    /// Stops the attempts whose hub cannot be reached again, now that `app` has refused this one for good.
    pub(crate) fn handle_refused(&mut self, io: &mut Io, app: &AppId) {
        let was_last_gateway = io.node.gateways().next().is_none()
            && io.node.link(app).is_none_or(|link| link.is_gateway);
        let cut_off = self.jobs.select(&|job| {
            let (hub, attempt) = (&job.header.from, job.attempt());
            let is_behind = |attempt: &Attempt| was_last_gateway && attempt.via_gateway;
            attempt.is_some_and(|attempt| hub == app || is_behind(attempt)) && !io.is_online(hub)
        });
        for id in cut_off {
            self.give_up_attempt(io, id);
        }
    }

    pub(crate) const fn discarded_results(&self) -> u64 {
        self.hubs.discarded_results
    }

    /// Releases an attempt that its hub has not released.
    fn give_up_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        if let Some(token) = job.detail().on_response.take() {
            io.settle(token, Err(Undelivered::Terminated));
        }
        let answer = job.detail().answer.as_ref();
        if answer.is_some_and(|answer| answer.result().is_some()) && job.state == State::Committing
        {
            tracing::warn!(job = %job.name, key = job.caller_key(), hub = %job.header.from, "discarding a result that the hub has not confirmed; the job may run again");
            self.hubs.discarded_results += 1;
        }
        self.release_attempt(io, id);
    }

    pub(super) fn release_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(id) else {
            return;
        };
        let hub = job.header.from.clone();
        if let Some(attempt) = &mut job.detail().attempt {
            attempt.release(io, &hub);
        }
        self.apply(io, id, Input::Supersede);
    }

    pub(super) fn release_all_attempts(&mut self, io: &mut Io) {
        for id in std::mem::take(&mut self.hubs.attempts).into_values() {
            self.give_up_attempt(io, id);
        }
    }

    pub(super) fn forget_attempt(&mut self, io: &mut Io, job: &Job, mut attempt: Attempt) {
        attempt.release(io, &job.header.from);
        self.hubs
            .attempts
            .remove(&(job.header.from.clone(), job.key.clone().unwrap_or_default()));
    }
}
