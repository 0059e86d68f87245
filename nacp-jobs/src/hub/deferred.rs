//! The work that waits for the records of archived jobs, and the records that it keeps in memory.

use std::collections::{BTreeMap, VecDeque};

use hashbrown::{HashMap, HashSet};
use nacp_link::{Answer, Caller, Requested, RunningId, Undelivered};
use nacp_proto::{AppId, Headers, Payload, Signal, Text};

use super::catalog::Unread;
use crate::effect::mailbox::Mailbox;
use crate::ids::JobId;
use crate::owner::controls::Operator;
use crate::wire::{Control, Locate};

/// Why a request has not been carried out.
#[derive(Debug)]
pub(super) enum Unserved {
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
pub(super) enum Lane {
    App(AppId),
    Ticks,
    Compaction,
}

#[derive(Debug)]
pub(super) enum Task {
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
pub(super) struct Waiting {
    pub(super) task: Task,
    /// Its app's id may pass to another user while it waits.
    pub(super) caller: Option<Box<Caller>>,
    pub(super) pinned: Vec<JobId>,
    /// The number of the fetch that it waits for.
    pub(super) fetch: u64,
}

/// What has happened to a job's request while it waited.
#[derive(Debug, Default)]
pub(super) struct Missed {
    pub(super) signals: Mailbox,
    pub(super) is_abandoned: bool,
    pub(super) cancellation: Option<Undelivered>,
}

#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// None is empty.
    lanes: BTreeMap<Lane, VecDeque<Waiting>>,
    pub(super) missed: HashMap<RunningId, Missed>,
    /// The failures to mark as reported as soon as they are fetched, before any request sees them.
    pub(super) reported: HashSet<JobId>,
    /// How many tasks and reads need each record.
    pins: HashMap<JobId, u32>,
    fetching: HashSet<JobId>,
    /// Fetches end in the order in which they began.
    begun: u64,
    ended: u64,
}

impl Deferred {
    pub(super) fn is_busy(&self, lane: &Lane) -> bool {
        self.lanes.contains_key(lane)
    }

    pub(super) fn has_requests_of(&self, app: &AppId) -> bool {
        !self.lanes.is_empty() && self.is_busy(&Lane::App(app.clone()))
    }

    pub(super) fn lane(&mut self, lane: Lane) -> &mut VecDeque<Waiting> {
        self.lanes.entry(lane).or_default()
    }

    /// Takes a lane's first task if its fetch has ended.
    pub(super) fn pop_ready(&mut self, lane: &Lane) -> Option<Waiting> {
        let tasks = self.lanes.get_mut(lane)?;
        let first = tasks.pop_front_if(|it| it.fetch <= self.ended);
        if tasks.is_empty() {
            self.lanes.remove(lane);
        }
        first
    }

    pub(super) fn take_all(&mut self) -> BTreeMap<Lane, VecDeque<Waiting>> {
        std::mem::take(&mut self.lanes)
    }

    pub(super) fn pinned(&self) -> usize {
        self.pins.len()
    }

    pub(super) fn is_pinned(&self, id: JobId) -> bool {
        self.pins.contains_key(&id)
    }

    pub(super) fn pin(&mut self, id: JobId) {
        *self.pins.entry(id).or_default() += 1;
    }

    /// Returns whether nothing needs the record any more.
    pub(super) fn unpin(&mut self, id: JobId) -> bool {
        let pins = self.pins.entry(id);
        pins.and_replace_entry_with(|_, count| (count > 1).then(|| count - 1));
        !self.is_pinned(id)
    }

    /// Returns the number of a new fetch, and removes the jobs that an earlier one is reading.
    pub(super) fn begin_fetch(&mut self, jobs: &mut Vec<JobId>) -> u64 {
        jobs.retain(|id| self.fetching.insert(*id));
        self.begun += 1;
        self.begun
    }

    pub(super) fn end_fetch(&mut self, jobs: &[JobId]) {
        for id in jobs {
            self.fetching.remove(id);
        }
        self.ended += 1;
    }
}
