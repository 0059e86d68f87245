//! Recurring jobs, and when they tick (specification, 16.7.9).

#[cfg(feature = "cron")]
mod cron;
#[cfg(feature = "cron")]
mod dialects;

use std::fmt;
use std::time::{Duration, SystemTime};

use nacp_jobs::wire::options::{JobOptions, LAST_DATE};
use nacp_proto::Payload;
use thiserror::Error;

const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// Why a schedule is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The interval is too short, or not a whole number of milliseconds.
    #[error("an interval must be a whole number of milliseconds, and at least 100 ms")]
    Interval,
    /// The cron expression cannot be read, or matches no date.
    #[error("invalid cron expression: {0}")]
    Cron(String),
    /// The time zone is not in the IANA database.
    #[error("unknown time zone `{0}`: use a name such as `Europe/Berlin` or `UTC`")]
    TimeZone(String),
    /// The hub could not run the schedule.
    #[error("schedule `{id}`: {why}")]
    #[non_exhaustive]
    Refused {
        /// The schedule's id.
        id: String,
        /// What is wrong.
        why: String,
    },
}

/// A job that a hub submits at each tick, once across restarts and takeovers.
///
/// A tick is skipped, and counted, while the previous tick's job is unfinished. Of the ticks that were missed while no hub ran,
/// the latest is made up. A job's key is the id, `@` and the tick's time, such as `nightly@2030-01-31T02:00:00Z`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HubSchedule {
    /// Identifies it in the store: 1 to 128 bytes, unique within the hub.
    pub id: String,
    /// One of the hub's job names.
    pub job: String,
    /// When it ticks.
    pub recurrence: Recurrence,
    /// The argument of each job. An empty map by default.
    pub argument: Payload,
    /// The options of each job.
    pub options: JobOptions,
}

impl HubSchedule {
    /// Returns a schedule without an argument or options.
    pub fn new(id: impl Into<String>, job: impl Into<String>, recurrence: Recurrence) -> Self {
        Self {
            id: id.into(),
            job: job.into(),
            recurrence,
            argument: Payload::empty(),
            options: JobOptions::default(),
        }
    }

    pub(crate) fn log_warnings(&self) {
        for warning in self.recurrence.warnings() {
            tracing::warn!(schedule = self.id, "{warning}");
        }
    }
}

/// The times at which a schedule ticks. It displays as `every 5m` or `0 2 * * * (Europe/Berlin)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recurrence(Rule);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Rule {
    /// In milliseconds.
    Every(u64),
    #[cfg(feature = "cron")]
    Cron(Box<cron::LocalCron>),
}

impl Recurrence {
    /// Ticks at each multiple of `interval` since 1970: on the hour for one hour, and at midnight UTC for a day.
    ///
    /// # Errors
    ///
    /// Fails unless it is a whole number of milliseconds, and at least 100 ms.
    pub fn every(interval: Duration) -> Result<Self, ScheduleError> {
        let millis = u64::try_from(interval.as_millis()).ok();
        millis
            .filter(|ms| interval >= MIN_INTERVAL && Duration::from_millis(*ms) == interval)
            .map(|ms| Self(Rule::Every(ms)))
            .ok_or(ScheduleError::Interval)
    }

    /// Ticks at the local times of a cron expression: five fields, six with seconds first, or a name such as `@daily`.
    ///
    /// A time that daylight saving skips ticks at the change, and one that it repeats ticks at its first occurrence. An
    /// expression that matches every hour follows the clock through both. `time_zone` is an IANA name, which is read from the
    /// system's database or else from a built-in copy. It needs the `cron` feature.
    ///
    /// # Errors
    ///
    /// Fails if the expression is invalid or matches no date, or the time zone is unknown.
    #[cfg(feature = "cron")]
    pub fn cron(expression: &str, time_zone: &str) -> Result<Self, ScheduleError> {
        let cron = cron::LocalCron::new(expression, time_zone)?;
        Ok(Self(Rule::Cron(Box::new(cron))))
    }

    /// Returns how a cron expression may differ from what its author expects, as with `0 3 * * * *`, and what to write instead.
    ///
    /// A hub logs these when it gets the schedule. Their wording may change.
    pub fn warnings(&self) -> Vec<String> {
        match &self.0 {
            Rule::Every(_) => Vec::new(),
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.warnings.clone(),
        }
    }

    /// Returns by how many seconds its time zone is ahead of UTC at `time`, or 0 for an interval. It needs the `cron` feature.
    #[cfg(feature = "cron")]
    pub fn utc_offset(&self, time: SystemTime) -> i32 {
        match &self.0 {
            Rule::Every(_) => 0,
            Rule::Cron(cron) => cron.utc_offset(time),
        }
    }

    /// Returns the first tick after `time`, or `None` if there is none by the year 9999.
    pub fn next_after(&self, time: SystemTime) -> Option<SystemTime> {
        let since = time.duration_since(SystemTime::UNIX_EPOCH);
        let date = u64::try_from(since.unwrap_or_default().as_millis()).ok()?;
        Some(system_time(self.after(date)?))
    }

    /// As [`next_after`](Self::next_after), in milliseconds since 1970.
    pub(crate) fn after(&self, date: u64) -> Option<u64> {
        let next = match &self.0 {
            Rule::Every(interval) => (date / interval + 1).checked_mul(*interval),
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.after(date),
        };
        next.filter(|next| *next <= LAST_DATE)
    }

    /// Returns the last tick up to `now`, given one such tick. It bisects, since millions may have been missed.
    pub(crate) fn latest(&self, mut tick: u64, now: u64) -> u64 {
        let due_after = |date| self.after(date).filter(|next| *next <= now);
        let mut limit = now;
        while due_after(tick).is_some() {
            let middle = tick.midpoint(limit);
            match due_after(middle) {
                Some(later) => tick = later,
                None => limit = middle,
            }
        }
        tick
    }
}

impl fmt::Display for Recurrence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Rule::Every(ms) => {
                let interval = humantime::format_duration(Duration::from_millis(*ms));
                write!(f, "every {interval}")
            }
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.fmt(f),
        }
    }
}

fn system_time(date: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(date)
}

/// Returns the key of a tick's job.
pub(crate) fn tick_key(id: &str, tick: u64) -> String {
    let time = match tick % 1000 {
        0 => humantime::format_rfc3339_seconds(system_time(tick)),
        _ => humantime::format_rfc3339_millis(system_time(tick)),
    };
    format!("{id}@{time}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_ticks_at_its_multiples_and_makes_up_only_the_latest() {
        let every = Recurrence::every(Duration::from_millis(250)).unwrap();
        assert_eq!(
            [0, 249, 250].map(|at| every.after(at)),
            [250, 250, 500].map(Some)
        );
        assert_eq!(every.after(LAST_DATE), None);
        assert_eq!(every.latest(250, 499), 250);
        assert_eq!(every.latest(250, 1_800_000_000_499), 1_800_000_000_250);
        assert_eq!(
            tick_key("a", 1_800_000_000_250),
            "a@2027-01-15T08:00:00.250Z"
        );
        assert_eq!(tick_key("a", 1_800_000_000_000), "a@2027-01-15T08:00:00Z");
    }

    #[test]
    fn an_interval_that_cannot_be_kept_is_refused() {
        for interval in [
            Duration::ZERO,
            Duration::from_micros(100_500),
            Duration::MAX,
        ] {
            assert_eq!(Recurrence::every(interval), Err(ScheduleError::Interval));
        }
    }
}
