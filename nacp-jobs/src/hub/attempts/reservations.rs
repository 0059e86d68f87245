//! The queued jobs whose first attempt is reserved, and the workers that are quick enough to need that (specification, 16.3.14).

use std::collections::{BTreeMap, BTreeSet};

use nacp_proto::{AppId, Payload, Text};

use super::starts::Mark;
use crate::ids::JobId;

/// The jobs reserved for each quick worker. One with more slots than this shares commits well enough without them.
pub(in crate::hub) const PER_WORKER: usize = 16;

/// The most quick workers of one name. Each reservation stores their ids.
const MAX_WORKERS: usize = 8;

/// The milliseconds beyond which an attempt gains little from saving a commit.
const SHORT: u64 = 50;

/// For how many milliseconds a short attempt makes its worker quick, and how often that is checked.
const PERIOD: u64 = 1000;

#[derive(Debug)]
pub(in crate::hub) struct Reserved {
    pub(in crate::hub) mark: Mark,
    /// The job's stored inputs, once they are read.
    pub(in crate::hub) inputs: Option<Vec<Option<Payload>>>,
}

#[derive(Debug, Default)]
struct Name {
    /// Until when each worker counts as quick.
    quick: BTreeMap<AppId, u64>,
    jobs: BTreeMap<JobId, Reserved>,
}

#[derive(Debug, Default)]
pub(in crate::hub) struct Reservations {
    names: BTreeMap<Text, Name>,
    changed: BTreeSet<Text>,
    review_at: Option<u64>,
}

impl Reservations {
    /// Notes how long an attempt took to succeed. `None` is any end that is no reason to reserve for its worker.
    pub(in crate::hub) fn note_end(
        &mut self,
        (app, name): (&AppId, &Text),
        took: Option<u64>,
        now: u64,
    ) {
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
    pub(in crate::hub) fn note_change(&mut self, name: &Text) {
        if self.names.contains_key(name) {
            self.changed.insert(name.clone());
        }
    }

    /// Returns a name whose reservations may be out of date, and its quick workers.
    pub(in crate::hub) fn poll_changed(&mut self, now: u64) -> Option<(Text, Vec<AppId>)> {
        let name = self.changed.pop_first()?;
        let quick = &mut self.names.get_mut(&name)?.quick;
        quick.retain(|_, until| *until > now);
        Some((name, quick.keys().cloned().collect()))
    }

    pub(in crate::hub) fn jobs_of(&self, name: &Text) -> impl Iterator<Item = JobId> {
        self.names
            .get(name)
            .into_iter()
            .flat_map(|it| it.jobs.keys().copied())
    }

    pub(in crate::hub) fn jobs(&self) -> Vec<JobId> {
        self.names
            .keys()
            .flat_map(|name| self.jobs_of(name))
            .collect()
    }

    pub(in crate::hub) fn insert(&mut self, name: &Text, id: JobId, mark: Mark, now: u64) {
        let jobs = &mut self.names.entry(name.clone()).or_default().jobs;
        jobs.insert(id, Reserved { mark, inputs: None });
        self.review_at.get_or_insert(now + PERIOD);
    }

    pub(in crate::hub) fn get_mut(&mut self, name: &Text, id: JobId) -> Option<&mut Reserved> {
        self.names.get_mut(name)?.jobs.get_mut(&id)
    }

    pub(in crate::hub) fn remove(&mut self, name: &Text, id: JobId) -> Option<Reserved> {
        self.names.get_mut(name)?.jobs.remove(&id)
    }

    pub(in crate::hub) const fn next_review(&self) -> Option<u64> {
        self.review_at
    }

    pub(in crate::hub) fn handle_timeout(&mut self, now: u64) {
        if self.review_at.take_if(|at| *at <= now).is_some() {
            for (name, _) in self.names.iter().filter(|(_, it)| !it.jobs.is_empty()) {
                self.changed.insert(name.clone());
                self.review_at = Some(now + PERIOD);
            }
        }
    }
}
