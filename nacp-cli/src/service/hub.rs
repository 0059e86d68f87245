//! The `[hub]` table.

use std::collections::BTreeMap;
use std::fmt;
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nacp::hub::{HubConfig, HubJob, HubSchedule, Rate};
use serde::{Deserialize, Serialize};

use super::backup::{Backups, DEFAULT_INTERVAL};
use super::schedule::ScheduleSection;
use super::store::Location;
use super::values::{self, keep};
use crate::error::failure::Failure;
use crate::error::password::is_connection_string;
use crate::escape::escaped;

/// The hub renews leases eight times per period, and at most every 10 ms.
const MIN_LEASE: Duration = Duration::from_millis(80);

/// The protocol's limit on names.
const MAX_NAME_BYTES: usize = 255;

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct HubSection {
    pub(crate) store: Option<Location>,
    pub(crate) backup: Option<PathBuf>,
    #[serde(deserialize_with = "values::duration")]
    pub(crate) backup_every: Option<Duration>,
    pub(crate) renamed_from: Option<String>,
    pub(crate) jobs: BTreeMap<String, JobSection>,
    pub(crate) schedules: BTreeMap<String, ScheduleSection>,
    #[serde(deserialize_with = "values::duration")]
    pub(crate) lease: Option<Duration>,
    pub(crate) retries: Option<u32>,
    #[serde(deserialize_with = "values::duration")]
    pub(crate) retry_delay: Option<Duration>,
    #[serde(deserialize_with = "values::duration")]
    pub(crate) attempt_timeout: Option<Duration>,
    #[serde(deserialize_with = "values::duration")]
    pub(crate) stop_timeout: Option<Duration>,
    #[serde(deserialize_with = "values::duration")]
    pub(crate) keep_results: Option<Duration>,
    pub(crate) max_losses: Option<NonZeroU32>,
    pub(crate) max_jobs: Option<NonZeroUsize>,
    pub(crate) max_jobs_per_caller: Option<NonZeroUsize>,
    #[serde(deserialize_with = "values::size")]
    pub(crate) max_job_bytes: Option<u64>,
    pub(crate) max_results: Option<NonZeroUsize>,
    #[serde(deserialize_with = "values::size")]
    pub(crate) max_result_bytes: Option<u64>,
    #[serde(deserialize_with = "values::size")]
    pub(crate) max_value_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct JobSection {
    description: String,
    retries: Option<u32>,
    #[serde(deserialize_with = "values::duration")]
    retry_delay: Option<Duration>,
    #[serde(deserialize_with = "values::duration")]
    attempt_timeout: Option<Duration>,
    concurrency: Option<NonZeroU32>,
    concurrency_per_key: Option<NonZeroU32>,
    #[serde(deserialize_with = "values::rate")]
    rate: Option<Rate>,
    #[serde(deserialize_with = "values::rate")]
    rate_per_key: Option<Rate>,
}

/// The rates of one job name, as `--check` prints them.
#[derive(Serialize)]
pub(super) struct JobRates<'a> {
    job: &'a str,
    rate: Option<String>,
    rate_per_key: Option<String>,
}

impl fmt::Display for JobRates<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let per_key = self.rate_per_key.iter().map(|it| format!("{it} per key"));
        let rates = Vec::from_iter(self.rate.iter().cloned().chain(per_key)).join(" and ");
        write!(f, "job {} starts at most {rates}", escaped(self.job))
    }
}

impl HubSection {
    /// Applies the command line on top of a file in `folder`, and validates the result.
    pub(crate) fn with_args(mut self, args: Self, folder: &Path) -> Result<Self, Failure> {
        for (name, job) in args.jobs {
            self.jobs.entry(name).or_insert(job);
        }
        let backup = args.backup.as_ref().or(self.backup.as_ref());
        if backup.is_some_and(|path| {
            path.as_os_str().is_empty() || is_connection_string(&path.to_string_lossy())
        }) {
            return Err(Failure::usage("the backup must be a file name"));
        }
        let merged = Self {
            store: args.store.or_else(|| Some(self.store?.relative_to(folder))),
            backup: args.backup.or_else(|| Some(folder.join(self.backup?))),
            backup_every: args.backup_every.or(self.backup_every),
            renamed_from: args.renamed_from.or(self.renamed_from),
            jobs: self.jobs,
            schedules: self.schedules,
            lease: args.lease.or(self.lease),
            retries: args.retries.or(self.retries),
            retry_delay: args.retry_delay.or(self.retry_delay),
            attempt_timeout: args.attempt_timeout.or(self.attempt_timeout),
            stop_timeout: args.stop_timeout.or(self.stop_timeout),
            keep_results: args.keep_results.or(self.keep_results),
            max_losses: args.max_losses.or(self.max_losses),
            max_jobs: args.max_jobs.or(self.max_jobs),
            max_jobs_per_caller: args.max_jobs_per_caller.or(self.max_jobs_per_caller),
            max_job_bytes: args.max_job_bytes.or(self.max_job_bytes),
            max_results: args.max_results.or(self.max_results),
            max_result_bytes: args.max_result_bytes.or(self.max_result_bytes),
            max_value_bytes: args.max_value_bytes.or(self.max_value_bytes),
        };
        merged.validate()?;
        Ok(merged)
    }

    fn validate(&self) -> Result<(), Failure> {
        self.backups()?;
        let is_invalid = |name: &&String| {
            !(1..=MAX_NAME_BYTES).contains(&name.len())
                || name.trim() != *name
                || !values::is_exact(name)
                || name.starts_with("NApp.")
        };
        if let Some(name) = self.jobs.keys().find(is_invalid) {
            return Err(Failure::usage(format!("{name:?} is not a valid job name"))
                .hint("use 1 to 255 bytes, without outer spaces or the prefix `NApp.`, and with `*` only as in `api/*:export`"));
        }
        if self.lease.is_some_and(|lease| lease < MIN_LEASE) {
            return Err(Failure::usage(format!(
                "the lease must be at least {MIN_LEASE:?}"
            )));
        }
        self.check_schedules()
    }

    fn check_schedules(&self) -> Result<(), Failure> {
        for ScheduleSection { job, origin, .. } in self.schedules.values() {
            let job = job.get_ref();
            if !self.jobs.contains_key(job) {
                let message = format!("{origin}: `job`: the hub has no job named {job:?}");
                return Err(Failure::usage(message).hint("add a table [hub.jobs.NAME] for it"));
            }
        }
        let config = self.to_config();
        let checked = config.check_schedules(&config.schedules);
        checked.map_err(|error| Failure::usage(error.to_string()))
    }

    /// Resets the keys that a reload cannot change to their `running` values, and says of each whether it differed.
    pub(super) fn keep_fixed_keys(&mut self, running: &Self) -> [(&'static str, bool); 6] {
        [
            ("hub.store", keep(&mut self.store, &running.store)),
            ("hub.backup", keep(&mut self.backup, &running.backup)),
            (
                "hub.backup-every",
                keep(&mut self.backup_every, &running.backup_every),
            ),
            (
                "hub.renamed-from",
                keep(&mut self.renamed_from, &running.renamed_from),
            ),
            ("hub.lease", keep(&mut self.lease, &running.lease)),
            (
                "hub.keep-results",
                keep(&mut self.keep_results, &running.keep_results),
            ),
        ]
    }

    /// Returns the job names that have a rate.
    pub(super) fn rates(&self) -> Vec<JobRates<'_>> {
        let all = self.jobs.iter().map(|(job, section)| JobRates {
            job,
            rate: section.rate.as_ref().map(Rate::to_string),
            rate_per_key: section.rate_per_key.as_ref().map(Rate::to_string),
        });
        all.filter(|it| it.rate.is_some() || it.rate_per_key.is_some())
            .collect()
    }

    fn to_schedules(&self) -> Vec<HubSchedule> {
        let sections = self.schedules.iter();
        sections.map(|(id, it)| it.to_schedule(id)).collect()
    }

    pub(crate) fn store(&self) -> Result<&Location, Failure> {
        self.store.as_ref().ok_or_else(|| {
            Failure::usage("a hub needs a store")
                .hint("pass --store jobs.redb, or set `store` under [hub]")
        })
    }

    pub(crate) fn backups(&self) -> Result<Option<Backups>, Failure> {
        match (self.store()?, &self.backup) {
            (_, None) if self.backup_every.is_some() => {
                Err(Failure::usage("`backup-every` needs `backup`")
                    .hint("pass --backup FILE, or set `backup` under [hub]"))
            }
            (_, None) => Ok(None),
            (Location::Postgres(_), Some(_)) => {
                Err(Failure::usage("`backup` needs a store that is a file")
                    .hint("back up PostgreSQL with pg_dump"))
            }
            (Location::File(store), Some(path)) => Ok(Some(Backups {
                store: store.clone(),
                path: path.clone(),
                interval: self.backup_every.unwrap_or(DEFAULT_INTERVAL),
            })),
        }
    }

    pub(crate) fn to_config(&self) -> HubConfig {
        let mut config = HubConfig::default();
        for (name, section) in &self.jobs {
            let mut job = HubJob::new(name.as_str());
            job.description.clone_from(&section.description);
            set(&mut job.retries, section.retries.or(self.retries));
            set(
                &mut job.retry_delay,
                section.retry_delay.or(self.retry_delay),
            );
            job.attempt_timeout = section.attempt_timeout.or(self.attempt_timeout);
            job.concurrency = section.concurrency.map(u32::from);
            job.concurrency_per_key = section.concurrency_per_key.map(u32::from);
            (job.rate, job.rate_per_key) = (section.rate, section.rate_per_key);
            config.jobs.push(job);
        }
        config.schedules = self.to_schedules();
        config.renamed_from.clone_from(&self.renamed_from);
        set(&mut config.lease, self.lease);
        set(&mut config.stop_timeout, self.stop_timeout);
        set(&mut config.keep_results, self.keep_results);
        set(&mut config.max_losses, self.max_losses);
        set(&mut config.max_jobs, self.max_jobs);
        set(&mut config.max_jobs_per_caller, self.max_jobs_per_caller);
        set(&mut config.max_job_bytes, self.max_job_bytes);
        set(&mut config.max_results, self.max_results);
        set(&mut config.max_result_bytes, self.max_result_bytes);
        let value_bytes = self
            .max_value_bytes
            .map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        set(&mut config.max_value_bytes, value_bytes);
        config
    }
}

fn set<T>(default: &mut T, value: Option<impl Into<T>>) {
    if let Some(value) = value {
        *default = value.into();
    }
}
