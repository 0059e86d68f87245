//! Lets a worker's names share its slots, and checks that they do so in turn (specification, 16.2.8).

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::{AttemptEnd, JobStage};

use super::Stored;
use super::plans::add_call;
use crate::history::{Entry, Fact};
use crate::oracle::require;
use crate::rng::Rng;
use crate::scenario::{Action, Faults, JOBS, Scenario};

pub(super) fn add(scenario: &mut Scenario, rng: &mut Rng) {
    let cluster = &mut scenario.cluster;
    (cluster.slots, cluster.shares_slots) = (cluster.slots.or(Some(2)), true);
    let times = scenario.actions.iter().map(|(at, ..)| *at);
    let at = times.min().unwrap_or(1000);
    for _ in 0..rng.range(4..=10) {
        add_call(scenario, rng.pick(&JOBS), at, rng);
    }
}

#[derive(Default)]
struct Oracle<'a> {
    jobs: BTreeMap<u64, &'a Stored>,
    /// The attempts that a restart has made of reservations.
    inherited: BTreeSet<(u64, u32)>,
    commits: usize,
    /// The commit since which each job has waited for its first attempt, and that of each name's last start.
    waiting: BTreeMap<u64, usize>,
    starts: BTreeMap<&'a str, usize>,
    /// The names that start an attempt in the current commit.
    starting: BTreeSet<&'a str>,
    /// The names that a worker has declined or is broken for (16.2.7), which it is then not offered for a while.
    declined: BTreeSet<&'a str>,
    /// The jobs in the streak of each worker and name.
    streaks: BTreeMap<(&'a str, &'a str), BTreeSet<u64>>,
}

pub(super) fn check(scenario: &Scenario, history: &[Entry]) {
    let cluster = &scenario.cluster;
    let Some(slots) = cluster.slots.filter(|_| cluster.shares_slots) else {
        return;
    };
    let hub = cluster.hub.as_ref().unwrap();
    // Otherwise a name can lack its turn for other reasons.
    let takes_turns =
        scenario.faults == Faults::None && hub.broken.is_none() && !cluster.has_plans();
    let (mut oracle, mut runs) = (Oracle::default(), BTreeMap::new());
    let (mut removed, mut arrived) = (BTreeMap::new(), BTreeSet::new());
    // An attempt that is assigned before the hub hears of a removal waits for two writes and a read.
    let crossing = 2 * cluster.max_latency + 3 * cluster.max_write_time;
    for entry in history {
        match &entry.fact {
            Fact::HubStored(id, job) => oracle.store(*id, job.as_deref()),
            Fact::Written { .. } => {
                // An attempt that a worker has no handler for is refused, and never takes a slot.
                let attempts = oracle.jobs.iter().filter_map(|(id, job)| {
                    let attempt = job
                        .current()
                        .filter(|it| !oracle.inherited.contains(&(*id, it.number)));
                    attempt.filter(|it| {
                        !removed.contains_key(&(it.worker.as_str(), job.name.as_str()))
                            || arrived.contains(&(it.worker.as_str(), *id, it.number))
                    })
                });
                let workers: Vec<_> = attempts.map(|it| it.worker.as_str()).collect();
                let load = |worker| workers.iter().filter(|it| **it == worker).count();
                require(
                    workers
                        .iter()
                        .all(|it| hub.plain == Some(it) || load(*it) <= slots),
                    "16.2.8 an attempt has no shared slot",
                    entry,
                );
                oracle.commit(entry, takes_turns);
            }
            Fact::Started { run, .. } => {
                runs.insert(*run, entry);
                require(
                    runs.values().filter(|it| it.same_process(entry)).count() <= slots,
                    "16.2.8 a worker exceeds its shared slots",
                    entry,
                );
            }
            Fact::Did(Action::RemoveHandler { name, .. }) => {
                _ = removed.insert((entry.host, *name), entry.at)
            }
            Fact::Attempt { job, number, .. } => {
                // If the handler is back by then, such an attempt runs although the worker has listed its slots without that name.
                let name = oracle.jobs.get(job).map(|job| job.name.as_str());
                let removal = name.and_then(|name| removed.get(&(entry.host, name)));
                if removal.is_none_or(|at| entry.at > at + crossing) {
                    arrived.insert((entry.host, *job, *number));
                }
            }
            Fact::Exited(_) => arrived.retain(|(host, ..)| *host != entry.host),
            Fact::Ended { run, .. } => drop(runs.remove(run)),
            _ => {}
        }
    }
}

impl<'a> Oracle<'a> {
    fn store(&mut self, id: u64, job: Option<&'a Stored>) {
        let before = self.jobs.remove(&id);
        let since = self.waiting.remove(&id).unwrap_or(self.commits);
        let Some(job) = job else {
            return;
        };
        self.jobs.insert(id, job);
        self.inherited
            .extend(job.is_unconfirmed().then_some((id, 1)));
        if job.attempts.last().and_then(|it| it.end) == Some(AttemptEnd::HandedOver) {
            self.declined.insert(&job.name);
        }
        let attempts = job.attempts.iter();
        for attempt in attempts.filter(|it| before.is_none_or(|old| !old.attempts.contains(it))) {
            let streak = self
                .streaks
                .entry((attempt.worker.as_str(), &job.name))
                .or_default();
            match attempt.end {
                Some(AttemptEnd::Succeeded) => streak.clear(),
                Some(AttemptEnd::Failed | AttemptEnd::TimedOut) => _ = streak.insert(id),
                _ => {}
            }
            if streak.len() >= 3 {
                self.declined.insert(&job.name);
            }
        }
        if job.attempts.len() > before.map_or(0, |it| it.attempts.len()) {
            self.starting.insert(&job.name);
        } else if job.stage == JobStage::Queued && job.attempts.is_empty() && job.pause.is_none() {
            self.waiting.insert(id, since);
        }
    }

    fn commit(&mut self, entry: &Entry, takes_turns: bool) {
        let starting = std::mem::take(&mut self.starting);
        for last in starting.iter().filter_map(|name| self.starts.get(name)) {
            let is_passed_over = self.waiting.iter().any(|(id, since)| {
                let rival = self.jobs[id].name.as_str();
                since < last
                    && !starting.contains(rival)
                    && !self.declined.contains(rival)
                    && self.starts.get(rival) < Some(last)
            });
            require(
                !takes_turns || !is_passed_over,
                "16.2.8 a name gets two turns while another waits",
                entry,
            );
        }
        let commit = self.commits;
        self.starts
            .extend(starting.iter().map(|name| (*name, commit)));
        self.commits += 1;
    }
}
