//! Tells a broken worker from one that has had a bad job.

use nacp_jobs::ids::JobId;

/// The different jobs that must fail in a row before their worker seems broken.
const SEVERAL: usize = 3;

/// The first and the longest interval between the jobs of such a worker, in milliseconds.
const FIRST_INTERVAL: u64 = 1000;
const MAX_INTERVAL: u64 = 600_000;

/// What an attempt has shown about its worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    None,
    Success,
    Failure,
}

/// A worker's failures for one name since its last success.
#[derive(Debug, Default)]
pub(super) struct Streak {
    /// The numbers of its first [`SEVERAL`] jobs, which may have been deleted since.
    jobs: Vec<u64>,
    has_succeeded: bool,
    failed_at: u64,
    interval: u64,
    probe_at: u64,
}

impl Streak {
    /// Returns whether the worker's last attempt has succeeded. One that has just connected may have been failing before.
    pub(super) const fn is_proven(&self) -> bool {
        self.has_succeeded && self.jobs.is_empty()
    }

    pub(super) const fn has_succeeded(&self) -> bool {
        self.has_succeeded
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(super) const fn failed_at(&self) -> u64 {
        self.failed_at
    }

    pub(super) const fn is_long(&self) -> bool {
        self.jobs.len() == SEVERAL
    }

    pub(super) const fn is_probe_due(&self, now: u64) -> bool {
        self.probe_at <= now
    }

    /// Returns whether the streak has become long.
    pub(super) fn note(&mut self, job: JobId, evidence: Evidence, now: u64) -> bool {
        if evidence == Evidence::Failure {
            self.failed_at = now;
        }
        match evidence {
            Evidence::Success => {
                self.jobs.clear();
                self.has_succeeded = true;
            }
            Evidence::Failure if !self.is_long() && !self.jobs.contains(&job.0) => {
                self.jobs.push(job.0);
                (self.interval, self.probe_at) = (FIRST_INTERVAL, now + FIRST_INTERVAL);
                return self.is_long();
            }
            Evidence::Failure | Evidence::None => {}
        }
        false
    }

    /// The interval grows with each job given, so that one burst of bad jobs does not bench a healthy worker for long.
    pub(super) fn note_probe(&mut self, now: u64) {
        if self.is_long() {
            self.interval = (self.interval * 2).min(MAX_INTERVAL);
            self.probe_at = now + self.interval;
        }
    }
}
