//! A hub's jobs in memory, and the indexes over them.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;
use nacp_proto::{AppId, MessageId, Text};

use super::config::HubJob;
use super::record::{Field, Record};
use crate::history::JobStage;
use crate::ids::{JobId, JobKey};
use crate::pool::Pool;
use crate::shares::Shares;
use crate::wire::Status;

#[derive(Debug)]
pub(super) struct Job {
    pub(super) record: Record,
    /// The stage that others see. It lags behind the record's while an outcome is being committed.
    stage: JobStage,
    deadline: Option<u64>,
    /// The bytes counted against a limit.
    bytes: u64,
    pub(super) place: u64,
    pub(super) is_accepted: bool,
    pub(super) is_abort_committed: bool,
}

impl Job {
    /// Wraps a committed record.
    pub(super) fn new(mut record: Record) -> Box<Self> {
        record.attempts.shrink_to_fit();
        Box::new(Self {
            stage: record.stage,
            deadline: None,
            bytes: 0,
            place: 0,
            is_accepted: true,
            is_abort_committed: record.is_aborted,
            record,
        })
    }

    pub(super) const fn stage(&self) -> JobStage {
        self.stage
    }

    pub(super) fn status(&self) -> Status {
        let waits = matches!(self.stage, JobStage::Queued | JobStage::Delayed);
        Status {
            is_accepted: true,
            is_stored: true,
            is_aborted: self.is_abort_committed,
            is_paused: self.stage == JobStage::Paused,
            place: waits.then(|| self.place.max(1)),
            ..Status::default()
        }
    }

    /// Orders outcomes by their expiry.
    fn age(&self, id: JobId) -> (u64, JobId) {
        (self.deadline.unwrap_or(0), id)
    }
}

/// The jobs of one name.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// `None` if the name is only found in the store.
    pub(super) policy: Option<HubJob>,
    pub(super) queued: Pool,
    others: BTreeMap<JobStage, BTreeSet<JobId>>,
}

impl Queue {
    pub(super) fn jobs(&self, stage: JobStage) -> &BTreeSet<JobId> {
        const NONE: &BTreeSet<JobId> = &BTreeSet::new();
        if stage == JobStage::Queued {
            self.queued.queue()
        } else {
            self.others.get(&stage).unwrap_or(NONE)
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Table {
    jobs: BTreeMap<JobId, Box<Job>>,
    /// By key, name and scope, so that a key can be found without the other two.
    by_key: BTreeMap<(Text, Text, Option<Text>), JobId>,
    by_id: HashMap<MessageId, JobId>,
    deadlines: BTreeSet<(u64, JobId)>,
    pub(super) queues: BTreeMap<Text, Queue>,
    /// The names whose queue or free slots have changed.
    pub(super) changed: BTreeSet<Text>,
    pub(super) outcomes: Shares<(u64, JobId)>,
    pub(super) unfinished: usize,
    pub(super) unfinished_bytes: u64,
    by_caller: HashMap<AppId, usize>,
}

fn index_key(JobKey { name, key, scope }: JobKey) -> (Text, Text, Option<Text>) {
    (key, name, scope)
}

impl Table {
    pub(super) fn new(policies: &[HubJob]) -> Self {
        let queue = |job: &HubJob| {
            (
                Text::new(&job.name),
                Queue {
                    policy: Some(job.clone()),
                    ..Queue::default()
                },
            )
        };
        Self {
            queues: policies.iter().map(queue).collect(),
            ..Self::default()
        }
    }

    pub(super) fn get(&self, id: JobId) -> Option<&Job> {
        Some(self.jobs.get(&id)?)
    }

    pub(super) fn get_mut(&mut self, id: JobId) -> Option<&mut Job> {
        Some(self.jobs.get_mut(&id)?)
    }

    pub(super) fn record_mut(&mut self, id: JobId) -> Option<&mut Record> {
        Some(&mut self.get_mut(id)?.record)
    }

    pub(super) fn find(&self, key: &JobKey) -> Option<(JobId, &Job)> {
        let id = *self.by_key.get(&index_key(key.clone()))?;
        Some((id, self.get(id)?))
    }

    pub(super) fn find_id(&self, id: &MessageId) -> Option<(JobId, &Job)> {
        let id = *self.by_id.get(id)?;
        Some((id, self.get(id)?))
    }

    /// Returns the jobs of any name and scope that have this key.
    pub(super) fn with_key(&self, key: &str) -> BTreeSet<JobId> {
        let from = self.by_key.range((Text::new(key), Text::default(), None)..);
        from.take_while(|((found, ..), _)| found.as_str() == key)
            .map(|(_, id)| *id)
            .collect()
    }

    pub(super) fn policy(&self, name: &str) -> Option<&HubJob> {
        self.queues.get(name)?.policy.as_ref()
    }

    pub(super) fn unfinished_of(&self, caller: &AppId) -> usize {
        self.by_caller.get(caller).copied().unwrap_or(0)
    }

    pub(super) fn next_deadline(&self) -> Option<u64> {
        Some(self.deadlines.first()?.0)
    }

    pub(super) fn pop_due(&mut self, now: u64) -> Option<JobId> {
        self.next_deadline().filter(|at| *at <= now)?;
        Some(self.deadlines.pop_first()?.1)
    }

    pub(super) fn unthrottle(&mut self, name: Text) {
        if let Some(queue) = self.queues.get_mut(&name) {
            queue.queued.is_throttled = false;
            self.changed.insert(name);
        }
    }

    pub(super) fn insert(&mut self, id: JobId, job: Box<Job>, deadline: Option<u64>) {
        self.by_key.insert(index_key(job.record.job_key()), id);
        self.by_id.insert(job.record.id.clone(), id);
        let stage = job.stage;
        self.jobs.insert(id, job);
        self.enter(id, stage, deadline);
    }

    pub(super) fn remove(&mut self, id: JobId) -> Option<Box<Job>> {
        self.leave(id);
        let job = self.jobs.remove(&id)?;
        self.by_key.remove(&index_key(job.record.job_key()));
        self.by_id.remove(&job.record.id);
        Some(job)
    }

    /// Moves a job to a stage, which ends at `deadline` at the latest.
    pub(super) fn set_stage(&mut self, id: JobId, stage: JobStage, deadline: Option<u64>) {
        self.leave(id);
        self.enter(id, stage, deadline);
    }

    fn enter(&mut self, id: JobId, stage: JobStage, deadline: Option<u64>) {
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        (job.stage, job.deadline, job.place) = (stage, deadline, 0);
        self.deadlines.extend(deadline.map(|at| (at, id)));
        let record = &job.record;
        let queue = self.queues.entry(record.name.clone()).or_default();
        if stage == JobStage::Queued {
            job.place = queue.queued.push(id);
            self.changed.insert(record.name.clone());
        } else {
            queue.others.entry(stage).or_default().insert(id);
        }
        if stage.is_finished() {
            job.bytes = record.sizes.into_iter().map(u64::from).sum();
            self.outcomes
                .insert(Some(&record.from), job.age(id), job.bytes);
        } else {
            job.bytes = record.size(Field::Argument);
            self.unfinished += 1;
            self.unfinished_bytes += job.bytes;
            *self.by_caller.entry(record.from.clone()).or_default() += 1;
        }
    }

    fn leave(&mut self, id: JobId) {
        let Some(job) = self.jobs.get(&id) else {
            return;
        };
        self.deadlines.remove(&job.age(id));
        let record = &job.record;
        let queue = self.queues.entry(record.name.clone()).or_default();
        if job.stage == JobStage::Queued {
            queue.queued.remove(id);
            self.changed.insert(record.name.clone());
        } else {
            queue.others.entry(job.stage).or_default().remove(&id);
        }
        if job.stage.is_finished() {
            self.outcomes
                .remove(Some(&record.from), job.age(id), job.bytes);
        } else {
            self.unfinished -= 1;
            self.unfinished_bytes -= job.bytes;
            self.by_caller
                .entry(record.from.clone())
                .and_replace_entry_with(|_, count| (count > 1).then(|| count - 1));
        }
    }
}
