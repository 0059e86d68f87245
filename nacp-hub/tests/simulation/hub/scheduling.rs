//! Checks the order, the limits, start times and ticks, commit by commit (specification, 16.6.5, 16.6.13 and 16.7).

use std::collections::{BTreeMap, BTreeSet};

use nacp_hub::HubJob;
use nacp_jobs::{BulkAction, JobStage};
use serde::Deserialize;

use super::plans::INTERVAL;
use super::{Stored, decode, job_of, moved_keys, original_key};
use crate::history::{Entry, Fact};
use crate::oracle::require;
use crate::scenario::{Action, Command, Faults, JOBS, Scenario, TICK};
use crate::stored::Entries;

/// What a hub's store holds besides jobs.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    format: u32,
    pub(crate) paused: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) cursor: Option<Cursor>,
    /// Whether a job that has moved still has its old record.
    #[serde(skip)]
    pub(super) has_leftovers: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
pub(crate) struct Cursor {
    date: u64,
    last: Option<(u64, u64)>,
    pub(crate) skipped: u64,
    #[serde(default, rename = "isPaused")]
    is_paused: bool,
}

impl State {
    pub(crate) fn read(entries: &Entries) -> Self {
        Self {
            has_leftovers: moved_keys(entries)
                .filter_map(|key| job_of(key))
                .any(|job| entries.contains_key(&original_key(job))),
            cursor: decode(entries.get(&b"HSs"[..])),
            ..decode(entries.get(&b"HM"[..])).unwrap_or_default()
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Plan {
    priority: i32,
    pub(crate) start_at: Option<u64>,
    pub(super) concurrency_key: Option<String>,
    pub(super) batches: Vec<String>,
    pub(super) after: Option<super::controls::Dependency>,
    pub(super) order: Option<u64>,
}

type Jobs<'a> = BTreeMap<u64, &'a Stored>;

/// A job name and a concurrency key.
type Key<'a> = (&'a str, Option<&'a str>);

fn key_of(job: &Stored) -> Key<'_> {
    (&job.name, job.plan.concurrency_key.as_deref())
}

fn attempts(job: Option<&&Stored>) -> u32 {
    job.and_then(|job| job.attempts.last())
        .map_or(0, |last| last.number)
}

struct Oracle<'a> {
    scenario: &'a Scenario,
    history: &'a [Entry],
    /// The store before and after the commit that is being checked.
    before: Jobs<'a>,
    after: Jobs<'a>,
    state: State,
    /// The commit since which each job has waited for its first attempt, unchanged.
    waiting: BTreeMap<u64, &'a Entry>,
    /// The commit of each key's last attempt.
    turns: BTreeMap<Key<'a>, &'a Entry>,
    last_tick: Option<(u64, u64)>,
}

pub(super) fn check(scenario: &Scenario, history: &[Entry]) {
    let mut oracle = Oracle {
        scenario,
        history,
        before: Jobs::new(),
        after: Jobs::new(),
        state: State::default(),
        waiting: BTreeMap::new(),
        turns: BTreeMap::new(),
        last_tick: None,
    };
    for entry in history {
        match &entry.fact {
            Fact::HubStored(id, Some(job)) => drop(oracle.after.insert(*id, job)),
            Fact::HubStored(id, None) => drop(oracle.after.remove(id)),
            Fact::HubCommitted(state) => oracle.check_commit(entry, state),
            _ => {}
        }
    }
}

impl<'a> Oracle<'a> {
    fn policy(&self, job: &Stored) -> &'a HubJob {
        let jobs = &self.scenario.cluster.hub.as_ref().unwrap().config.jobs;
        jobs.iter().find(|it| it.name == job.name).unwrap()
    }

    fn has_done(&self, action: Action, by: &Entry) -> bool {
        let mut earlier = self.history[..by.seq].iter();
        earlier.any(|entry| entry.fact == Fact::Did(action))
    }

    fn check_commit(&mut self, entry: &'a Entry, state: &State) {
        require(
            state.format == 7,
            "16.7 a written store does not name the current format",
            entry,
        );
        let (before, after) = (&self.before, self.after.clone());
        self.waiting.retain(|id, _| before.get(id) == after.get(id));
        let has_started = |id: &u64| attempts(after.get(id)) > attempts(before.get(id));
        let started: Vec<_> = after.iter().filter(|(id, _)| has_started(id)).collect();
        for (id, job) in &started {
            let is_paused = [&self.state, state].map(|state| state.paused.contains(&job.name));
            require(
                is_paused != [true; 2],
                "16.7.8 a paused queue starts an attempt",
                entry,
            );
            self.check_start_time(entry, job);
            if attempts(Some(job)) == 1 {
                self.check_order(entry, **id, job, &started);
            }
        }
        self.turns
            .extend(started.iter().map(|(_, job)| (key_of(job), entry)));
        for (id, job) in &after {
            let is_plain = job.pause.is_none() && job.attempts.is_empty() && !job.is_aborted;
            if is_plain && job.stage == JobStage::Queued {
                self.waiting.entry(*id).or_insert(entry);
            }
            self.check_limits(entry, job);
            if self.before.get(id).is_none_or(|it| job.repeats(it)) {
                self.check_new(entry, *id, job);
            }
        }
        self.check_cursor(entry, state.cursor);
        (self.before, self.state) = (after, state.clone());
    }

    /// Compares a first attempt with the jobs that have waited throughout this commit, and certainly had room.
    fn check_order(&self, entry: &Entry, id: u64, job: &Stored, started: &[(&u64, &&Stored)]) {
        // If the attempt has also ended within this commit, an operator may have lowered the priority after its start.
        let earlier = self.before.get(&id).filter(|_| job.current().is_none());
        let priority = earlier.unwrap_or(&job).plan.priority.max(job.plan.priority);
        let rivals = self
            .waiting
            .iter()
            .map(|(id, since)| (*id, self.after[id], since));
        for (rival_id, rival, since) in rivals.filter(|(_, rival, _)| rival.name == job.name) {
            let key = key_of(rival);
            let has_started = started.iter().any(|(_, other)| key_of(other) == key);
            let running = self.before.values();
            let running = running.filter(|it| key_of(it) == key && it.current().is_some());
            let limit = self
                .policy(job)
                .concurrency_per_key
                .filter(|_| key.1.is_some());
            let has_room =
                limit.is_none_or(|limit| !has_started && running.count() < limit as usize);
            let may_be_paced = self.policy(job).rate_per_key.is_some() && key.1.is_some();
            if key != key_of(job) && (!has_room || may_be_paced) {
                continue;
            }
            require(
                rival.plan.priority <= priority,
                "16.7.4 a job overtakes one of a higher priority",
                entry,
            );
            if rival.plan.priority < priority {
                continue;
            }
            require(
                key != key_of(job) || id < rival_id,
                "16.7.4 a job overtakes an older one of its key",
                entry,
            );
            let has_had_its_turn = self.turns.get(&key_of(job)).is_some_and(|turn| {
                turn.same_process(entry)
                    && turn.seq > since.seq
                    && self
                        .turns
                        .get(&key)
                        .is_none_or(|other| other.seq < turn.seq)
            });
            require(
                has_started || !has_had_its_turn,
                "16.7.4 a key gets two turns while another waits",
                entry,
            );
        }
    }

    fn check_limits(&self, entry: &Entry, job: &Stored) {
        let policy = self.policy(job);
        let running = self
            .after
            .values()
            .filter(|it| it.name == job.name && it.current().is_some());
        let of_key = running.clone().filter(|it| key_of(it) == key_of(job));
        let per_key = policy
            .concurrency_per_key
            .filter(|_| key_of(job).1.is_some());
        for (count, limit) in [
            (running.count(), policy.concurrency),
            (of_key.count(), per_key),
        ] {
            require(
                limit.is_none_or(|limit| count <= limit as usize),
                "16.7.5 a concurrency limit is exceeded",
                entry,
            );
        }
    }

    /// Uses the simulation's own time, which a hub's clock can lead only by its steps.
    fn check_start_time(&self, entry: &Entry, job: &Stored) {
        let start = Action::Select {
            name: JOBS[0],
            action: BulkAction::Start,
        };
        let is_hastened = job.name == JOBS[0] && self.has_done(start, entry);
        let Some(call) = job.call.filter(|_| !is_hastened) else {
            return;
        };
        let submit = Fact::Did(Action::Call(call, Command::Submit));
        let submitted = self.history.iter().find(|it| it.fact == submit).unwrap().at;
        let steps = self
            .scenario
            .actions
            .iter()
            .map(|(.., action)| match action {
                Action::StepClock { seconds } => seconds.unsigned_abs() * 1000,
                _ => 0,
            });
        let options = self.scenario.calls[call].options;
        let start = options
            .start_at
            .or_else(|| options.delay.map(|delay| submitted + delay));
        require(
            start <= Some(entry.at + steps.sum::<u64>()),
            "16.7.6 a job starts early",
            entry,
        );
    }

    fn check_new(&mut self, entry: &Entry, id: u64, job: &Stored) {
        if let Some(call) = job.call {
            let options = self.scenario.calls[call].options;
            let mut actions = self.scenario.actions.iter();
            let is_changed = actions.any(|(.., it)| *it == Action::Prioritize(job.plan.priority));
            require(
                (is_changed || job.plan.priority == options.priority)
                    && key_of(job).1 == options.key,
                "16.7.2 a job has lost its options",
                entry,
            );
        }
        if job.name != TICK {
            return;
        }
        let mut earlier = self.after.range(..id).filter(|(_, it)| it.name == TICK);
        require(
            earlier.all(|(_, it)| it.stage.is_finished()),
            "16.7.9 a tick is not skipped while the previous job is unfinished",
            entry,
        );
        if job.key.ends_with("+extra") {
            return;
        }
        let time = humantime::parse_rfc3339(job.key.strip_prefix("s@").unwrap()).unwrap();
        let tick = time
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap()
            .as_millis() as u64;
        require(
            self.last_tick
                .replace((tick, id))
                .is_none_or(|(last, _)| last < tick),
            "16.6.13 a tick makes a second job",
            entry,
        );
        require(
            tick.is_multiple_of(INTERVAL) && (tick..tick + INTERVAL).contains(&job.since),
            "16.7.9 a job is not that of the latest tick",
            entry,
        );
    }

    fn check_cursor(&self, entry: &Entry, cursor: Option<Cursor>) {
        let Some((before, after)) = self.state.cursor.zip(cursor) else {
            return;
        };
        // A job can be created and deleted within one write.
        let is_deleted = after
            .last
            .is_some_and(|(_, id)| !self.after.contains_key(&id));
        require(
            after.last == self.last_tick || (is_deleted && after.last > self.last_tick),
            "16.7.9 a cursor is not committed with its job",
            entry,
        );
        let handled = after.skipped - before.skipped + u64::from(after.last != before.last);
        let passed = after.date / INTERVAL - before.date / INTERVAL;
        require(
            match self.scenario.faults {
                _ if self.has_done(Action::PauseSchedule(false), entry) => handled <= passed,
                _ if before.is_paused => after.is_paused && handled == 0,
                Faults::None => handled == passed && passed <= 1,
                _ => handled <= passed && (handled > 0) == (passed > 0),
            },
            "16.6.13 a tick is neither made nor counted",
            entry,
        );
    }
}
