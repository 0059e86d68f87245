//! Adds rates, dependencies and an operator's controls to a scenario with plans, and checks them (specification, 16.7.10 and 16.8.10).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nacp_hub::Rate;
use nacp_jobs::{BulkAction, JobStage};
use serde::Deserialize;

use super::Stored;
use crate::generate::delay;
use crate::history::{Entry, Fact};
use crate::oracle::require;
use crate::rng::Rng;
use crate::scenario::{Action, HUBS, JOBS, Scenario};

/// The milliseconds between two starts of a name and of a key, where they have a rate.
const INTERVAL: u64 = 200;
const KEY_INTERVAL: u64 = 900;

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Dependency {
    pub(super) batch: String,
    pub(super) is_any: bool,
    pub(super) is_met: bool,
}

pub(super) fn add(scenario: &mut Scenario, rng: &mut Rng) {
    let rate = |interval| Rate::new(1, Duration::from_millis(interval)).unwrap();
    let config = &mut scenario.cluster.hub.as_mut().unwrap().config;
    for job in &mut config.jobs {
        job.rate = rng.one_in(2).then(|| rate(INTERVAL));
        job.rate_per_key = rng.one_in(2).then(|| rate(KEY_INTERVAL));
    }
    for call in scenario.calls.iter_mut().filter(|call| !call.is_join) {
        call.options.after = rng
            .one_in(3)
            .then(|| (rng.pick(&["june", "july"]), rng.one_in(4)));
    }
    let start = Action::Select {
        name: JOBS[0],
        action: BulkAction::Start,
    };
    let reloads = [true, false].map(|is_stricter| Action::Reload { is_stricter });
    let pauses = [true, false].map(Action::PauseSchedule);
    for actions in [&[start][..], &[Action::StartSchedule; 3], &reloads, &pauses] {
        let mut at = rng.pick(&scenario.actions).0;
        for action in &actions[..rng.index(actions.len() + 1)] {
            at += delay(rng);
            scenario.actions.push((at, HUBS[0], *action));
        }
    }
}

type Jobs<'a> = BTreeMap<u64, &'a Stored>;
type Dates = BTreeMap<(u64, u32), u64>;

#[derive(Default)]
struct Oracle<'a> {
    /// The store before and after the commit that is being checked.
    before: Jobs<'a>,
    after: Jobs<'a>,
    /// The batch and the order of each member that has ever been unsuccessful.
    failures: BTreeSet<(&'a str, u64)>,
    /// The jobs that were waiting when an unsuccessful member was deleted.
    doomed: BTreeSet<u64>,
    /// The number of each repeated job's last attempt before that.
    earlier: BTreeMap<u64, u32>,
    /// The dates of the attempts of each name, and of each of its keys, by job and number.
    starts: BTreeMap<(&'a str, Option<&'a str>), Dates>,
}

pub(super) fn check(scenario: &Scenario, history: &[Entry]) {
    let mut oracle = Oracle::default();
    for entry in history {
        match &entry.fact {
            Fact::HubStored(id, Some(job)) => drop(oracle.after.insert(*id, job)),
            Fact::HubStored(id, None) => drop(oracle.after.remove(id)),
            Fact::HubCommitted(_) => oracle.check_commit(entry),
            _ => {}
        }
    }
    let mut actions = scenario.actions.iter();
    if !actions.any(|(.., action)| matches!(action, Action::StepClock { .. })) {
        oracle.check_rates(scenario, &history[0]);
    }
}

fn order(id: u64, job: &Stored) -> u64 {
    job.plan.order.unwrap_or(id)
}

const fn is_unsuccessful(job: &Stored) -> bool {
    matches!(job.stage, JobStage::Failed | JobStage::Aborted)
}

impl<'a> Oracle<'a> {
    fn check_commit(&mut self, entry: &Entry) {
        for (id, job) in self.after.clone() {
            let batches = job.plan.batches.iter().filter(|_| is_unsuccessful(job));
            (self.failures).extend(batches.map(|batch| (batch.as_str(), order(id, job))));
            for key in [None, job.plan.concurrency_key.as_deref()] {
                let dates = job
                    .attempts
                    .iter()
                    .map(|it| ((id, it.number), it.started_at));
                self.starts
                    .entry((&job.name, key))
                    .or_default()
                    .extend(dates);
            }
        }
        for (id, job) in self.after.clone() {
            if let Some(before) = self.before.get(&id).filter(|it| job.repeats(it)) {
                let last = before.attempts.last().map_or(0, |it| it.number);
                self.earlier.insert(id, last);
            }
            if let Some(after) = &job.plan.after {
                self.check_dependency(entry, (id, job), after);
            }
        }
        self.before = self.after.clone();
    }

    fn check_dependency(&mut self, entry: &Entry, (id, job): (u64, &Stored), after: &Dependency) {
        let before = self.before.get(&id).filter(|it| !job.repeats(it));
        let was_met = before.is_some_and(|it| it.plan.after.as_ref().unwrap().is_met);
        let was_waiting = !was_met && before.is_some_and(|it| !it.stage.is_finished());
        let is_member = |job: &Stored| job.plan.batches.contains(&after.batch);
        let older = self.before.iter();
        let older =
            older.filter(|(other, it)| is_member(it) && order(**other, it) < order(id, job));
        for (other, member) in older {
            let is_replaced = self.after.values().any(|it| it.key == member.key);
            let is_deleted = !self.after.contains_key(other) && !is_replaced;
            if is_deleted && is_unsuccessful(member) && was_waiting && !job.stage.is_finished() {
                self.doomed.insert(id);
            }
            let is_settled =
                member.stage.is_finished() && (after.is_any || !is_unsuccessful(member));
            require(
                was_met || !after.is_met || is_settled || is_deleted,
                "16.8.10 a job does not wait for a member",
                entry,
            );
        }
        if job.stage.is_finished() {
            self.doomed.remove(&id);
        }
        require(
            after.is_met
                || (job.attempts.iter()).all(|it| Some(&it.number) <= self.earlier.get(&id)),
            "16.8.10 a job starts while it waits",
            entry,
        );
        require(
            !after.is_met || was_met || after.is_any || !self.doomed.contains(&id),
            "16.8.10 a lost failure is forgotten",
            entry,
        );
        let has_cause = || {
            let older = (after.batch.as_str(), 0)..(after.batch.as_str(), order(id, job));
            self.failures.range(older).next().is_some()
                || !self.after.values().any(|it| is_member(it))
        };
        require(
            !was_waiting
                || after.is_met
                || job.stage != JobStage::Failed
                || (!after.is_any && has_cause()),
            "16.8.10 a dependency fails without a cause",
            entry,
        );
    }

    fn check_rates(&self, scenario: &Scenario, entry: &Entry) {
        let jobs = &scenario.cluster.hub.as_ref().unwrap().config.jobs;
        for ((name, key), starts) in &self.starts {
            let policy = jobs.iter().find(|it| it.name == *name).unwrap();
            let interval = match key {
                None => policy.rate.map(|_| INTERVAL),
                Some(_) => policy.rate_per_key.map(|_| KEY_INTERVAL),
            };
            let mut dates: Vec<_> = starts.values().collect();
            dates.sort_unstable();
            require(
                dates
                    .windows(2)
                    .all(|pair| interval <= Some(pair[1] - pair[0])),
                "16.7.10 a rate is exceeded",
                entry,
            );
        }
    }
}
