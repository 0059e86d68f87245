//! A brief probe with a verdict for monitoring systems.

mod verdict;

use std::time::Duration;

use crate::args::{CheckArgs, CheckFormat, ProbeArgs};
use crate::cmd::probe::{self, Mode};
use crate::dial::Plan;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::latency::millis;
use crate::output::{Format, Output};

use verdict::{Level, Verdict};

pub(crate) async fn run(
    args: CheckArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let format = match (args.format, output.format()) {
        (Some(format), _) => format,
        (None, Format::Json | Format::Ndjson) => CheckFormat::Json,
        (None, Format::Human | Format::Csv) => CheckFormat::Text,
    };
    if format == CheckFormat::Json && output.is_human() {
        output.set_format(Format::Json);
    }
    let verdict = match judge(&args, output, interrupt).await {
        Ok(verdict) => verdict,
        Err(Stop::Failed(failure))
            if failure.exit == Exit::Usage && format != CheckFormat::Nagios =>
        {
            return Err(failure.into());
        }
        Err(Stop::Failed(failure)) => Verdict::unknown(&args, failure),
        Err(stop) => return Err(stop),
    };
    match format {
        CheckFormat::Text => output.plain(&verdict)?,
        CheckFormat::Json => output.document("check", &verdict, verdict.failure())?,
        CheckFormat::Nagios => {
            output.plain(verdict.nagios())?;
            return Err(Stop::Status(verdict.level().nagios()));
        }
        CheckFormat::Prometheus => output.plain(verdict.prometheus().trim_end())?,
    }
    match verdict.into_failure() {
        Some(failure) => Err(Stop::Told(failure)),
        None => Ok(()),
    }
}

async fn judge(
    args: &CheckArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Verdict, Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let mut verdict = Verdict::new(args, plan.target.to_string());
    let probe = ProbeArgs {
        count: args.count,
        ability: args.ability.clone(),
        ..ProbeArgs::default()
    };
    let (report, failure) = probe::examine(plan, &probe, Mode::Brief, output, interrupt).await?;
    let slowest = report.heartbeat().map(|summary| summary.max_ms);
    verdict.measured(report.app(), slowest);
    let exceeds = |limit: Option<Duration>| {
        let (ms, limit) = slowest.zip(limit)?;
        (ms > millis(limit)).then(|| format!("a heartbeat took {ms} ms, more than {limit:?}"))
    };
    if let Some(failure) = failure {
        verdict.fail(failure);
    } else if let Some(message) = exceeds(args.critical) {
        verdict.fail(Failure::new(Exit::SaidNo, "heartbeat", "too-slow", message));
    } else if let Some(message) = exceeds(args.warn) {
        verdict.raise(Level::Warning, message);
    }
    Ok(verdict)
}
