//! The `[hub.schedules.ID]` tables.

use std::fmt;
use std::iter::successors;
use std::time::SystemTime;

use jiff::Timestamp;
use jiff::tz::Offset;
use nacp::Payload;
use nacp::hub::{HubSchedule, JobOptions, Recurrence};
use serde::{Deserialize, Deserializer, Serialize, de};
use toml::Spanned;

use super::values::scalar;
use crate::escape::escaped;
use crate::ui::output::Notes;
use crate::value::duration::duration;
use crate::value::label;
use crate::value::toml_text::to_payload;

const UTC: &str = "UTC";

/// How many ticks `--check` prints.
const PREVIEWED: usize = 3;

/// A table as it is written. Each value is checked by itself, so that an error has its line.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Table {
    job: Spanned<String>,
    #[serde(default = "Payload::empty", deserialize_with = "argument")]
    argument: Payload,
    #[serde(default, deserialize_with = "cron")]
    cron: Option<String>,
    #[serde(default, deserialize_with = "timezone")]
    timezone: Option<String>,
    #[serde(default, deserialize_with = "every")]
    every: Option<Recurrence>,
    priority: Option<i32>,
    #[serde(default, deserialize_with = "concurrency_key")]
    concurrency_key: Option<String>,
    #[serde(default, deserialize_with = "batch")]
    batch: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Table")]
pub(crate) struct ScheduleSection {
    pub(super) job: Spanned<String>,
    /// The file and line of `job`, which can only be checked once the command line has added its names.
    pub(super) origin: String,
    argument: Payload,
    recurrence: Recurrence,
    has_timezone: bool,
    options: JobOptions,
}

impl TryFrom<Table> for ScheduleSection {
    type Error = String;

    fn try_from(table: Table) -> Result<Self, String> {
        let recurrence = match (table.cron, table.every, table.timezone.as_deref()) {
            (Some(cron), None, zone) => {
                Recurrence::cron(&cron, zone.unwrap_or(UTC)).map_err(|error| error.to_string())?
            }
            (None, Some(every), None) => every,
            (None, Some(_), Some(_)) => {
                return Err("`timezone` needs `cron`: `every` does not follow local time".into());
            }
            (Some(_), Some(_), _) | (None, None, _) => {
                return Err("a schedule needs exactly one of `cron` and `every`".into());
            }
        };
        let mut options = JobOptions::default();
        if let Some(priority) = table.priority {
            options = options.priority(priority);
        }
        if let Some(key) = table.concurrency_key {
            options = options.concurrency_key(key);
        }
        if let Some(batch) = table.batch {
            options = options.batch(batch);
        }
        Ok(Self {
            job: table.job,
            origin: String::new(),
            argument: table.argument,
            recurrence,
            has_timezone: table.timezone.is_some(),
            options,
        })
    }
}

impl ScheduleSection {
    /// Records where in the file it was read.
    pub(super) fn locate(&mut self, file: impl fmt::Display, text: &str) {
        let before = text.get(..self.job.span().start).unwrap_or_default();
        self.origin = format!("{file}: line {}", before.split('\n').count());
    }

    pub(super) fn to_schedule(&self, id: &str) -> HubSchedule {
        let mut schedule = HubSchedule::new(id, self.job.get_ref(), self.recurrence.clone());
        schedule.argument = self.argument.clone();
        schedule.options = self.options.clone();
        schedule
    }

    pub(super) fn warn(&self, id: &str, notes: Notes) {
        for warning in self.recurrence.warnings() {
            notes.warning(escaped(format!("schedule `{id}`: {warning}")));
        }
    }

    pub(super) fn preview(&self, id: &str, now: SystemTime) -> Preview {
        let times = successors(Some(now), |time| self.recurrence.next_after(*time)).skip(1);
        Preview {
            id: id.to_owned(),
            job: self.job.get_ref().clone(),
            recurrence: self.recurrence.to_string(),
            next: times
                .take(PREVIEWED)
                .map_while(|time| self.tick(time))
                .collect(),
        }
    }

    fn tick(&self, time: SystemTime) -> Option<Tick> {
        let offset = Offset::from_seconds(self.recurrence.utc_offset(time)).ok()?;
        let time = Timestamp::try_from(time).ok()?;
        let local = if self.has_timezone {
            time.display_with_offset(offset).to_string()
        } else {
            time.to_string()
        };
        Some(Tick {
            weekday: offset.to_datetime(time).strftime("%a").to_string(),
            local,
            utc: time.to_string(),
        })
    }
}

/// A schedule's next ticks.
#[derive(Serialize)]
pub(super) struct Preview {
    id: String,
    job: String,
    recurrence: String,
    next: Vec<Tick>,
}

#[derive(Serialize)]
struct Tick {
    /// In local time.
    weekday: String,
    local: String,
    utc: String,
}

impl Preview {
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let title = format!("schedule {}: {}, {}", self.id, self.job, self.recurrence);
        let ticks = self.next.iter().map(
            |Tick {
                 weekday,
                 local,
                 utc,
             }| {
                if local == utc {
                    format!("  {weekday} {utc}")
                } else {
                    format!("  {weekday} {local}  {utc}")
                }
            },
        );
        [escaped(title)].into_iter().chain(ticks)
    }
}

fn argument<'de, D: Deserializer<'de>>(source: D) -> Result<Payload, D::Error> {
    to_payload(toml::Value::deserialize(source)?).map_err(de::Error::custom)
}

fn cron<'de, D: Deserializer<'de>>(source: D) -> Result<Option<String>, D::Error> {
    scalar(source, |text| {
        Recurrence::cron(text, UTC).map(|_| text.to_owned())
    })
}

fn timezone<'de, D: Deserializer<'de>>(source: D) -> Result<Option<String>, D::Error> {
    scalar(source, |text| {
        Recurrence::cron("@daily", text).map(|_| text.to_owned())
    })
}

fn every<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Recurrence>, D::Error> {
    scalar(source, |text| {
        Recurrence::every(duration(text)?).map_err(|error| error.to_string())
    })
}

fn concurrency_key<'de, D: Deserializer<'de>>(source: D) -> Result<Option<String>, D::Error> {
    scalar(source, label::concurrency_key)
}

fn batch<'de, D: Deserializer<'de>>(source: D) -> Result<Option<String>, D::Error> {
    scalar(source, label::batch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Json;
    use crate::value::toml_text::from_toml;

    fn section(keys: &str) -> ScheduleSection {
        from_toml(&format!("job = 'j'\n{keys}")).unwrap()
    }

    #[test]
    fn a_preview_has_local_times_and_utc_across_a_change_of_the_clocks() {
        let now: Timestamp = "2024-03-29T12:00:00Z".parse().unwrap();
        let section = section("cron = '30 2 * * *'\ntimezone = 'Europe/Berlin'");
        assert_eq!(
            Vec::from_iter(section.preview("n", now.try_into().unwrap()).lines()),
            [
                "schedule n: j, 30 2 * * * (Europe/Berlin)",
                "  Sat 2024-03-30T02:30:00+01:00  2024-03-30T01:30:00Z",
                "  Sun 2024-03-31T03:00:00+02:00  2024-03-31T01:00:00Z",
                "  Mon 2024-04-01T02:30:00+02:00  2024-04-01T00:30:00Z",
            ]
        );
    }

    #[test]
    fn a_weekday_is_the_local_one() {
        let section = section("cron = '0 0 * * MON'\ntimezone = 'Asia/Tokyo'");
        assert_eq!(
            section
                .preview("n", SystemTime::UNIX_EPOCH)
                .lines()
                .nth(1)
                .unwrap(),
            "  Mon 1970-01-05T00:00:00+09:00  1970-01-04T15:00:00Z"
        );
    }

    #[test]
    fn an_argument_keeps_its_floats_and_has_dates_as_strings() {
        for (toml, json) in [
            ("''", r#""""#),
            ("[1, 1.0, 9007199254740993]", "[1,1.0,9007199254740993]"),
            (
                "[nan, inf, -inf]",
                r#"[{"$float":"NaN"},{"$float":"inf"},{"$float":"-inf"}]"#,
            ),
            (
                "{a = 2030-01-31, b = [2030-01-31 02:00:00+01:00, 02:30:00]}",
                r#"{"a":"2030-01-31","b":["2030-01-31T02:00:00+01:00","02:30:00"]}"#,
            ),
        ] {
            let section = section(&format!("every = 1\nargument = {toml}"));
            assert_eq!(Json::new(&section.argument).to_string(), json);
        }
    }
}
