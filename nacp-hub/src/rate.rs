//! How often a hub may start attempts (specification, 16.7.10).

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use thiserror::Error;

const MAX_PERIOD: Duration = Duration::from_secs(366 * 86_400);

const SECOND: u128 = 1_000_000_000;

/// The nanoseconds of a unit, how one is written, and what follows the number of several.
const UNITS: [(u128, &str, &str); 5] = [
    (86_400 * SECOND, "d", "d"),
    (3600 * SECOND, "h", "h"),
    (60 * SECOND, "min", "m"),
    (SECOND, "s", "s"),
    (SECOND / 1000, "1ms", "ms"),
];

/// A number of starts in a period, which a hub spaces evenly: `60/min` is the same as `1/s`, and allows no burst.
///
/// ```
/// # use nacp_hub::Rate;
/// let rate: Rate = "5/s".parse()?;
/// assert_eq!(rate, Rate::new(5, std::time::Duration::from_secs(1))?);
/// assert_eq!("3/10min".parse::<Rate>()?.to_string(), "3/10m");
/// # Ok::<(), nacp_hub::RateError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    count: u32,
    period: Duration,
}

/// A rate is malformed or out of range.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "a rate is a whole number above 0 and a period from 1 ms to a year, such as `5/s`, `1/min` or `3/10min`"
)]
#[non_exhaustive]
pub struct RateError;

impl Rate {
    /// Returns the rate of `count` starts in each `period`.
    ///
    /// # Errors
    ///
    /// Fails if `count` is 0, or `period` is below 1 ms or above a year.
    pub fn new(count: u32, period: Duration) -> Result<Self, RateError> {
        let is_valid = count > 0 && (Duration::from_millis(1)..=MAX_PERIOD).contains(&period);
        is_valid.then_some(Self { count, period }).ok_or(RateError)
    }

    /// Returns the microseconds between two starts, rounded up.
    pub(crate) const fn interval(self) -> i64 {
        self.period.as_micros().div_ceil(self.count as u128) as i64
    }
}

/// The longest text of a period.
const MAX_PERIOD_BYTES: usize = 24;

impl FromStr for Rate {
    type Err = RateError;

    fn from_str(text: &str) -> Result<Self, RateError> {
        let (count, period) = text.split_once('/').ok_or(RateError)?;
        let period = period.trim();
        // The parser panics on a sum of exactly 2^64 seconds, which takes a longer text. It would take `M` for months.
        if period.len() > MAX_PERIOD_BYTES || period.contains('M') {
            return Err(RateError);
        }
        let one = if period.starts_with(char::is_alphabetic) {
            "1"
        } else {
            ""
        };
        let period = humantime::parse_duration(&format!("{one}{period}"));
        Self::new(
            count.trim().parse().map_err(|_| RateError)?,
            period.map_err(|_| RateError)?,
        )
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A single number always fits in `MAX_PERIOD_BYTES`.
        let (count, nanos) = (self.count, self.period.as_nanos());
        match UNITS.iter().find(|(unit, ..)| nanos.is_multiple_of(*unit)) {
            Some((unit, one, _)) if nanos == *unit => write!(f, "{count}/{one}"),
            Some((unit, _, suffix)) => write!(f, "{count}/{}{suffix}", nanos / unit),
            None => write!(f, "{count}/{nanos}ns"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_count_and_a_period() {
        for (text, shown, interval) in [
            ("5/s", "5/s", 200_000),
            (" 1 / minute ", "1/min", 60_000_000),
            ("3/1s", "3/s", 333_334),
            ("2/90s", "2/90s", 45_000_000),
            ("43/43d", "43/43d", 86_400_000_000),
            ("1/365d 1ns", "1/31536000000000001ns", 31_536_000_000_000),
            ("4294967295/ms", "4294967295/1ms", 1),
        ] {
            let rate: Rate = text.parse().unwrap();
            assert_eq!(
                (rate.to_string().as_str(), rate.interval()),
                (shown, interval)
            );
            assert_eq!(shown.parse(), Ok(rate));
        }
        for text in [
            "", "5", "0/s", "-1/s", "0.5/s", "5/", "5/0s", "5/10", "1/2y", "5/s/s", "60/M",
        ] {
            assert_eq!(text.parse::<Rate>(), Err(RateError), "{text}");
        }
    }
}
