//! Checks an app's health in stages, once or repeatedly.

mod bug_report;
mod nagios;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;
use tokio::time::sleep;

use crate::client::dial::Plan;
use crate::client::options::DialArgs;
use crate::client::probe::{self, Checks, Found, Mode, Report, Scope};
use crate::client::target::Target;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Output, Tone};
use crate::ui::typed_options::TypedOptions;
use crate::value::argument::argument;
use crate::value::duration::duration;

const EXAMPLES: &str = "\
Examples:
  nacp-cli probe                          the app that `nacp-cli serve` runs
  nacp-cli probe host:7420                any app at this address
  nacp-cli probe weather@[::1]:7420       a specific app
  nacp-cli probe --watch host:7420        repeat, one line per probe
  nacp-cli probe -q --ability today host:7420  for cron and Kubernetes
  nacp-cli probe --nagios -w 50ms -c 500ms host:7420
  nacp-cli probe --resume host:7420       test session resumption

With -q only failures are printed. With --nagios the exit code is 0 OK, 1
WARNING, 2 CRITICAL or 3 UNKNOWN. Otherwise the usual exit codes apply, with 1
if -c or --ability fails, or if the app drains or its store fails. A NASDK
app responds only if the target includes its id: APP@HOST:PORT.";

/// Check an app's health and diagnose failures
#[derive(Debug, Clone, Default, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ProbeArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Number of heartbeats to send
    #[arg(short = 'n', long, default_value_t = 10, value_name = "N")]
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

    /// Also call each --ability with this argument: JSON, @FILE, or -
    #[arg(
        short,
        long,
        value_name = "JSON",
        requires = "ability",
        allow_hyphen_values = true,
        hide_short_help = true
    )]
    pub(crate) data: Option<String>,

    /// Disconnect and reconnect to check that the session resumes
    #[arg(long, hide_short_help = true)]
    pub(crate) resume: bool,

    /// Repeat at this interval [default: 5s]
    #[arg(
        long,
        value_name = "TIME",
        num_args = 0..=1,
        default_missing_value = "5s",
        require_equals = true,
        value_parser = duration
    )]
    pub(crate) watch: Option<Duration>,

    /// Use the output format and exit codes of a Nagios plugin
    #[arg(long, conflicts_with = "watch", hide_short_help = true)]
    pub(crate) nagios: bool,

    /// Write a bug report, without payloads or secrets
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub(crate) report: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

pub(crate) async fn run(
    args: ProbeArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    if args.nagios {
        output.hush();
        let found = begin(&args, output, interrupt).await;
        return nagios::conclude(&args, found, output);
    }
    let (report, failure) = begin(&args, output, interrupt).await?;
    conclude(&report, failure, output)
}

/// Probes once, or again and again up to the last time.
async fn begin(
    args: &ProbeArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Found, Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    TypedOptions::check(|typed| {
        probe::find_unused_thresholds(args.warn, args.critical, plan.timeout, typed);
    });
    let argument = match &args.data {
        Some(data) => Some(argument(Some(data), plan.timeout, output.notes(), interrupt).await?),
        None => None,
    };
    let scope = Scope {
        plan,
        checks: Checks {
            count: args.count,
            warn: args.warn,
            critical: args.critical,
            abilities: args.ability.clone(),
            resume: args.resume,
        },
        mode: args.watch.map_or(Mode::Shown, |_| Mode::Silent),
        argument,
    };
    output.row(&[&"stage", &"status", &"ms", &"detail", &"hint"])?;
    output.word(format_args!("probing {}", scope.plan.target))?;
    loop {
        let (report, failure) = probe::once(&scope, output, interrupt).await?;
        if let Some(path) = &args.report {
            write_to(path, &bug_report::text(&report, failure.as_ref()))?;
        }
        let ends = failure.as_ref().is_some_and(Failure::ends_everything);
        let Some(pause) = args.watch.filter(|_| !ends) else {
            return Ok((report, failure));
        };
        let time = humantime::format_rfc3339_seconds(SystemTime::now());
        output.human(format_args!(
            "{time}  {}",
            in_short(&report, failure.as_ref())
        ))?;
        output.document("probe", &report, failure.as_ref())?;
        if output.is_closed() {
            return Ok((report, failure));
        }
        tokio::select! {
            () = sleep(pause) => {}
            () = interrupt.times(1) => return Err(Stop::Told(Failure::interrupted("probe"))),
        }
    }
}

fn write_to(path: &Path, text: &str) -> Result<(), Failure> {
    fs::write(path, text).map_err(|error| {
        Failure::local(
            "report",
            format!("cannot write {}: {error}", path.display()),
        )
    })
}

/// For people: how the peer is, in a few words.
fn in_short(report: &Report, failure: Option<&Failure>) -> String {
    if let Some(failure) = failure {
        let word = Tone::Bad.paint("FAIL");
        return format!("{word}  {}: {}", failure.stage, failure.message);
    }
    let (tone, word, detail) = match (report.warnings_in_short(), report.heartbeat()) {
        (Some(warnings), _) => (Tone::Doubtful, "warn", warnings),
        (None, Some(heartbeat)) => (Tone::Good, "ok", heartbeat.in_short()),
        (None, None) => (Tone::Good, "ok", String::new()),
    };
    format!("{}  {detail}", tone.paint(format!("{word:<4}")))
}

fn conclude(report: &Report, failure: Option<Failure>, output: &mut Output) -> Result<(), Stop> {
    output.document("probe", report, failure.as_ref())?;
    if let Some(failure) = failure {
        return Err(Stop::Told(failure));
    }
    let (tone, verdict) = match report.warnings().count() {
        0 => (Tone::Good, "the app is healthy".to_owned()),
        1 => (
            Tone::Doubtful,
            "the app responds, with 1 warning".to_owned(),
        ),
        many => (
            Tone::Doubtful,
            format!("the app responds, with {many} warnings"),
        ),
    };
    Ok(output.word(tone.paint(verdict))?)
}
