//! Cron expressions that were probably written for another scheduler.

use croner::Cron;

/// Each field's name, the number of its values, and the period in which they recur.
const FIELDS: [(&str, u16, &str); 6] = [
    ("second", 60, "minute"),
    ("minute", 60, "hour"),
    ("hour", 24, "day"),
    ("day", 31, "month"),
    ("month", 12, "year"),
    ("weekday", 7, "week"),
];

/// Returns what to write in place of another scheduler's syntax, which is invalid here.
pub(super) fn replacement(fields: &[&str]) -> Option<&'static str> {
    let first = fields.first()?.to_ascii_uppercase();
    match fields {
        _ if first.starts_with("CRON_TZ=") || first.starts_with("TZ=") => {
            Some("remove the prefix, and set `timezone` to its zone")
        }
        _ if first == "@EVERY" => Some("for an interval, set `every` instead of `cron`"),
        [_, _, day, _, weekday, year] if [*day, *weekday].contains(&"?") || is_year(year) => {
            Some("the first of six fields is the second: remove the year")
        }
        _ => None,
    }
}

fn is_year(field: &str) -> bool {
    field.parse().is_ok_and(|year: u16| year >= 1970)
}

/// Returns how a valid expression may differ from what its author expects. Each warning says how to avoid it.
pub(super) fn warnings(fields: &[&str], cron: &Cron) -> Vec<String> {
    let [.., day, _, weekday] = *fields else {
        return Vec::new();
    };
    let has_seconds = fields.len() == FIELDS.len();
    let doubts = [
        either_day(day, weekday, has_seconds, cron),
        has_seconds.then(|| six_fields(fields)).flatten(),
    ];
    doubts.into_iter().flatten().map(str::to_owned).collect()
}

/// Refuses a step such as `*/90`, which no scheduler can keep.
pub(super) fn check_steps(fields: &[&str]) -> Result<(), String> {
    let mut named = fields.iter().rev().zip(FIELDS.iter().rev()).rev();
    let fault = named.find_map(|(field, (name, values, period))| {
        let step = steps(field).find(|step| step > values)?;
        Some(format!(
            "a step of {step} in the {name} field matches once every {period}: for a longer interval, set `every` instead of `cron`"
        ))
    });
    fault.map_or(Ok(()), Err)
}

fn steps(field: &str) -> impl Iterator<Item = u16> {
    let items = field.split(',');
    items.filter_map(|item| item.split_once('/')?.1.parse().ok())
}

fn either_day(day: &str, weekday: &str, has_seconds: bool, cron: &Cron) -> Option<&'static str> {
    let pattern = &cron.pattern;
    let needs_both =
        pattern.matches_dom_and_dow() || pattern.is_dom_wildcard() || pattern.is_dow_wildcard();
    let is_daily = pattern.days.values().len() == 31 && pattern.days_of_week.values().len() >= 7;
    if needs_both || is_daily {
        None
    } else if day.starts_with('*') || weekday.starts_with('*') {
        Some(
            "it ticks if either day field matches, but crontab needs both if one starts with `*`: \
             put `+` before the weekday for both, or replace that `*` with a range for either",
        )
    } else if has_seconds {
        Some(
            "it ticks if either day field matches, but Spring needs both: \
             put `+` before the weekday for both, or use five fields for either",
        )
    } else {
        None
    }
}

fn six_fields(fields: &[&str]) -> Option<&'static str> {
    let (weekday, five) = fields.split_last()?;
    let is_number = |item: &str| item.starts_with(|c| matches!(c, '1'..='7'));
    if five.contains(&"?") {
        return weekday
            .split(',')
            .any(is_number)
            .then_some("weekday 1 is Monday, but Sunday in Quartz: write names such as `MON`");
    }
    let can_be_seconds_or_year = weekday.chars().all(|c| "*/,-0123456789".contains(c));
    (can_be_seconds_or_year && five.join(" ").parse::<Cron>().is_ok()).then_some(
        "the first of six fields is the second, but some schedulers put the second or the year last: \
         use five fields, or write the weekday as `?` or a name",
    )
}

#[cfg(test)]
mod tests {
    use crate::{Recurrence, ScheduleError};

    fn warnings(expression: &str) -> Vec<String> {
        Recurrence::cron(expression, "UTC").unwrap().warnings()
    }

    /// Returns each warning without its advice.
    fn causes(expression: &str) -> String {
        let cause = |warning: &String| warning.split(':').next().unwrap().to_owned();
        Vec::from_iter(warnings(expression).iter().map(cause)).join(" / ")
    }

    #[test]
    fn a_step_beyond_its_field_is_refused() {
        for (expression, step, field, period) in [
            ("*/90 * * * *", 90, "minute", "hour"),
            ("5,0-59/61 * * * *", 61, "minute", "hour"),
            ("0 */36 * * *", 36, "hour", "day"),
            ("0 0 */45 * *", 45, "day", "month"),
            ("0 0 1 */18 *", 18, "month", "year"),
            ("0 0 * * */14", 14, "weekday", "week"),
            ("*/120 * * * * ?", 120, "second", "minute"),
        ] {
            let cause = format!(
                "a step of {step} in the {field} field matches once every {period}: for a longer interval, set `every` instead of `cron`"
            );
            assert_eq!(
                Recurrence::cron(expression, "UTC"),
                Err(ScheduleError::Cron(cause))
            );
        }
    }

    #[test]
    fn days_that_another_scheduler_combines_differently_are_warned_of() {
        let either = "it ticks if either day field matches, but";
        for expression in ["0 5 1-7 * */7", "0 5 */2 * MON", "0 5 */1 * 1"] {
            let crontab = format!("{either} crontab needs both if one starts with `*`");
            assert_eq!(causes(expression), crontab);
        }
        let spring = format!("{either} Spring needs both");
        assert_eq!(causes("0 0 5 1-7 * MON"), spring);
        // 1 January 1970 was a Thursday.
        let first = |expression| Recurrence::cron(expression, "UTC").unwrap().after(0);
        assert_eq!(first("0 5 1-7 * */7"), Some(5 * 3_600_000));
        assert_eq!(first("0 5 1-7 * +*/7"), Some((3 * 24 + 5) * 3_600_000));
    }

    #[test]
    fn six_fields_with_a_second_reading_are_warned_of() {
        for expression in ["0 0 9 ? * 2-6", "0 0 9 ? * 6#3"] {
            let quartz = "weekday 1 is Monday, but Sunday in Quartz";
            assert_eq!(causes(expression), quartz);
        }
        assert_eq!(
            causes("0 3 * * * *"),
            "the first of six fields is the second, but some schedulers put the second or the year last"
        );
    }

    #[test]
    fn unambiguous_expressions_and_the_advised_ones_have_no_warning() {
        for expression in [
            "@daily",
            "*/60 */24 * */12 */7",
            "*/45 * */2 * *",
            "0 0 */1 * */1",
            "0 0 13 * 5",
            "0 9 ? * 1-5",
            "0 5 1-7 * +*/7",
            "0 5 1-31/2 * MON",
            "0 0 5 1-7 * +MON",
            "0 0 9 ? * MON-FRI",
            "0 0 9 * * mon",
            "*/10 * * * * ?",
            "0 30 2 * * *",
        ] {
            assert_eq!(warnings(expression), [""; 0], "{expression}");
        }
    }

    #[test]
    fn the_syntax_of_another_scheduler_is_refused_with_its_replacement() {
        let year = "the first of six fields is the second: remove the year";
        let zone = "remove the prefix, and set `timezone` to its zone";
        for (expression, advice) in [
            ("CRON_TZ=Asia/Tokyo 0 15 * * *", zone),
            (" TZ=UTC", zone),
            (
                "@every 2h",
                "for an interval, set `every` instead of `cron`",
            ),
            ("0 12 * * ? *", year),
            ("0 9 * * * 2027", year),
        ] {
            let refusal = ScheduleError::Cron(advice.to_owned());
            assert_eq!(Recurrence::cron(expression, "UTC"), Err(refusal));
        }
    }
}
