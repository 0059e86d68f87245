//! Checks a history against the invariants of a hub (specification, 16.6).

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::{AttemptEnd, JobStage};

use super::Stored;
use crate::history::{Entry, Fact, Reply};
use crate::oracle::require;
use crate::scenario::{Faults, Quirk, Scenario};

/// A job number and an attempt number.
type AttemptId = (u64, u32);

#[derive(Default)]
struct Oracle<'a> {
    jobs: BTreeMap<u64, &'a Stored>,
    /// The call that created each job.
    creators: BTreeMap<u64, usize>,
    /// The job when each attempt was committed.
    assigned: BTreeMap<AttemptId, &'a Stored>,
    /// The jobs whose first attempts have been reserved, with each worker.
    reserved: BTreeSet<(u64, &'a str)>,
    runs: BTreeMap<usize, AttemptId>,
    inherited: BTreeSet<AttemptId>,
    plain_runs: BTreeSet<usize>,
    checkpoints: BTreeSet<(u64, usize)>,
    results: BTreeSet<usize>,
    inputs: BTreeSet<u64>,
    /// Jobs that have been paused, and jobs that have finished.
    paused: BTreeSet<u64>,
    ended: BTreeSet<u64>,
}

pub(crate) fn check(scenario: &Scenario, history: &[Entry]) {
    let mut oracle = Oracle::default();
    for entry in history {
        oracle.observe(scenario, history, entry);
    }
}

impl<'a> Oracle<'a> {
    /// Returns the jobs that have been committed for a call or for its key.
    fn jobs_of(&self, scenario: &Scenario, call: usize) -> Vec<u64> {
        let key = |call: usize| scenario.works[scenario.calls[call].work].key;
        self.creators
            .iter()
            .filter(|(_, creator)| {
                **creator == call || (key(call).is_some() && key(call) == key(**creator))
            })
            .map(|(job, _)| *job)
            .collect()
    }

    fn observe(&mut self, scenario: &Scenario, history: &[Entry], entry: &'a Entry) {
        match &entry.fact {
            Fact::HubStored(id, Some(job)) => {
                self.check_commit(scenario, entry, *id, job);
                self.jobs.insert(*id, job);
            }
            Fact::HubStored(id, None) => require(
                self.jobs
                    .remove(id)
                    .is_none_or(|job| job.stage.is_finished()),
                "16.6.1 an unfinished job is deleted",
                entry,
            ),
            Fact::Written { .. } => self.check_slots(scenario, entry),
            Fact::Accepted { call } => require(
                !self.jobs_of(scenario, *call).is_empty(),
                "16.6.1 a job is accepted before its commit",
                entry,
            ),
            &Fact::Attempt {
                run,
                job,
                number,
                is_plain,
            } => {
                let assigned = self.assigned.get(&(job, number));
                let is_reserved = number == 1 && self.reserved.contains(&(job, entry.host));
                require(
                    is_reserved
                        || assigned.is_some_and(|job| {
                            job.current().unwrap().worker.as_str() == entry.host
                        }),
                    "16.6.3 an attempt starts before its commit",
                    entry,
                );
                require(
                    !self.runs.values().any(|earlier| *earlier == (job, number)),
                    "16.6.3 an attempt starts twice",
                    entry,
                );
                let expected = assigned
                    .and_then(|job| job.checkpoint)
                    .filter(|_| !is_plain)
                    .map_or(0, |(step, _)| step);
                require(
                    matches!(history[run].fact, Fact::Started { step, .. } if step == expected),
                    "16.6.3 an attempt misses the last checkpoint",
                    entry,
                );
                self.runs.insert(run, (job, number));
                self.plain_runs.extend(is_plain.then_some(run));
            }
            &Fact::Checkpointed { run, step } if !self.plain_runs.contains(&run) => {
                // A later write can replace it within one batch only by ending the job.
                require(
                    self.checkpoints.contains(&(step, run))
                        || self.ended.contains(&self.runs[&run].0),
                    "16.6.2 a checkpoint completes before its commit",
                    entry,
                );
            }
            Fact::Input { number, .. } if scenario.faults == Faults::None => require(
                self.inputs.insert(*number),
                "16.1.5 input is delivered twice",
                entry,
            ),
            Fact::Part { step, number, .. } => require(
                *number == Some(*step),
                "15.7.7 a part has the wrong number",
                entry,
            ),
            Fact::Finished { call, reply, .. } => self.check_reply(scenario, entry, *call, reply),
            _ => {}
        }
    }

    fn check_reply(&self, scenario: &Scenario, entry: &Entry, call: usize, reply: &Reply) {
        let jobs = self.jobs_of(scenario, call);
        match reply {
            Reply::Ok(run) => require(
                self.results.contains(run) && jobs.contains(&self.runs[run].0),
                "16.6.2 a result is reported before its commit",
                entry,
            ),
            Reply::Failed(run) => require(
                self.ended.contains(&self.runs[run].0),
                "16.6.2 a failure is reported before its commit",
                entry,
            ),
            Reply::Error(kind) if kind == "expired" => require(
                jobs.iter().any(|job| self.ended.contains(job)),
                "16.6.1 an accepted job is lost",
                entry,
            ),
            _ => require(
                !reply.is("processor-failed") || scenario.faults == Faults::Severe,
                "a call fails without a cause",
                entry,
            ),
        }
    }

    fn check_commit(&mut self, scenario: &Scenario, entry: &Entry, id: u64, job: &'a Stored) {
        let before = self.jobs.get(&id).copied();
        self.creators.extend(job.call.map(|call| (id, call)));
        let current = before
            .and_then(Stored::open_number)
            .map(|number| (id, number));
        self.reserved.extend(job.candidates().map(|app| (id, app)));
        self.inherited
            .extend(job.is_unconfirmed().then_some((id, 1)));
        let checkpoint = job
            .checkpoint
            .filter(|_| before.is_none_or(|before| before.checkpoint != job.checkpoint));
        let result = job
            .result
            .filter(|_| before.is_none_or(|before| before.result != job.result));
        for run in checkpoint.map(|(_, run)| run).into_iter().chain(result) {
            require(
                Some(self.runs[&run]) == current,
                "16.6.4 a superseded attempt writes",
                entry,
            );
        }
        self.checkpoints.extend(checkpoint);
        self.results.extend(result);
        // An abort that arrives during the commit of a success leaves a mark, which the next write of the record stores.
        // No caller sees it, because a finished job has no status.
        let is_same = |before: &Stored| {
            let is_aborted = before.is_aborted || job.is_aborted;
            let mut expected = Stored {
                is_aborted,
                ..before.clone()
            };
            expected.plan.batches.clone_from(&job.plan.batches);
            *job == expected
        };
        require(
            before.is_none_or(|before| before.stage != JobStage::Succeeded || is_same(before)),
            "16.6.2 a result changes",
            entry,
        );
        let lines: Vec<_> = job.log.lines().collect();
        require(
            lines.iter().collect::<BTreeSet<_>>().len() == lines.len(),
            "16.3.5 log text is repeated",
            entry,
        );
        let work = self
            .creators
            .get(&id)
            .map(|call| scenario.works[scenario.calls[*call].work]);
        let is_silent = work.is_some_and(|work| work.quirk == Some(Quirk::Silent));
        if let Some(run) = result.filter(|run| !self.plain_runs.contains(run) && !is_silent) {
            require(
                lines.last().is_some_and(|line| {
                    line.starts_with(&format!("{run} 0 ")) || line.ends_with("Respond")
                }),
                "16.3.8 a log is incomplete",
                entry,
            );
        }
        if let Some(attempt) = job.current()
            && !self.assigned.contains_key(&(id, attempt.number))
        {
            self.assigned.insert((id, attempt.number), job);
            require(
                before.is_none_or(|before| !before.is_aborted || job.repeats(before)),
                "15.7.5 an aborted job gets an attempt",
                entry,
            );
            let mut older = self.jobs.range(..id).filter(|(id, other)| {
                other.name == job.name && !self.paused.contains(id) && !self.ended.contains(id)
            });
            require(
                scenario.cluster.has_plans()
                    || !older.any(|(_, other)| {
                        other.stage == JobStage::Queued && other.attempts.is_empty()
                    }),
                "16.6.5 a job overtakes an older one",
                entry,
            );
        }
        let has_lost_a_run = job.attempts.iter().any(|attempt| {
            attempt.end == Some(AttemptEnd::Lost)
                && self.runs.values().any(|run| *run == (id, attempt.number))
        });
        require(
            !has_lost_a_run || matches!(scenario.faults, Faults::Severe | Faults::Poison),
            "16.6.6 an attempt is lost within its lease",
            entry,
        );
        self.paused.extend(job.pause.is_some().then_some(id));
        self.ended.extend(job.stage.is_finished().then_some(id));
    }

    fn check_slots(&self, scenario: &Scenario, entry: &Entry) {
        let mut loads = BTreeMap::<_, usize>::new();
        for (id, job) in &self.jobs {
            if let Some(attempt) = job.current()
                && !self.inherited.contains(&(*id, attempt.number))
            {
                *loads.entry((&job.name, &attempt.worker)).or_default() += 1;
            }
        }
        require(
            scenario
                .cluster
                .slots
                .is_none_or(|slots| loads.values().all(|load| *load <= slots)),
            "16.6.5 an attempt has no free slot",
            entry,
        );
    }
}
