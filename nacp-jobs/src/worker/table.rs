//! The unfinished jobs, by id, by key and by caller.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use nacp_link::{Answer, JobAction, Requested, Undelivered, User};
use nacp_proto::{AppId, MessageId, Payload};

use super::job::Job;
use super::state::State;
use crate::config::Config;
use crate::ids::{JobId, JobKey, ReaderId};
use crate::io::Io;
use crate::owner::clock::WallClock;
use crate::owner::index::KeyIndex;
use crate::owner::readers::Readers;
use crate::owner::record::{FORMAT, Header, Unfinished};
use crate::owner::tally::Tally;
use crate::owner::{admission, scope};
use crate::wire::status::{JobInfo, JobState, is_listable};

#[derive(Debug)]
pub(super) struct JobTable {
    jobs: BTreeMap<JobId, Box<Job>>,
    by_key: KeyIndex,
    /// The number of unfinished keyed jobs that each caller has started.
    by_caller: Tally,
    /// The latest submission time issued or restored.
    last_since: u64,
    max_jobs: usize,
    max_jobs_per_caller: usize,
}

impl JobTable {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            jobs: BTreeMap::new(),
            by_key: KeyIndex::default(),
            by_caller: Tally::default(),
            last_since: 0,
            max_jobs: config.max_jobs,
            max_jobs_per_caller: config.max_jobs_per_caller,
        }
    }

    /// Refuses a keyed job that would exceed a limit.
    pub(super) fn check_limits(&self, caller: &AppId) -> Result<(), Answer> {
        let of_caller = self.by_caller.of(caller);
        let limits = [
            ("max_jobs_per_caller", of_caller, self.max_jobs_per_caller),
            ("max_jobs", self.by_key.len(), self.max_jobs),
        ];
        admission::check_limits(
            "too many unfinished jobs: the worker's",
            limits.map(|(option, count, limit)| (option, count as u64 + 1, limit as u64)),
        )
    }

    /// Returns the record of a new job, which is later than all others even if the clock has gone back.
    pub(super) fn record(
        &self,
        io: &Io,
        clock: &WallClock,
        request: &Requested,
        argument: Payload,
    ) -> Unfinished {
        let user = io.node.users().user_of(&request.from);
        let shares = |user: &&User| {
            io.node
                .users()
                .owner_of(user)
                .is_some_and(|it| it != *user.subject())
        };
        let header = Header {
            format: FORMAT,
            from: request.from.clone(),
            id: request.id.clone(),
            since: clock.micros(io.now).max(self.last_since.saturating_add(1)),
            starts: 0,
            headers: request
                .options
                .as_ref()
                .map(|options| options.headers.clone())
                .unwrap_or_default(),
            parts: 0,
            submission: None,
            user: user.filter(shares).map(|it| Box::new(it.subject().clone())),
        };
        Unfinished {
            header,
            argument,
            checkpoint: None,
            progress: None,
            is_paused: false,
        }
    }

    pub(super) fn insert(&mut self, io: &mut Io, job: Job) -> JobId {
        let id = JobId(io.next_id());
        self.last_since = self.last_since.max(job.header.since);
        if let Some(key) = job.job_key() {
            self.by_key.insert(&key, id);
            self.by_caller.add(job.caller());
        }
        self.jobs.insert(id, Box::new(job));
        id
    }

    pub(super) fn remove(&mut self, id: JobId) -> Option<Box<Job>> {
        let job = self.jobs.remove(&id)?;
        if let Some(key) = job.job_key() {
            self.by_key.remove(&key, id);
            self.by_caller.remove(job.caller());
        }
        Some(job)
    }

    /// Removes every job, and fails the early responses that wait for a commit.
    pub(super) fn abandon(&mut self, io: &mut Io) {
        (self.by_key, self.by_caller) = Default::default();
        for (_, mut job) in std::mem::take(&mut self.jobs) {
            if let Some(token) = job.detail().on_response {
                io.settle(token, Err(Undelivered::Terminated));
            }
        }
    }

    #[inline]
    pub(super) fn get(&self, id: JobId) -> Option<&Job> {
        Some(self.jobs.get(&id)?)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: JobId) -> Option<&mut Job> {
        Some(self.jobs.get_mut(&id)?)
    }

    pub(super) fn find(&self, key: &JobKey) -> Option<JobId> {
        self.by_key.find(key, |id| self.jobs.get(&id)?.job_key())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// Returns the jobs, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (JobId, &Job)> {
        self.jobs.iter().map(|(id, job)| (*id, &**job))
    }

    /// Returns the matching jobs, oldest first.
    pub(super) fn select(&self, matches: &dyn Fn(&Job) -> bool) -> Vec<JobId> {
        let matching = self.iter().filter(|(_, job)| matches(job));
        matching.map(|(id, _)| id).collect()
    }

    // ---- what an app may see (specification, 15.6)

    pub(super) fn list(
        &self,
        io: &Io,
        app: &AppId,
        readers: &Readers,
        clock: &WallClock,
    ) -> Vec<JobInfo> {
        let (mut list, mut queued) = (Vec::new(), HashMap::new());
        for (id, job) in &self.jobs {
            let mut state = job.status(false).state();
            if job.state == State::Queued {
                let place = queued.entry(job.handler).or_insert(0);
                *place += 1;
                state = JobState::Waits { place: *place };
            }
            let has_ended = job.state == State::Committing && job.is_abort_committed;
            if !has_ended && job.allows_operator(io, app, JobAction::Watch, *id, readers) {
                list.push(JobInfo {
                    id: job.header.id.clone(),
                    name: job.name.to_string(),
                    key: job.key.clone().map(String::from),
                    from: job.header.from.clone(),
                    is_of_another_user: !scope::is_reached(io, app, job.scope.as_ref()),
                    user: job.user().map(|user| user.as_str().to_owned()),
                    age_ms: clock.micros(io.now).saturating_sub(job.header.since) / 1000,
                    state,
                    progress: job.progress().filter(|update| is_listable(update)).cloned(),
                    quarantined: job.quarantine_reason().map(str::to_owned),
                    wait_reason: None,
                    _more: (),
                });
            }
        }
        list
    }

    pub(super) fn find_by_request(
        &self,
        io: &Io,
        app: &AppId,
        request: &MessageId,
        readers: &Readers,
    ) -> Option<JobId> {
        // A caller that has joined knows the job by the id of its own request.
        let found = self.jobs.iter().find(|(id, job)| {
            let is_meant = job.header.id == *request
                || readers
                    .of(**id)
                    .any(|(_, reader)| reader.request == *request);
            is_meant && job.allows_operator(io, app, JobAction::Watch, **id, readers)
        });
        found.map(|(id, _)| *id)
    }

    /// Returns the readers that the permissions no longer allow.
    pub(super) fn revoked_readers(&self, io: &Io, readers: &Readers) -> Vec<(JobId, ReaderId)> {
        let mut revoked = Vec::new();
        for (id, job) in &self.jobs {
            let readers = readers.of(*id);
            let denied = readers.filter(|(_, reader)| !job.may_wait(io, &reader.from));
            revoked.extend(denied.map(|(reader, _)| (*id, reader)));
        }
        revoked
    }
}
