//! A brief probe with a verdict for monitoring systems.

mod verdict;

use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::client::dial::Plan;
use crate::client::options::DialArgs;
use crate::client::probe::{self, Checks, Mode};
use crate::client::target::Target;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::latency::millis;
use crate::ui::output::{Format, Output};
use crate::ui::typed_options::TypedOptions;
use crate::value::duration::duration;
use verdict::{Level, Verdict};

const EXAMPLES: &str = r#"Examples:
  nacp-cli check -q weather@host:7420      for cron: exit code only
  nacp-cli check -w 50ms -c 500ms --format nagios host:7420
  nacp-cli check --ability today --format prometheus host:7420

Thresholds apply to the slowest of -n heartbeats. With --format nagios the exit
code is 0 OK, 1 WARNING, 2 CRITICAL or 3 UNKNOWN. Otherwise the usual exit codes
apply, with 1 if -c or --ability fails.

As a Kubernetes probe:
exec: {command: [nacp-cli, check, -q, "127.0.0.1:7420"]}"#;

/// Check an app once, for cron, Kubernetes, Nagios or Prometheus
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct CheckArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Number of heartbeats
    #[arg(short = 'n', long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) count: u32,

    /// Warn if a heartbeat takes longer
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) warn: Option<Duration>,

    /// Fail if a heartbeat takes longer
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) critical: Option<Duration>,

    /// Require this ability; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) ability: Vec<String>,

    /// Output format [default: text]
    #[arg(long, value_enum)]
    pub(crate) format: Option<CheckFormat>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// Who reads the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CheckFormat {
    Text,
    Json,
    Nagios,
    Prometheus,
}

impl CheckArgs {
    pub(crate) fn overrides_json(&self) -> bool {
        self.format.is_some_and(|it| it != CheckFormat::Json)
    }
}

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
    TypedOptions::check(|typed| {
        probe::find_unused_thresholds(args.warn, args.critical, plan.timeout, typed);
    });
    let mut verdict = Verdict::new(args, plan.target.to_string());
    let checks = Checks {
        count: args.count,
        abilities: args.ability.clone(),
        ..Checks::default()
    };
    let (report, failure) = probe::examine(plan, checks, Mode::Brief, output, interrupt).await?;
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
