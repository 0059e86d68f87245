use std::time::Duration;

/// Effectively unlimited, but small enough not to overflow an `Instant`.
const LONGEST: Duration = Duration::from_hours(100 * 365 * 24);

/// Reads `500ms`, `10s`, `2m`, or a bare number of seconds; more than nothing.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    match interval(text)? {
        Duration::ZERO => Err("must be more than zero".to_owned()),
        duration => Ok(duration),
    }
}

/// As [`duration`], and zero is allowed.
pub(crate) fn interval(text: &str) -> Result<Duration, String> {
    if text
        .split(|c: char| !c.is_alphabetic())
        .any(|unit| unit == "M")
    {
        return Err("`M` is ambiguous: write `m` for minutes, or `months`".to_owned());
    }
    let duration = match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string()),
        Err(_) if may_overflow(text) => return Err(TOO_LONG.to_owned()),
        Err(_) => humantime::parse_duration(text).map_err(|error| error.to_string()),
    }?;
    if duration > LONGEST {
        return Err(TOO_LONG.to_owned());
    }
    Ok(duration)
}

const TOO_LONG: &str = "must be at most 100 years";

/// Returns whether several numbers could add up to 2^64 seconds, at which the parser panics. No unit has 10^8 seconds.
fn may_overflow(text: &str) -> bool {
    let text = text.replace(char::is_whitespace, "");
    let numbers = text.split(|c: char| !c.is_ascii_digit());
    let numbers = numbers.filter_map(|it| it.parse::<f64>().ok());
    numbers.clone().count() > 1 && numbers.sum::<f64>() >= 1e11
}

#[cfg(test)]
mod tests {
    use super::{duration, interval};
    use std::time::Duration;

    #[test]
    fn a_sum_at_the_limit_of_the_parser_is_too_long() {
        for text in [
            "18446744073709551615s 1000000000ns",
            "184467\t4407370\t9551615s 1000ms",
        ] {
            assert_eq!(interval(text).unwrap_err(), super::TOO_LONG);
        }
    }

    #[test]
    fn a_bare_number_is_seconds() {
        assert_eq!(duration("0.25"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("1m 30s"), Ok(Duration::from_secs(90)));
        assert_eq!(interval("0"), Ok(Duration::ZERO));
    }

    #[test]
    fn what_is_no_limit_is_refused() {
        for bad in ["0", "0s", "-1", "nan", "inf", "1e15", "", "soon"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }
}
