//! A cron expression in a time zone.

use std::fmt;
use std::time::SystemTime;

use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

use super::{ScheduleError, dialects};

#[derive(Debug, Clone)]
pub(super) struct LocalCron {
    cron: Cron,
    zone: TimeZone,
    /// Whether it names times of day, as opposed to matching every hour.
    is_fixed: bool,
    text: String,
    pub(super) warnings: Vec<String>,
}

impl LocalCron {
    pub(super) fn new(expression: &str, time_zone: &str) -> Result<Self, ScheduleError> {
        let parser = CronParser::builder()
            .seconds(Seconds::Optional)
            .year(Year::Disallowed)
            .build();
        let fields: Vec<_> = expression.split_whitespace().collect();
        let cron = parser.parse(expression).map_err(|error| {
            let advice = dialects::replacement(&fields);
            ScheduleError::Cron(advice.map_or_else(|| error.to_string(), str::to_owned))
        })?;
        dialects::check_steps(&fields).map_err(ScheduleError::Cron)?;
        // Some systems ship old names such as `US/Eastern` in a separate package.
        let zone = TimeZone::get(time_zone).or_else(|_| TimeZoneDatabase::bundled().get(time_zone));
        let zone = zone.ok().filter(|it| !it.is_unknown());
        let local = Self {
            zone: zone.ok_or_else(|| ScheduleError::TimeZone(time_zone.to_owned()))?,
            is_fixed: !(0..24).all(|hour| cron.pattern.hour_match(hour).unwrap_or(false)),
            text: format!("{} ({time_zone})", fields.join(" ")),
            warnings: dialects::warnings(&fields, &cron),
            cron,
        };
        match local.after(0) {
            Some(_) => Ok(local),
            None => Err(ScheduleError::Cron("it matches no date".to_owned())),
        }
    }

    pub(super) fn utc_offset(&self, time: SystemTime) -> i32 {
        Timestamp::try_from(time).map_or(0, |time| self.zone.to_offset(time).seconds())
    }

    /// Searches one period of constant offset at a time, so that the rule for each change is this crate's own.
    pub(super) fn after(&self, date: u64) -> Option<u64> {
        let mut from = Timestamp::from_second((date / 1000) as i64 + 1).ok()?;
        // The change that ends this period may be at `from` itself.
        let mut period = Timestamp::from_second((date / 1000) as i64).ok()?;
        loop {
            let offset = self.zone.to_offset(period);
            let local = offset.to_datetime(from);
            let local = self.cron.find_next_occurrence(&local, true).ok()?;
            let at = offset.to_timestamp(local).ok()?;
            let change = self.zone.following(period).next();
            let tick = match change.filter(|change| change.timestamp() <= at) {
                Some(change) => {
                    (period, from) = (change.timestamp(), change.timestamp());
                    let is_skipped = local < change.offset().to_datetime(from);
                    (self.is_fixed && is_skipped).then_some(from)
                }
                None => {
                    from = Timestamp::from_second(at.as_second() + 1).ok()?;
                    let first = self.zone.to_ambiguous_timestamp(local).earlier().ok()?;
                    (!self.is_fixed || first == at).then_some(at)
                }
            };
            if let Some(tick) = tick {
                return u64::try_from(tick.as_second()).ok()?.checked_mul(1000);
            }
        }
    }
}

impl PartialEq for LocalCron {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for LocalCron {}

impl fmt::Display for LocalCron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use crate::{Recurrence, ScheduleError};

    /// Returns the ticks after a time, in UTC and without their seconds.
    fn ticks<const N: usize>(expression: &str, zone: &str, from: &str) -> [String; N] {
        let cron = Recurrence::cron(expression, zone).unwrap();
        let mut time = humantime::parse_rfc3339(&format!("{from}:00Z")).unwrap();
        [(); N].map(|()| {
            time = cron.next_after(time).unwrap();
            humantime::format_rfc3339(time).to_string()[..16].to_owned()
        })
    }

    #[test]
    fn a_skipped_time_ticks_once_at_the_change() {
        let expected = ["2024-03-31T01:00", "2024-04-01T00:00"];
        assert_eq!(
            ticks("0,30 2 * * *", "Europe/Berlin", "2024-03-30T12:00"),
            expected
        );
        assert_eq!(
            ticks("0 2,3 * * *", "Europe/Berlin", "2024-03-30T12:00"),
            expected
        );
        // Midnight does not exist on that day.
        assert_eq!(
            ticks("@daily", "America/Santiago", "2024-09-07T12:00"),
            ["2024-09-08T04:00", "2024-09-09T03:00"]
        );
        // Nor does the whole of 30 December.
        assert_eq!(
            ticks("0 12 * * *", "Pacific/Apia", "2011-12-30T00:00"),
            ["2011-12-30T10:00", "2011-12-30T22:00"]
        );
    }

    #[test]
    fn a_skipped_time_is_found_from_the_last_second_before_the_change() {
        let cron = Recurrence::cron("30 2 * * *", "Europe/Berlin").unwrap();
        let change = 1_711_846_800_000;
        assert_eq!(cron.after(change - 1), Some(change));
        assert_eq!(
            cron.after(change),
            Some(change + 23 * 3_600_000 + 1_800_000)
        );
    }

    #[test]
    fn a_repeated_time_ticks_once_also_after_a_restart_between_its_occurrences() {
        assert_eq!(
            ticks("30 2 * * *", "Europe/Berlin", "2024-10-26T12:00"),
            ["2024-10-27T00:30", "2024-10-28T01:30"]
        );
        assert_eq!(
            ticks("30 2 * * *", "Europe/Berlin", "2024-10-27T01:10"),
            ["2024-10-28T01:30"]
        );
        // This zone goes back by half an hour.
        assert_eq!(
            ticks("45 1 * * *", "Australia/Lord_Howe", "2024-04-06T00:00"),
            ["2024-04-06T14:45", "2024-04-07T15:15"]
        );
    }

    #[test]
    fn an_expression_for_every_hour_keeps_its_pace_through_both_changes() {
        for day in ["2024-03-31", "2024-10-27"] {
            assert_eq!(
                ticks("*/30 * * * *", "Europe/Berlin", &format!("{day}T00:00")),
                ["00:30", "01:00", "01:30", "02:00"].map(|time| format!("{day}T{time}"))
            );
        }
    }

    #[test]
    fn days_are_those_of_crontab() {
        let from = "2025-01-01T00:00";
        assert_eq!(ticks("0 0 29 2 *", "UTC", from), ["2028-02-29T00:00"]);
        for sunday in ["0", "7", "SUN"] {
            assert_eq!(
                ticks(&format!("0 0 * * {sunday}"), "UTC", from),
                ["2025-01-05T00:00"]
            );
        }
        assert_eq!(
            ticks("0 0 2 * 5", "UTC", from),
            ["2025-01-02T00:00", "2025-01-03T00:00"]
        );
    }

    #[test]
    fn a_schedule_that_would_never_tick_is_refused() {
        let never = ScheduleError::Cron("it matches no date".to_owned());
        assert_eq!(Recurrence::cron("0 0 30 2 *", "UTC"), Err(never));
        for expression in [
            "",
            "* * * *",
            "60 * * * *",
            "*/0 * * * *",
            "@reboot",
            "é * * * *",
        ] {
            let parsed = Recurrence::cron(expression, "UTC");
            assert_matches!(parsed, Err(ScheduleError::Cron(_)), "{expression}");
        }
        for zone in ["", "Mars/Olympus", "Etc/Unknown", "../zoneinfo/UTC"] {
            let unknown = ScheduleError::TimeZone(zone.to_owned());
            assert_eq!(Recurrence::cron("@daily", zone), Err(unknown));
        }
    }
}
