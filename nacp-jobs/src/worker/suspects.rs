//! Finds the job that crashes the process, by running the suspects one at a time (specification, 15.4).

use super::job::Job;
use super::state::Input;
use crate::ids::{IdSet, JobId};

/// A job that was running at so many crashes, without a checkpoint between them, is quarantined.
pub(super) const MAX_STARTS: u32 = 5;

/// Only the oldest may run.
#[derive(Debug, Default)]
pub(super) struct Suspects(IdSet<JobId>);

impl Suspects {
    /// Adds a suspect. Returns whether it may run now.
    pub(super) fn insert(&mut self, id: JobId) -> bool {
        self.0.insert(id);
        self.0.len() == 1
    }

    /// If a job is a suspect, removes it and returns the one that runs next.
    pub(super) fn remove(&mut self, id: JobId) -> Option<JobId> {
        self.0.remove(&id).then(|| self.0.first())?
    }
}

pub(super) const fn is_crashing(job: &Job) -> bool {
    job.header.starts >= MAX_STARTS
}

/// Decides how restored jobs resume. If one has a single start left, all that were running are isolated.
pub(super) fn triage(restored: &[(JobId, &Job)]) -> Vec<(JobId, Input)> {
    let starts = |job: &Job| match job.wants_pause {
        true => 0,
        false => job.header.starts,
    };
    let isolates = restored
        .iter()
        .any(|(_, job)| starts(job) == MAX_STARTS - 1);
    let input = |starts: u32| match isolates && starts > 0 {
        true => Input::Isolate,
        false => Input::Enqueue,
    };
    let inputs = restored.iter().map(|(id, job)| (*id, input(starts(job))));
    inputs.collect()
}
