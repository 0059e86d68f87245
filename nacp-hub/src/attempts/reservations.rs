//! The queued jobs whose first attempt is reserved, and the workers that are quick enough to need that (specification, 16.3.14).

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::ids::JobId;
use nacp_proto::{AppId, Payload, Text};

use super::starts::Mark;

/// The jobs reserved for each quick worker. One with more slots than this shares commits well enough without them.
pub(crate) const PER_WORKER: usize = 16;

/// The most quick workers of one name. Each reservation stores their ids.
const MAX_WORKERS: usize = 8;

/// The milliseconds beyond which an attempt gains little from saving a commit.
const SHORT: u64 = 50;

/// For how many milliseconds a short attempt makes its worker quick, and how often that is checked.
const PERIOD: u64 = 1000;

#[derive(Debug)]
pub(crate) struct Reserved {
    pub(crate) mark: Mark,
    /// The job's stored inputs, once they are read.
    pub(crate) inputs: Option<Vec<Option<Payload>>>,
}

#[derive(Debug, Default)]
struct Name {
    /// Until when each worker counts as quick.
    quick: BTreeMap<AppId, u64>,
    jobs: BTreeMap<JobId, Reserved>,
}

#[derive(Debug, Default)]
pub(crate) struct Reservations {
    names: BTreeMap<Text, Name>,
    changed: BTreeSet<Text>,
    review_at: Option<u64>,
}

impl Reservations {
    /// Notes how long an attempt took to succeed. `None` is any end that is no reason to reserve for its worker.
    pub(crate) fn note_end(&mut self, (app, name): (&AppId, &Text), took: Option<u64>, now: u64) {
        if took.is_some_and(|took| took <= SHORT) {
            let quick = &mut self.names.entry(name.clone()).or_default().quick;
            if quick.len() < MAX_WORKERS || quick.contains_key(app) {
                quick.insert(app.clone(), now + PERIOD);
            }
        } else if let Some(entry) = self.names.get_mut(name) {
            entry.quick.remove(app);
        }
    }

    /// Notes that a name's queue or workers have changed.
    pub(crate) fn note_change(&mut self, name: &Text) {
        if self.names.contains_key(name) {
            self.changed.insert(name.clone());
        }
    }

    /// Returns a name whose reservations may be out of date, and its quick workers.
    pub(crate) fn poll_changed(&mut self, now: u64) -> Option<(Text, Vec<AppId>)> {
        let name = self.changed.pop_first()?;
        let quick = &mut self.names.get_mut(&name)?.quick;
        quick.retain(|_, until| *until > now);
        Some((name, quick.keys().cloned().collect()))
    }

    pub(crate) fn jobs_of(&self, name: &Text) -> impl Iterator<Item = JobId> {
        self.names
            .get(name)
            .into_iter()
            .flat_map(|it| it.jobs.keys().copied())
    }

    pub(crate) fn jobs(&self) -> Vec<JobId> {
        self.names
            .keys()
            .flat_map(|name| self.jobs_of(name))
            .collect()
    }

    pub(crate) fn insert(&mut self, name: &Text, id: JobId, mark: Mark, now: u64) {
        let jobs = &mut self.names.entry(name.clone()).or_default().jobs;
        jobs.insert(id, Reserved { mark, inputs: None });
        self.review_at.get_or_insert(now + PERIOD);
    }

    pub(crate) fn get_mut(&mut self, name: &Text, id: JobId) -> Option<&mut Reserved> {
        self.names.get_mut(name)?.jobs.get_mut(&id)
    }

    pub(crate) fn remove(&mut self, name: &Text, id: JobId) -> Option<Reserved> {
        self.names.get_mut(name)?.jobs.remove(&id)
    }

    pub(crate) const fn next_review(&self) -> Option<u64> {
        self.review_at
    }

    pub(crate) fn handle_timeout(&mut self, now: u64) {
        if self.review_at.take_if(|at| *at <= now).is_some() {
            for (name, _) in self.names.iter().filter(|(_, it)| !it.jobs.is_empty()) {
                self.changed.insert(name.clone());
                self.review_at = Some(now + PERIOD);
            }
        }
    }
}
