//! The hubs that this app works for: their attempts, and their leases (specification, 16.2 and 16.3).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::Undelivered;
use nacp_proto::{AppId, Text};

use super::job::Job;
use super::state::State;
use super::table::JobTable;
use crate::ids::JobId;
use crate::io::{Alarm, Io, Timer};
use crate::wire::{Held, Lease};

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
    /// When the refusal of a hub was last logged.
    refused_at: Option<Instant>,
}

impl Hubs {
    pub(super) fn is_idle(&self) -> bool {
        self.attempts.is_empty()
    }

    pub(super) fn find(&self, hub: &AppId, key: Text) -> Option<JobId> {
        self.attempts.get(&(hub.clone(), key)).copied()
    }

    pub(super) fn insert(&mut self, hub: &AppId, key: Text, id: JobId) {
        self.attempts.insert((hub.clone(), key), id);
    }

    pub(super) fn remove(&mut self, job: &Job) {
        let key = job.key.clone().unwrap_or_default();
        self.attempts.remove(&(job.header.from.clone(), key));
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = JobId> + use<> {
        std::mem::take(&mut self.attempts).into_values()
    }

    /// Describes a hub's attempts to it.
    pub(super) fn describe(&self, io: &Io, hub: &AppId, jobs: &JobTable) -> Vec<Held> {
        let held = self
            .attempts
            .range((hub.clone(), Text::default())..)
            .take_while(|((owner, _), _)| owner == hub);
        let held = held.filter_map(|((_, key), id)| {
            let job = jobs.get(*id).filter(|job| job.is_attempt_of(io, hub))?;
            Some(Held {
                name: job.name.clone(),
                key: key.clone(),
                is_running: job.state.has_running_handler(),
            })
        });
        held.collect()
    }

    /// Gives up waiting for a hub to confirm an attempt's result.
    pub(super) fn discard_result(&mut self, io: &mut Io, job: &mut Job) {
        if let Some(token) = job.detail().on_response.take() {
            io.settle(token, Err(Undelivered::Terminated));
        }
        if job.has_succeeded() && job.state == State::Committing {
            tracing::warn!(job = %job.name, key = job.caller_key(), hub = %job.header.from, "discarding a result that the hub has not confirmed; the job may run again");
            self.discarded_results += 1;
        }
    }

    /// Returns `true` at most once a minute, since a hub keeps asking and any app can pose as one.
    pub(super) fn is_refusal_news(&mut self, now: Instant) -> bool {
        self.refused_at
            .take_if(|at| now.saturating_duration_since(*at) >= MAX_SILENCE);
        let is_news = self.refused_at.is_none();
        self.refused_at.get_or_insert(now);
        is_news
    }

    pub(super) const fn discarded_results(&self) -> u64 {
        self.discarded_results
    }

    /// Starts to wait for a hub's next `NApp.lease`.
    pub(super) fn handle_lease(&mut self, io: &mut Io, hub: &AppId, lease: &Lease) {
        let interval = Duration::from_millis(lease.lease_ms / 4).clamp(MIN_SILENCE, MAX_SILENCE);
        self.await_lease(io, hub, interval);
    }

    fn await_lease(&mut self, io: &mut Io, hub: &AppId, interval: Duration) {
        let silence = self.silence.entry(hub.clone()).or_default();
        silence.1 = interval;
        let timer = Timer::HubSilent(hub.clone());
        io.set(&mut silence.0, timer, Some(io.after(interval)));
    }

    pub(super) fn handle_silent(&mut self, io: &mut Io, hub: &AppId) {
        let silence = self.silence.remove(hub);
        match silence.filter(|_| io.node.apps().is_receiving(io.now, hub)) {
            // The lease request waits behind a large message, and only probes tell the hub that this is arriving.
            Some((_, interval)) => {
                io.node.apps_mut().probe(io.now, hub);
                self.await_lease(io, hub, interval);
            }
            // This one has an ACK timeout, which detects a frozen hub.
            None if io.is_online(hub) => io.probe(hub),
            None => {}
        }
    }
}
