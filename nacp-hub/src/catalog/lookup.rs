//! Finds a job by its key or its id. Only its record shows whether an archived job is the one, so a lookup may have to wait.

use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::io::Io;
use nacp_jobs::owner::access;
use nacp_proto::{AppId, MessageId};

use super::{Catalog, Job};

/// The archived jobs whose records must be read before a lookup can be answered. There is at least one.
#[derive(Debug)]
pub(crate) struct Unread(pub(crate) Vec<JobId>);

impl Unread {
    /// Fails unless there are no such jobs.
    pub(crate) fn check(jobs: Vec<JobId>) -> Result<(), Self> {
        match jobs.is_empty() {
            true => Ok(()),
            false => Err(Self(jobs)),
        }
    }
}

/// A job is found, is absent, or must be read.
pub(crate) type Lookup<'a> = Result<Option<(JobId, &'a Job)>, Unread>;

impl Catalog {
    pub(crate) fn find(&self, key: &JobKey) -> Lookup<'_> {
        let key_of = |id| Some(self.get(id)?.record.job_key());
        match self.by_key.find(key, key_of) {
            Some(id) => Ok(self.get(id).map(|job| (id, job))),
            None if self.archive.is_empty() => Ok(None),
            None => self.find_among(self.archive.with_job_key(key), |job| {
                job.record.job_key() == *key
            }),
        }
    }

    /// Returns the job that an app's key names, in its own scope or else in an earlier one.
    pub(crate) fn find_for(&self, io: &Io, app: &AppId, own: &JobKey) -> Lookup<'_> {
        let mut found = self.meanings(io, app, own).map(|key| self.find(&key));
        found.find_map(Result::transpose).transpose()
    }

    /// Returns the keys that an app's key may stand for. A new one usually has no job in any scope, and so none.
    fn meanings<'a>(
        &self,
        io: &Io,
        app: &AppId,
        own: &'a JobKey,
    ) -> impl Iterator<Item = JobKey> + use<'a> {
        let mut holders = self
            .by_key
            .candidates(&own.key)
            .chain(self.archive.with_key(&own.key));
        let earlier = holders.next().map(|_| access::earlier_keys(io, app, own));
        earlier
            .into_iter()
            .flat_map(|keys| std::iter::once(own.clone()).chain(keys))
    }

    pub(crate) fn find_id(&self, id: &MessageId) -> Lookup<'_> {
        let archived = self.archive.with_id(id);
        let jobs = self.find_unarchived(id).into_iter().chain(archived);
        self.find_among(jobs, |job| job.record.id == *id)
    }

    /// Searches the unfinished jobs and the recent outcomes, which needs no read.
    pub(crate) fn find_unarchived(&self, id: &MessageId) -> Option<JobId> {
        let has_id = |job| self.get(job).is_some_and(|job| job.record.id == *id);
        self.by_id.find(id, has_id)
    }

    pub(crate) fn may_have_id(&self, id: &MessageId) -> bool {
        self.find_unarchived(id).is_some()
            || (!self.archive.is_empty() && self.archive.may_have_id(id))
    }

    /// Fails unless [`find_for`](Self::find_for) can answer for all these keys, so that they share one read.
    pub(crate) fn require_keys(
        &self,
        io: &Io,
        app: &AppId,
        keys: impl Iterator<Item = JobKey>,
    ) -> Result<(), Unread> {
        if self.archive.is_empty() {
            return Ok(());
        }
        let keys = keys.flat_map(|own| Vec::from_iter(self.meanings(io, app, &own)));
        self.require(keys.flat_map(|key| self.archive.with_job_key(&key)))
    }

    /// Fails unless the records of those of these jobs that exist are in memory.
    pub(crate) fn require(&self, jobs: impl IntoIterator<Item = JobId>) -> Result<(), Unread> {
        let unread = jobs.into_iter().filter(|id| self.unfetched(*id).is_some());
        Unread::check(unread.collect())
    }

    pub(super) fn find_among(
        &self,
        jobs: impl IntoIterator<Item = JobId>,
        is_wanted: impl Fn(&Job) -> bool,
    ) -> Lookup<'_> {
        let mut unread = Vec::new();
        for id in jobs {
            match self.get(id) {
                Some(job) if is_wanted(job) => return Ok(Some((id, job))),
                Some(_) => {}
                None => unread.extend(self.stub(id).map(|_| id)),
            }
        }
        Unread::check(unread).map(|()| None)
    }
}
