//! The work that waits for the records of archived jobs, and the records that it keeps in memory.

use std::collections::{BTreeMap, VecDeque};

use hashbrown::{HashMap, HashSet};
use nacp_jobs::Mailbox;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::wire::{Control, Locate};
use nacp_link::{Answer, Caller, Requested, RunningId, Undelivered};
use nacp_proto::{AppId, Headers, Payload, Signal, Text};

use crate::catalog::Unread;

/// Why a request has not been carried out.
#[derive(Debug)]
pub(crate) enum Unserved {
    Refused(Answer),
    /// It must have changed nothing, because it is deferred and then runs again.
    Unread(Unread),
}

impl From<Answer> for Unserved {
    fn from(refusal: Answer) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Unread> for Unserved {
    fn from(unread: Unread) -> Self {
        Self::Unread(unread)
    }
}

/// The tasks of one lane run in order, so that a request which needs no record does not overtake its app's earlier ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    App(AppId),
    Ticks,
    Compaction,
}

#[derive(Debug)]
pub(crate) enum Task {
    Job(Box<Requested>),
    Ability {
        app: AppId,
        name: Text,
        argument: Payload,
        headers: Option<Headers>,
        operator: Operator,
    },
    Locate(AppId, Locate, RunningId),
    Control(AppId, Box<Control>, Signal, Operator),
    Ticks,
    /// Empties a segment. Its jobs then join a new one.
    Unarchive(Vec<JobId>),
}

#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) task: Task,
    /// Its app's id may pass to another user while it waits.
    pub(crate) caller: Option<Box<Caller>>,
    pub(crate) pinned: Vec<JobId>,
    /// The number of the fetch that it waits for.
    pub(crate) fetch: u64,
}

/// What has happened to a job's request while it waited.
#[derive(Debug, Default)]
pub(crate) struct Missed {
    pub(crate) signals: Mailbox,
    pub(crate) is_abandoned: bool,
    pub(crate) cancellation: Option<Undelivered>,
}

#[derive(Debug, Default)]
pub(crate) struct Deferred {
    /// None is empty.
    lanes: BTreeMap<Lane, VecDeque<Waiting>>,
    pub(crate) missed: HashMap<RunningId, Missed>,
    /// The failures to mark as reported as soon as they are fetched, before any request sees them.
    pub(crate) reported: HashSet<JobId>,
    /// How many tasks and reads need each record.
    pins: HashMap<JobId, u32>,
    fetching: HashSet<JobId>,
    /// Fetches end in the order in which they began.
    begun: u64,
    ended: u64,
}

impl Deferred {
    pub(crate) fn is_busy(&self, lane: &Lane) -> bool {
        self.lanes.contains_key(lane)
    }

    pub(crate) fn has_requests_of(&self, app: &AppId) -> bool {
        !self.lanes.is_empty() && self.is_busy(&Lane::App(app.clone()))
    }

    pub(crate) fn lane(&mut self, lane: Lane) -> &mut VecDeque<Waiting> {
        self.lanes.entry(lane).or_default()
    }

    /// Takes a lane's first task if its fetch has ended.
    pub(crate) fn pop_ready(&mut self, lane: &Lane) -> Option<Waiting> {
        let tasks = self.lanes.get_mut(lane)?;
        let first = tasks.pop_front_if(|it| it.fetch <= self.ended);
        if tasks.is_empty() {
            self.lanes.remove(lane);
        }
        first
    }

    pub(crate) fn take_all(&mut self) -> BTreeMap<Lane, VecDeque<Waiting>> {
        std::mem::take(&mut self.lanes)
    }

    pub(crate) fn pinned(&self) -> usize {
        self.pins.len()
    }

    pub(crate) fn is_pinned(&self, id: JobId) -> bool {
        self.pins.contains_key(&id)
    }

    pub(crate) fn pin(&mut self, id: JobId) {
        *self.pins.entry(id).or_default() += 1;
    }

    /// Returns whether nothing needs the record any more.
    pub(crate) fn unpin(&mut self, id: JobId) -> bool {
        let pins = self.pins.entry(id);
        pins.and_replace_entry_with(|_, count| (count > 1).then(|| count - 1));
        !self.is_pinned(id)
    }

    /// Returns the number of a new fetch, and removes the jobs that an earlier one is reading.
    pub(crate) fn begin_fetch(&mut self, jobs: &mut Vec<JobId>) -> u64 {
        jobs.retain(|id| self.fetching.insert(*id));
        self.begun += 1;
        self.begun
    }

    pub(crate) fn end_fetch(&mut self, jobs: &[JobId]) {
        for id in jobs {
            self.fetching.remove(id);
        }
        self.ended += 1;
    }
}
