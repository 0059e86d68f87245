//! The text of JavaScript's `Date.prototype.toISOString`.

const DAY: i64 = 86_400_000;

/// A `Date` is at most 100 million days from 1970.
const MAX_MILLIS: i64 = 100_000_000 * DAY;

/// From 1 March of the year 0, so that a leap day is the last of its year, its century and its cycle of 400 years.
const DAYS_TO_1970: i64 = 719_468;
const MONTHS_FROM_MARCH: [i64; 12] = [31, 30, 31, 30, 31, 31, 30, 31, 30, 31, 31, 29];

/// Returns `None` for a time that no `Date` can hold.
pub(super) fn format(millis: i64) -> Option<String> {
    if !(-MAX_MILLIS..=MAX_MILLIS).contains(&millis) {
        return None;
    }
    let (year, month, day) = calendar_date(millis.div_euclid(DAY));
    let year = match year {
        0..=9999 => format!("{year:04}"),
        _ => format!("{year:+07}"),
    };
    let (seconds, fraction) = (millis.rem_euclid(DAY) / 1000, millis.rem_euclid(1000));
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    Some(format!(
        "{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{fraction:03}Z"
    ))
}

/// Returns the Gregorian year, month and day of a day since 1970.
fn calendar_date(days: i64) -> (i64, i64, i64) {
    const CYCLE: i64 = 146_097;
    let days = days + DAYS_TO_1970;
    let (mut year, mut day) = (400 * days.div_euclid(CYCLE), days.rem_euclid(CYCLE));
    // The last period of each kind also takes the leap day that ends the enclosing one.
    for (years, length, last) in [(100, 36_524, 3), (4, 1461, 24), (1, 365, 3)] {
        let periods = (day / length).min(last);
        year += periods * years;
        day -= periods * length;
    }
    let mut month = 2;
    for length in MONTHS_FROM_MARCH {
        if day < length {
            break;
        }
        (month, day) = (month + 1, day - length);
    }
    (year + month / 12, month % 12 + 1, day + 1)
}
