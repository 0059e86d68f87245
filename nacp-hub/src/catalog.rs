//! A hub's jobs in memory, and the indexes over them.

mod archive;
mod archiving;
mod batches;
mod dates;
mod evicted;
mod ids;
mod lookup;
mod losses;
mod membership;
mod merge;
mod positions;
mod segment;
mod select;
mod stub;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use hashbrown::HashMap;
use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::io::Io;
use nacp_jobs::owner::index::KeyIndex;
use nacp_jobs::owner::positions::Throttle;
use nacp_jobs::owner::set::JobSet;
use nacp_jobs::owner::shares::Shares;
use nacp_jobs::wire::Status;
use nacp_jobs::{JobStage, service};
use nacp_proto::{AppId, Payload, Text};

use crate::awaited::HubTimer;
use crate::config::{HubConfig, HubJob};
use crate::job::record::{Field, Record};
use crate::job::state::State;
use archive::Archive;
pub(crate) use archive::{SEGMENT_NUMBERS, Tuning};
use batches::Batches;
pub(crate) use batches::{BatchEnding, BatchEvent, Departure, Group, Vacancy, groups_of};
use dates::Dates;
pub(crate) use evicted::Remnant;
use ids::IdIndex;
pub(crate) use lookup::{Lookup, Unread};
pub(crate) use losses::{Empty, Losses};
use positions::Positions;
pub(crate) use segment::{Member, PastAttempts, Segment};
pub(crate) use select::{MAX_PAGE, MAX_SCANNED, Order, history_window};
pub(crate) use stub::{Outline, Stub};

/// A million of these must fit in memory, so their fields are narrow.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) record: Record,
    /// Whether callers may rely on its acceptance and on its abort, because they are committed. The state runs ahead of the store.
    pub(crate) is_accepted: bool,
    pub(crate) is_abort_committed: bool,
    state: State,
    deadline: Option<u64>,
    /// The bytes counted against a limit.
    bytes: u64,
    place: u32,
}

impl Job {
    /// Wraps a committed record.
    pub(crate) fn new(record: Record) -> Box<Self> {
        Box::new(Self {
            is_accepted: true,
            is_abort_committed: record.is_aborted,
            state: State::restored(&record),
            deadline: None,
            bytes: 0,
            place: 0,
            record,
        })
    }

    /// Returns `None` if the stored record is damaged.
    pub(crate) fn decode(position: Option<NonZeroU64>, value: &Payload) -> Option<Box<Self>> {
        let mut record: Record = value.decode().ok()?;
        record.position = position;
        Some(Self::new(record))
    }

    pub(crate) const fn state(&self) -> State {
        self.state
    }

    pub(crate) const fn stage(&self) -> JobStage {
        self.state.stage()
    }

    pub(crate) fn place(&self) -> Option<u64> {
        (self.stage() == JobStage::Queued).then_some(self.place.into())
    }

    pub(crate) fn status(&self) -> Status {
        let waits = matches!(self.stage(), JobStage::Queued | JobStage::Delayed);
        Status {
            is_accepted: true,
            is_stored: true,
            is_aborted: self.is_abort_committed,
            is_paused: self.stage() == JobStage::Paused,
            place: waits.then(|| self.place.max(1).into()),
            ..Status::default()
        }
    }

    /// Orders the jobs that wait for a date.
    fn start(&self, id: JobId) -> Option<(u64, Rank)> {
        let waits = self.state == State::Scheduled && self.deadline.is_none();
        waits.then(|| (self.record.start_at().unwrap_or(0), self.rank(id)))
    }

    fn rank(&self, id: JobId) -> Rank {
        (Reverse(self.record.priority()), id)
    }

    /// Orders outcomes by their expiry.
    fn age(&self, id: JobId) -> (u64, JobId) {
        (self.deadline.unwrap_or(0), id)
    }
}

fn narrow(place: u64) -> u32 {
    place.try_into().unwrap_or(u32::MAX)
}

/// Orders jobs by priority and submission.
type Rank = (Reverse<i32>, JobId);

/// The jobs of one name.
#[derive(Debug, Default)]
struct Queue {
    /// `None` if the name is only found in the store.
    policy: Option<HubJob>,
    /// The positions of the queued jobs.
    queued: Positions<Rank>,
    throttle: Throttle,
    stages: batches::Stages,
}

impl Queue {
    fn jobs(&self, stage: JobStage) -> &JobSet {
        &self.stages[stage as usize]
    }
}

/// What the unfinished jobs use of the limits.
pub(crate) struct Usage {
    pub(crate) jobs: u64,
    pub(crate) of_caller: u64,
    pub(crate) bytes: u64,
    pub(crate) bytes_of_caller: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    /// Those that are not archived.
    jobs: HashMap<JobId, Box<Job>>,
    /// The finished ones among them, by their expiry.
    recent: BTreeSet<(u64, JobId)>,
    archive: Archive,
    /// The archived jobs whose records are in use.
    fetched: HashMap<JobId, Box<Job>>,
    dates: Dates,
    by_key: KeyIndex,
    by_id: IdIndex,
    /// The unfinished jobs that each app has started, and their bytes.
    by_caller: HashMap<AppId, (JobSet, u64)>,
    /// Of the unfinished jobs.
    deadlines: BTreeSet<(u64, JobId)>,
    /// By date, unlike the deadlines.
    starts: BTreeSet<(u64, Rank)>,
    queues: BTreeMap<Text, Queue>,
    batches: Batches,
    /// The names whose queue positions have changed.
    moved: BTreeSet<Text>,
    outcomes: Shares<(u64, JobId)>,
    unfinished: u64,
    unfinished_bytes: u64,
}

impl Catalog {
    /// Indexes the keys of the `stored` jobs, which must then be [inserted](Self::insert).
    pub(crate) fn new(policies: &[HubJob], stored: &[(JobId, Box<Job>)]) -> Self {
        let mut catalog = Self {
            jobs: HashMap::with_capacity(stored.len()),
            by_key: KeyIndex::of(stored.iter().map(|(id, job)| (job.record.job_key(), *id))),
            by_id: IdIndex::with_capacity(stored.len()),
            ..Self::default()
        };
        catalog.set_policies(policies);
        catalog
    }

    /// Replaces the configured names. Another name stays if it has jobs.
    pub(crate) fn set_policies(&mut self, policies: &[HubJob]) {
        self.queues.values_mut().for_each(|it| it.policy = None);
        for job in policies {
            let queue = self.queues.entry(Text::new(&job.name)).or_default();
            queue.policy = Some(job.clone());
        }
        self.queues.retain(|_, queue| {
            queue.policy.is_some() || !queue.stages.iter().all(JobSet::is_empty)
        });
        self.moved.retain(|name| self.queues.contains_key(name));
    }

    /// Returns a job that is unfinished, or that a [`Lookup`] has found. Any other may be archived.
    pub(crate) fn get(&self, id: JobId) -> Option<&Job> {
        Some(self.jobs.get(&id).or_else(|| self.fetched.get(&id))?)
    }

    pub(crate) fn get_mut(&mut self, id: JobId) -> Option<&mut Job> {
        self.unarchive(id);
        Some(self.jobs.get_mut(&id)?)
    }

    pub(crate) fn state(&self, id: JobId) -> Option<State> {
        match self.jobs.get(&id) {
            Some(job) => Some(job.state),
            None => Some(State::Finished(self.archive.get(id)?.class().verdict)),
        }
    }

    pub(crate) fn outline(&self, id: JobId) -> Option<(Outline<'_>, JobStage)> {
        outline(&self.jobs, &self.archive, id)
    }

    pub(crate) fn record_mut(&mut self, id: JobId) -> Option<&mut Record> {
        Some(&mut self.get_mut(id)?.record)
    }

    /// Returns the configured names, and those of the jobs that were in the store at the start.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Text> {
        self.queues.keys()
    }

    /// Returns the names that are only found in the store and have unfinished jobs, with the number of those.
    pub(crate) fn unconfigured(&self) -> impl Iterator<Item = (&Text, usize)> {
        let queues = self.queues.iter();
        let queues =
            queues.filter(|(name, it)| it.policy.is_none() && service::split(name).is_none());
        queues.filter_map(|(name, queue)| {
            let stages = JobStage::ALL.into_iter().filter(|it| !it.is_finished());
            let jobs = stages.map(|stage| queue.jobs(stage).len()).sum();
            (jobs > 0).then_some((name, jobs))
        })
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.queues.contains_key(name)
    }

    pub(crate) fn policy(&self, name: &str) -> Option<&HubJob> {
        self.queues.get(name)?.policy.as_ref()
    }

    pub(crate) fn usage(&self, caller: &AppId) -> Usage {
        let own = self.by_caller.get(caller);
        Usage {
            jobs: self.unfinished,
            of_caller: own.map_or(0, |(jobs, _)| jobs.len() as u64),
            bytes_of_caller: own.map_or(0, |(_, bytes)| *bytes),
            bytes: self.unfinished_bytes,
        }
    }

    /// Returns the outcome to evict next, and the limit that requires it.
    pub(crate) fn excess(&self, config: &HubConfig) -> Option<(JobId, &'static str)> {
        let excess = self
            .outcomes
            .excess(config.max_results, config.max_result_bytes);
        excess.map(|((_, id), limit)| (id, limit))
    }

    pub(crate) const fn unfinished_jobs(&self) -> u64 {
        self.unfinished
    }

    pub(crate) const fn outcome_bytes(&self) -> u64 {
        self.outcomes.bytes()
    }

    /// Returns the first deadline of an unfinished job.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        Some(self.deadlines.first()?.0)
    }

    /// Returns the outcome that expires first, and when.
    pub(crate) fn next_expiry(&self) -> Option<(u64, JobId)> {
        self.outcomes.oldest()
    }

    pub(crate) fn next_start(&self) -> Option<u64> {
        Some(self.starts.first()?.0)
    }

    pub(crate) const fn batches(&self) -> &Batches {
        &self.batches
    }

    pub(crate) const fn batches_mut(&mut self) -> &mut Batches {
        &mut self.batches
    }

    /// Returns an unfinished job whose deadline has come at `now`, or whose start time has at `date`.
    pub(crate) fn pop_due(&mut self, now: u64, date: u64) -> Option<JobId> {
        if self.next_start().is_some_and(|start| start <= date) {
            return self.starts.pop_first().map(|(_, (_, id))| id);
        }
        self.next_deadline().filter(|at| *at <= now)?;
        Some(self.deadlines.pop_first()?.1)
    }

    /// Refreshes the queue positions of one name, and returns the jobs concerned. `None` once all are up to date.
    pub(crate) fn refresh_positions(&mut self, io: &mut Io) -> Option<Vec<JobId>> {
        let name = self.moved.pop_first()?;
        let Queue {
            queued, throttle, ..
        } = self.queues.get_mut(&name)?;
        let places = throttle.pass(io, || queued.refresh(), || HubTimer::Positions(name).into());
        let jobs = places.into_iter().filter_map(|((_, id), place)| {
            self.jobs.get_mut(&id)?.place = narrow(place);
            Some(id)
        });
        Some(jobs.collect())
    }

    pub(crate) fn unthrottle(&mut self, name: Text) {
        if let Some(queue) = self.queues.get_mut(&name) {
            queue.throttle.end();
            self.moved.insert(name);
        }
    }

    /// Indexes the key of a new job, which must then be [inserted](Self::insert).
    pub(crate) fn index_key(&mut self, key: &JobKey, id: JobId) {
        self.by_key.insert(key, id);
    }

    /// Adds a job that is newer than all others.
    pub(crate) fn insert(&mut self, id: JobId, job: Box<Job>, deadline: Option<u64>) {
        self.by_id.insert(&job.record.id, id);
        self.dates.insert(id, job.record.since);
        let state = job.state;
        self.jobs.insert(id, job);
        self.shift(id, None, Some((state, deadline)));
    }

    pub(crate) fn remove(&mut self, id: JobId, departure: Departure) -> Option<Box<Job>> {
        self.leave(id, &[], departure);
        self.shift(id, Some(self.get(id)?.stage()), None);
        let job = self.jobs.remove(&id)?;
        self.dates.remove(id, job.record.since);
        self.by_key.remove(&job.record.job_key(), id);
        self.by_id.remove(&job.record.id, id);
        Some(job)
    }

    /// Moves a job to a state, which ends at `deadline` at the latest.
    pub(crate) fn set_state(&mut self, id: JobId, state: State, deadline: Option<u64>) {
        self.shift(id, self.get(id).map(Job::stage), Some((state, deadline)));
    }

    /// Changes a part of a record by which the job is indexed.
    pub(crate) fn reindex(&mut self, id: JobId, change: impl FnOnce(&mut Record)) {
        let Some((state, deadline)) = self.get(id).map(|job| (job.state, job.deadline)) else {
            return;
        };
        self.shift(id, Some(state.stage()), None);
        if let Some(record) = self.record_mut(id) {
            change(record);
        }
        self.shift(id, None, Some((state, deadline)));
    }

    /// Updates the indexes that depend on a job's state. `None` is outside the catalog.
    fn shift(&mut self, id: JobId, from: Option<JobStage>, to: Option<(State, Option<u64>)>) {
        self.unarchive(id);
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        job.start(id).map(|start| self.starts.remove(&start));
        if from.is_some_and(JobStage::is_finished) {
            self.outcomes
                .remove(job.record.scope.as_ref(), job.age(id), job.bytes);
            self.recent.remove(&job.age(id));
        } else {
            self.deadlines.remove(&job.age(id));
        }
        (job.state, job.deadline) = to.unwrap_or((job.state, None));
        self.starts.extend(to.and_then(|_| job.start(id)));
        let rank = job.rank(id);
        let (record, to) = (&job.record, to.map(|(state, _)| state.stage()));
        if from != to {
            let queue = self.queues.entry(record.name.clone()).or_default();
            self.batches.shift(id, Outline::of(id, record), from, to);
            from.map(|stage| queue.stages[stage as usize].remove(id));
            if let Some(stage) = to {
                queue.stages[stage as usize].insert(id);
            }
            job.place = 0;
            if from == Some(JobStage::Queued) {
                queue.queued.remove(rank);
            } else if to == Some(JobStage::Queued) {
                job.place = narrow(queue.queued.push(rank));
            }
            if [from, to].contains(&Some(JobStage::Queued)) {
                self.moved.insert(record.name.clone());
            }
        }
        match [from, to].map(|stage| stage.is_some_and(|stage| !stage.is_finished())) {
            [false, true] => {
                job.bytes = record.size(Field::Argument);
                self.unfinished += 1;
                self.unfinished_bytes += job.bytes;
                let (jobs, bytes) = self.by_caller.entry(record.payer()).or_default();
                jobs.insert(id);
                *bytes += job.bytes;
            }
            [true, false] => {
                self.unfinished -= 1;
                self.unfinished_bytes -= job.bytes;
                let jobs = self.by_caller.entry(record.payer());
                jobs.and_replace_entry_with(|_, (mut jobs, bytes)| {
                    jobs.remove(id);
                    (!jobs.is_empty()).then(|| (jobs, bytes - job.bytes))
                });
            }
            _ => {}
        }
        if to.is_some_and(JobStage::is_finished) {
            job.bytes = record.bytes();
            self.outcomes
                .insert(record.scope.as_ref(), job.age(id), job.bytes);
            self.recent.insert(job.age(id));
        } else {
            self.deadlines.extend(job.deadline.map(|at| (at, id)));
        }
    }
}

fn outline<'a>(
    jobs: &'a HashMap<JobId, Box<Job>>,
    archive: &'a Archive,
    id: JobId,
) -> Option<(Outline<'a>, JobStage)> {
    match jobs.get(&id) {
        Some(job) => Some((Outline::of(id, &job.record), job.stage())),
        None => archive
            .get(id)
            .map(|it| (it.outline(), it.class().verdict.stage())),
    }
}
