//! Checks an app's health in stages.

mod bug_report;
mod connection;
mod link;
mod nagios;
mod report;
mod resume;
mod stage;
mod stages;

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use nacp::Payload;
use tokio::time::sleep;

use crate::args::ProbeArgs;
use crate::argument::argument;
use crate::dial::Plan;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::{Output, Tone};

pub(crate) use nagios::UNKNOWN;

use report::Report;
use stages::Probe;

/// What to probe, and how far to go.
#[derive(Debug)]
struct Scope<'a> {
    plan: Plan,
    args: &'a ProbeArgs,
    mode: Mode,
    /// The argument with which to call the required abilities, if they are to be called.
    argument: Option<Payload>,
}

/// Which stages run, and whether they are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// All stages, each printed when it ends.
    Shown,
    /// All stages, not printed.
    Silent,
    /// Registration, heartbeats and health only, not printed.
    Brief,
}

/// What a probe found, and what went wrong if something did.
type Found = (Report, Option<Failure>);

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
    let argument = match &args.data {
        Some(data) => Some(argument(Some(data), plan.timeout, interrupt).await?),
        None => None,
    };
    let scope = Scope {
        plan,
        args,
        mode: args.watch.map_or(Mode::Shown, |_| Mode::Silent),
        argument,
    };
    output.row(&[&"stage", &"status", &"ms", &"detail", &"hint"])?;
    output.word(format_args!("probing {}", scope.plan.target))?;
    loop {
        let (report, failure) = once(&scope, output, interrupt).await?;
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
        tokio::select! {
            () = sleep(pause) => {}
            () = interrupt.times(1) => return Err(Stop::Told(Failure::interrupted("probe"))),
        }
    }
}

/// Runs one probe on behalf of another command.
pub(crate) async fn examine(
    plan: Plan,
    args: &ProbeArgs,
    mode: Mode,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Found, Stop> {
    let scope = Scope {
        plan,
        args,
        mode,
        argument: None,
    };
    once(&scope, output, interrupt).await
}

async fn once(
    scope: &Scope<'_>,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Found, Stop> {
    let mut probe = Probe::start(scope).await?;
    let ended = tokio::select! {
        biased;
        () = interrupt.times(1) => probe.interrupted(output),
        ended = probe.go(output) => ended,
    };
    let report = Report::new(&probe, scope, ended.as_ref().err());
    probe.close(interrupt).await;
    let failure = match ended {
        Ok(()) => None,
        Err(Stop::Failed(failure)) => Some(failure),
        Err(stop) => return Err(stop),
    };
    if let Some(path) = &scope.args.report {
        write_to(path, &bug_report::text(&report, failure.as_ref()))?;
    }
    Ok((report, failure))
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
    let (tone, word) = match report.warnings().next() {
        None => (Tone::Good, "ok"),
        Some(_) => (Tone::Doubtful, "warn"),
    };
    let detail = match (report.warnings().next(), report.heartbeat()) {
        (Some(warning), _) => format!("{}: {}", warning.name, warning.hint()),
        (None, Some(heartbeat)) => heartbeat.in_short(),
        (None, None) => String::new(),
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
