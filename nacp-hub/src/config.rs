//! The options of a hub.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::time::Duration;

use nacp_jobs::io::backoff;
use nacp_jobs::owner::argument;
use nacp_jobs::wire::KEEP_RESULTS;
use thiserror::Error;

use crate::rate::Rate;
use crate::recurrence::{HubSchedule, ScheduleError};

/// The ticks in one lease.
pub(crate) const TICKS: u32 = 8;
const MIN_TICK: Duration = Duration::from_millis(10);

/// The jobs, limits and delays of a hub.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HubConfig {
    /// The job names that the hub accepts. Stored jobs of other names still run, without retries or a timeout.
    pub jobs: Vec<HubJob>,
    /// How long a worker may be unreachable before another resumes its jobs. Default 30 s; less than 80 ms counts as 80 ms.
    pub lease: Duration,
    /// How many workers a job may lose without a new checkpoint before it fails, since it may be the cause. Only a loss for which
    /// no other job is a suspect counts. Default 5.
    pub max_losses: u32,
    /// How long outcomes are retained. Default 7 days.
    pub keep_results: Duration,
    /// The most retained outcomes. Default 1,048,576.
    pub max_results: usize,
    /// The most bytes stored for finished jobs: results, logs, and what a retry needs. Default 4 GiB.
    pub max_result_bytes: u64,
    /// The most unfinished jobs. Default 1,048,576.
    pub max_jobs: usize,
    /// The most unfinished jobs started by one caller. Default 1,048,576.
    pub max_jobs_per_caller: usize,
    /// The most bytes in the arguments of all unfinished jobs. Default 4 GiB.
    pub max_job_bytes: u64,
    /// The most bytes in one argument, checkpoint or result. Default 16 MiB.
    pub max_value_bytes: usize,
    /// How long a job waits for a reachable worker to stop an attempt that has timed out or been given up. Default 30 s.
    pub stop_timeout: Duration,
    /// The hub's previous name. A database records the name of its hub and refuses any other, unless it is that hub renamed.
    pub renamed_from: Option<String>,
    /// The recurring jobs. A stored schedule that is not listed is forgotten.
    pub schedules: Vec<HubSchedule>,
}

/// Why a running hub cannot take a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HubConfigError {
    /// This app is not a hub, or has stopped.
    #[error("this app is not a running hub")]
    NotRunning,
    /// This option differs, and cannot change.
    #[error("`{0}` changes only with a restart")]
    NeedsRestart(&'static str),
    /// This job name is listed twice, or is that of one of the app's handlers.
    #[error("the job name `{0}` is used twice")]
    DuplicateName(String),
    /// A schedule is invalid.
    #[error(transparent)]
    Schedule(#[from] ScheduleError),
}

impl Default for HubConfig {
    fn default() -> Self {
        Self {
            jobs: Vec::new(),
            lease: Duration::from_secs(30),
            max_losses: 5,
            keep_results: KEEP_RESULTS,
            max_results: 1 << 20,
            max_result_bytes: 4 << 30,
            max_jobs: 1 << 20,
            max_jobs_per_caller: 1 << 20,
            max_job_bytes: 4 << 30,
            max_value_bytes: 16 << 20,
            stop_timeout: Duration::from_secs(30),
            renamed_from: None,
            schedules: Vec::new(),
        }
    }
}

impl HubConfig {
    /// Returns the default options for these job names.
    pub fn new<N: Into<String>>(names: impl IntoIterator<Item = N>) -> Self {
        Self {
            jobs: names.into_iter().map(HubJob::new).collect(),
            ..Self::default()
        }
    }

    /// Checks that a hub with these options could run the schedules, such as its [own](Self::schedules).
    ///
    /// # Errors
    ///
    /// Names the first schedule with a bad or repeated id, an unknown job, invalid options or an argument beyond the limits.
    pub fn check_schedules(&self, schedules: &[HubSchedule]) -> Result<(), ScheduleError> {
        let mut ids = BTreeSet::new();
        schedules.iter().try_for_each(|schedule| {
            let checked = if !(1..=128).contains(&schedule.id.len()) {
                Err("an id has 1 to 128 bytes".to_owned())
            } else if !ids.insert(&schedule.id) {
                Err("two schedules have this id".to_owned())
            } else if self.jobs.iter().all(|job| job.name != schedule.job) {
                Err(format!("the hub has no job named `{}`", schedule.job))
            } else if schedule.options.dependency().is_some() {
                Err("a schedule's job cannot wait for a batch".to_owned())
            } else {
                (schedule.options.check(0).map_err(str::to_owned))
                    .and_then(|()| self.check_size("argument", schedule.argument.len()))
                    .and_then(|()| {
                        argument::check_depth(&schedule.argument).map_err(|it| it.to_string())
                    })
            };
            checked.map_err(|why| ScheduleError::Refused {
                id: schedule.id.clone(),
                why,
            })
        })
    }

    /// Checks the options that are to replace these.
    pub(crate) fn check_change(&self, new: &Self) -> Result<(), HubConfigError> {
        let fixed = [
            ("lease", self.lease == new.lease),
            ("keep_results", self.keep_results == new.keep_results),
        ];
        if let Some((option, _)) = fixed.into_iter().find(|(_, is_same)| !is_same) {
            return Err(HubConfigError::NeedsRestart(option));
        }
        let mut names = BTreeSet::new();
        if let Some(job) = new.jobs.iter().find(|job| !names.insert(&job.name)) {
            return Err(HubConfigError::DuplicateName(job.name.clone()));
        }
        Ok(new.check_schedules(&new.schedules)?)
    }

    pub(crate) fn tick(&self) -> Duration {
        (self.lease / TICKS).max(MIN_TICK)
    }

    /// Returns how often a waiting caller checks that the hub is not frozen, in milliseconds.
    pub(crate) fn probe_interval(&self) -> Option<NonZeroU16> {
        NonZeroU16::new((self.lease / 6).as_millis().clamp(1000, 60_000) as u16)
    }

    /// Returns the error message if a value is too large.
    pub(crate) fn check_size(&self, what: &str, len: usize) -> Result<(), String> {
        let limit = self.max_value_bytes;
        if len > limit {
            return Err(format!(
                "the {what} has {len} bytes, and the hub's `max_value_bytes` is {limit}"
            ));
        }
        Ok(())
    }
}

/// A job name of a hub, with its retry policy and its limits.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HubJob {
    /// The name that callers request and workers declare.
    pub name: String,
    /// The description in the hub's declaration. Defaults to the name.
    pub description: String,
    /// How often a failed or timed-out attempt is retried, from the last checkpoint. Default 0. Losing a worker needs no retry.
    pub retries: u32,
    /// The delay before the first retry. It doubles with each further one, up to an hour, and jitter adds up to a quarter.
    /// Default 1 s.
    pub retry_delay: Duration,
    /// How long one attempt may run. A pause stops the clock, and a resume restarts it from zero. Outages of the hub, its
    /// store or the worker do not count. Unlimited by default.
    pub attempt_timeout: Option<Duration>,
    /// The most attempts at a time, on all workers together; 0 counts as 1. Unlimited by default.
    pub concurrency: Option<u32>,
    /// The most attempts at a time with one [concurrency key](nacp_jobs::JobOptions::concurrency_key); 0 counts as 1. It does not
    /// limit jobs without a key. Unlimited by default.
    ///
    /// A limit of 1 is not a mutex: an attempt on an unreachable worker can overlap the one that replaces it.
    pub concurrency_per_key: Option<u32>,
    /// How often attempts may start, retries included, on all workers together. It holds across restarts. Unlimited by default.
    pub rate: Option<Rate>,
    /// The same for each [concurrency key](nacp_jobs::JobOptions::concurrency_key). It does not limit jobs without a key.
    pub rate_per_key: Option<Rate>,
}

impl HubJob {
    /// Returns a job without retries or a timeout.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            description: name.clone(),
            name,
            retries: 0,
            retry_delay: Duration::from_secs(1),
            attempt_timeout: None,
            concurrency: None,
            concurrency_per_key: None,
            rate: None,
            rate_per_key: None,
        }
    }

    /// Returns the delay before a retry, counted from 1, without its jitter.
    pub(crate) fn delay_before(&self, retry: u32) -> Duration {
        let longest = self.retry_delay.max(Duration::from_secs(3600));
        backoff(&mut retry.saturating_sub(1), (self.retry_delay, longest))
    }
}
