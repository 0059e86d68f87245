//! Nagios plugin output: one status line with performance data, and an exit code.

use std::time::Duration;

use super::ProbeArgs;
use crate::client::probe::{Found, Report};
use crate::error::exit::{Exit, NAGIOS_UNKNOWN};
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::latency::millis;
use crate::ui::output::Output;

pub(super) fn conclude(
    args: &ProbeArgs,
    found: Result<Found, Stop>,
    output: &mut Output,
) -> Result<(), Stop> {
    let (report, failure) = match found {
        Ok((report, failure)) => (Some(report), failure),
        Err(Stop::Failed(failure) | Stop::Told(failure)) => (None, Some(failure)),
        Err(stop) => return Err(stop),
    };
    let heartbeat = report.as_ref().and_then(Report::heartbeat);
    let warnings = report.as_ref().and_then(Report::warnings_in_short);
    let is_alert = report
        .iter()
        .flat_map(Report::warnings)
        .any(|it| !it.is_advice);
    let (code, verdict) = match (&failure, warnings) {
        (Some(failure), _) => of_failure(failure),
        (None, Some(warnings)) if is_alert => (1, format!("WARNING - {warnings}")),
        (None, advice) => {
            let advice = advice.map_or_default(|it| format!("; {it}"));
            let app = report.as_ref().and_then(Report::app).unwrap_or_default();
            (0, format!("OK - {} is well{advice}", escaped(app)))
        }
    };
    let verdict = verdict.replace('|', "/");
    let limit = |limit: Option<Duration>| limit.map_or_default(|limit| millis(limit).to_string());
    let measured = heartbeat.map_or_default(|heartbeat| {
        let (warn, critical) = (limit(args.warn), limit(args.critical));
        format!(" | rtt={}ms;{warn};{critical};0", heartbeat.max_ms)
    });
    output.plain(format_args!("NACP {verdict}{measured}"))?;
    Err(Stop::Status(code))
}

fn of_failure(failure: &Failure) -> (u8, String) {
    let (code, word) = match failure.exit {
        Exit::Usage | Exit::Local | Exit::Interrupted => (NAGIOS_UNKNOWN, "UNKNOWN"),
        Exit::Fine
        | Exit::SaidNo
        | Exit::CannotConnect
        | Exit::Refused
        | Exit::TimedOut
        | Exit::LinkLost
        | Exit::Violation => (2, "CRITICAL"),
    };
    (code, format!("{word} - {}", failure.message))
}
