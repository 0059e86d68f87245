//! Checks that jobs pay only for what they did, and that answers are true (specification, 16.6.7 to 16.6.11).

use std::collections::{BTreeMap, BTreeSet};

use nacp_hub::HubJob;
use nacp_jobs::{AttemptEnd, AttemptInfo, JobStage};
use nacp_link::LinkState;

use super::Stored;
use super::hardships::{STALL, own_time};
use crate::history::{End, Entry, Fact};
use crate::oracle::require;
use crate::scenario::{
    Action, Command, Faults, HUBS, HubSetup, KEYS, Quirk, Scenario, TICK, WATCHER, Work,
};

/// The wall clock of a machine at the start, in milliseconds.
const EPOCH: i64 = 1_800_000_000_000;

struct Oracle<'a> {
    scenario: &'a Scenario,
    hub: &'a HubSetup,
    history: &'a [Entry],
    jobs: BTreeMap<u64, &'a Stored>,
    /// The call that created each job.
    creators: BTreeMap<u64, usize>,
    /// The job and the attempt number of each run, and of those that have not ended.
    runs: BTreeMap<usize, (u64, u32)>,
    running: BTreeMap<usize, u64>,
    /// The commit of each retained outcome, and of those that the current write deletes, with their keys.
    outcomes: BTreeMap<u64, &'a Entry>,
    deleted: Vec<(&'a Entry, &'a str)>,
}

pub(super) fn check(scenario: &Scenario, history: &[Entry]) {
    let mut oracle = Oracle {
        scenario,
        hub: scenario.cluster.hub.as_ref().unwrap(),
        history,
        jobs: BTreeMap::new(),
        creators: BTreeMap::new(),
        runs: BTreeMap::new(),
        running: BTreeMap::new(),
        outcomes: BTreeMap::new(),
        deleted: Vec::new(),
    };
    history.iter().for_each(|entry| oracle.observe(entry));
}

impl<'a> Oracle<'a> {
    fn work(&self, call: usize) -> &'a Work {
        &self.scenario.works[self.scenario.calls[call].work]
    }

    /// Returns whether three jobs have failed on sound workers, which can make one of those look like the broken one.
    fn has_several_bad_jobs(&self, entry: &Entry) -> bool {
        let failures = self.history[..entry.seq].iter().filter_map(|earlier| {
            let Fact::Ended {
                run,
                end: End::Failed | End::Declined,
            } = earlier.fact
            else {
                return None;
            };
            let (job, _) = self.runs.get(&run)?;
            (self.hub.broken != Some(earlier.host)).then_some(job)
        });
        failures.collect::<BTreeSet<_>>().len() >= 3
    }

    /// Returns whether the hub could have chosen a sound worker for an attempt. Their first meeting can take a second.
    fn had_sound_worker(&self, job: u64, attempt: &AttemptInfo) -> bool {
        let mut runs = self.runs.iter();
        let (run, _) = runs.find(|(_, of)| **of == (job, attempt.number)).unwrap();
        let started = self.history[*run].at;
        self.history.iter().any(|entry| {
            entry.at + 200 < started
                && entry.fact == Fact::Link(HUBS[0], LinkState::Online)
                && self.scenario.cluster.workers.contains(&entry.host)
                && self.hub.broken != Some(entry.host)
        })
    }

    fn is_calm(&self) -> bool {
        self.scenario.faults == Faults::None
    }

    fn observe(&mut self, entry: &'a Entry) {
        match &entry.fact {
            Fact::HubStored(id, Some(job)) => self.check_commit(entry, *id, job),
            Fact::HubStored(id, None) => {
                let key = self.jobs.remove(id).map(|job| job.key.as_str());
                self.deleted.extend(self.outcomes.remove(id).zip(key));
            }
            Fact::Written { .. } => self.check_evictions(entry),
            &Fact::Attempt {
                run, job, number, ..
            } => {
                require(
                    !self.is_calm() || !self.running.values().any(|other| *other == job),
                    "16.6.8 an attempt starts before its predecessor has stopped",
                    entry,
                );
                self.runs.insert(run, (job, number));
                self.running.insert(run, job);
            }
            &Fact::Ended { run, .. } => {
                self.running.remove(&run);
                let is_followed = self.scenario.cluster.callers.contains(&WATCHER)
                    && matches!(self.history[run].fact, Fact::Started { call, .. } if self.work(call).key == Some(KEYS[7]));
                require(
                    !is_followed || entry.at < self.history[run].at + STALL,
                    "16.6.11 a follower stalls a job",
                    entry,
                );
            }
            Fact::Steered(key, stage) => {
                let mut commits = self.history[..entry.seq].iter().rev();
                let stored = commits.find_map(|earlier| match &earlier.fact {
                    Fact::HubStored(_, Some(job)) if job.key == *key => Some(job.stage),
                    _ => None,
                });
                require(
                    stored == Some(*stage),
                    "16.6.9 an abort reports the wrong outcome",
                    entry,
                );
            }
            &Fact::Created { call, is_created } if self.is_calm() => {
                let is_creator = self.creators.values().any(|creator| *creator == call);
                // A call with retries may also revive the failed job of another.
                let may_revive = self.scenario.calls[call].retries > 0
                    || self
                        .scenario
                        .actions
                        .iter()
                        .any(|(.., it)| *it == Action::Call(call, Command::Abort));
                require(
                    is_created == is_creator || may_revive,
                    "16.6.9 a submission is wrong about having created its job",
                    entry,
                );
            }
            _ => {}
        }
    }

    fn check_commit(&mut self, entry: &'a Entry, id: u64, job: &'a Stored) {
        let before = self.jobs.insert(id, job);
        self.creators.extend(job.call.map(|call| (id, call)));
        // The hub's own jobs have a share of their own.
        if !job.stage.is_finished() || job.name == TICK {
            self.outcomes.remove(&id);
        } else if before.is_none_or(|before| (before.stage, before.at) != (job.stage, job.at)) {
            self.outcomes.insert(id, entry);
        }
        let Some(&creator) = self.creators.get(&id) else {
            return;
        };
        if before.is_none() {
            self.check_date(entry, creator, job.since);
        }
        let was_open =
            |attempt: &&AttemptInfo| before.and_then(Stored::open_number) == Some(attempt.number);
        if let Some(attempt) = job
            .attempts
            .iter()
            .filter(|it| it.end.is_some())
            .find(was_open)
            && self.scenario.faults != Faults::Severe
        {
            self.check_end(entry, (id, job), attempt, self.work(creator));
        }
    }

    fn check_end(
        &self,
        entry: &Entry,
        (id, job): (u64, &Stored),
        attempt: &AttemptInfo,
        work: &Work,
    ) {
        let policy = self
            .hub
            .config
            .jobs
            .iter()
            .find(|it| it.name == job.name)
            .unwrap();
        match attempt.end {
            Some(AttemptEnd::Lost) => require(
                job.stage != JobStage::Failed || work.quirk == Some(Quirk::Poison),
                "16.6.7 a job fails for its neighbour's crashes",
                entry,
            ),
            Some(AttemptEnd::TimedOut) => {
                let timeout = policy.attempt_timeout.unwrap().as_millis() as u64;
                require(
                    work.has_parts || own_time(work) >= timeout,
                    "16.6.7 an outage counts as a timeout",
                    entry,
                );
                let run = self
                    .runs
                    .iter()
                    .find(|(_, of)| **of == (id, attempt.number));
                let has_returned = |run| {
                    let mut lines = job.log.lines();
                    lines.any(|line| line.starts_with(&format!("{run} 0 Return")))
                };
                require(
                    !self.is_calm()
                        || work.quirk == Some(Quirk::Silent)
                        || run.is_none_or(|(run, _)| has_returned(run)),
                    "16.6.8 what a stopping attempt logs is lost",
                    entry,
                );
            }
            Some(AttemptEnd::Failed) if self.hub.broken == Some(attempt.worker.as_str()) => {
                require(
                    job.failures <= 1
                        || job
                            .attempts
                            .iter()
                            .filter(|it| it.worker == attempt.worker)
                            .count()
                            == 1
                        || work.failures > 0
                        || work.quirk == Some(Quirk::DeclinesOnce)
                        || self.has_several_bad_jobs(entry)
                        || !self.had_sound_worker(id, attempt),
                    "16.6.7 a broken worker uses up a job's retries",
                    entry,
                )
            }
            _ => {}
        }
        if job.stage == JobStage::Delayed && attempt.end != Some(AttemptEnd::HandedOver) {
            check_delay(entry, job, attempt, policy);
        }
    }

    /// With one share, no outcome is deleted while an older one is kept.
    fn check_evictions(&mut self, entry: &Entry) {
        for (commit, key) in std::mem::take(&mut self.deleted) {
            let is_replaced = self.jobs.values().any(|job| job.key == key);
            let has_older = self.outcomes.values().any(|other| other.at < commit.at);
            require(
                !self.is_calm() || is_replaced || !has_older,
                "16.6.10 a new outcome makes room for an old one",
                entry,
            );
        }
    }

    /// A job's date must be a reading of its hub's clock between the submission and the commit.
    fn check_date(&self, entry: &Entry, call: usize, date: u64) {
        let submit = Fact::Did(Action::Call(call, Command::Submit));
        let (mut offset, mut is_submitted, mut is_right) = (0, false, false);
        for pair in self.history[..=entry.seq].windows(2) {
            match pair[0].fact {
                Fact::Did(Action::StepClock { seconds }) if pair[0].host == entry.host => {
                    offset += seconds * 1000
                }
                _ => is_submitted |= pair[0].fact == submit,
            }
            let time = date as i64 - EPOCH - offset;
            is_right |= is_submitted && (pair[0].at as i64..=pair[1].at as i64).contains(&time);
        }
        require(is_right, "16.6.10 a job has the wrong date", entry);
    }
}

fn check_delay(entry: &Entry, job: &Stored, attempt: &AttemptInfo, policy: &HubJob) {
    let least = (policy.retry_delay.as_millis() as u64) << (job.failures - 1);
    let delay = job.at.unwrap() - attempt.ended_at.unwrap();
    require(
        (least..=least + least / 4 + 1).contains(&delay),
        "16.3.11 a retry has the wrong delay",
        entry,
    );
}
