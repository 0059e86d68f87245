// The CLI's library does not export this parser.
#[path = "../../nacp-cli/src/value/duration.rs"]
mod duration;

use std::time::{Duration, SystemTime};

use nacp_hub::{Rate, Recurrence};

const DAY: Duration = Duration::from_secs(86_400);

/// Time zones, each with a date in seconds since 1970 that is shortly before an edge case.
const STARTS: [(&str, u64); 5] = [
    // The last date.
    ("UTC", 253_402_000_000),
    // A skipped hour, and a repeated one.
    ("Europe/Berlin", 1_774_745_998),
    ("Europe/Berlin", 1_792_889_998),
    // A repeated half hour.
    ("Australia/Lord_Howe", 1_775_314_798),
    // A skipped day.
    ("Pacific/Apia", 1_325_239_198),
];

/// Rates, durations and cron expressions print as text that parses to an equal one, and stay within their bounds. A schedule's
/// ticks do not depend on when it is asked for them.
pub fn schedules(data: &[u8]) {
    let Ok(text) = str::from_utf8(data) else {
        return;
    };
    rate(text);
    interval(text);
    let (zone, start) = STARTS[text.len() % STARTS.len()];
    cron(text, zone, start);
}

fn rate(text: &str) {
    let Ok(rate) = text.parse::<Rate>() else {
        return;
    };
    let printed = rate.to_string();
    let (count, period) = printed.split_once('/').unwrap();
    assert_ne!(count, "0");
    // A bare unit is no duration, and is within the bounds.
    if let Ok(period) = humantime::parse_duration(period) {
        assert!((Duration::from_millis(1)..=366 * DAY).contains(&period));
    }
    assert_eq!(printed.parse(), Ok(rate), "{printed}");
}

fn interval(text: &str) {
    let Ok(interval) = duration::duration(text) else {
        return;
    };
    assert!(!interval.is_zero() && interval <= 36_500 * DAY);
    let printed = humantime::format_duration(interval).to_string();
    assert_eq!(duration::duration(&printed), Ok(interval));
    if let Ok(recurrence) = Recurrence::every(interval) {
        assert_ticks(&recurrence, 0);
    }
}

fn cron(text: &str, zone: &str, start: u64) {
    let Ok(recurrence) = Recurrence::cron(text, zone) else {
        return;
    };
    let printed = recurrence.to_string();
    let (expression, _) = printed.rsplit_once(" (").unwrap();
    let parsed = Recurrence::cron(expression, zone).unwrap();
    assert_eq!(parsed, recurrence);
    assert_eq!(parsed.warnings(), recurrence.warnings());
    let first = recurrence.next_after(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(parsed.next_after(SystemTime::UNIX_EPOCH), Some(first));
    assert_ticks(&recurrence, start);
}

/// A hub bisects to find the latest missed tick, which relies on this.
fn assert_ticks(recurrence: &Recurrence, start: u64) {
    let mut time = SystemTime::UNIX_EPOCH + Duration::from_secs(start);
    for _ in 0..3 {
        let Some(tick) = recurrence.next_after(time) else {
            return;
        };
        assert!(tick > time);
        let middle = time + tick.duration_since(time).unwrap() / 2;
        for between in [middle, tick - Duration::from_millis(1)] {
            assert_eq!(recurrence.next_after(between), Some(tick), "{between:?}");
        }
        time = tick;
    }
}
