//! Checks an app's health in stages.

mod connection;
mod health;
mod link;
mod report;
mod resume;
mod stage;
mod stages;

use std::time::Duration;

use nacp::Payload;

use crate::client::dial::Plan;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::ui::typed_options::TypedOptions;
use stages::Probe;

pub(crate) use report::Report;

/// What to probe, and how far to go.
#[derive(Debug)]
pub(crate) struct Scope {
    pub(crate) plan: Plan,
    pub(crate) checks: Checks,
    pub(crate) mode: Mode,
    /// The argument with which to call the required abilities, if they are to be called.
    pub(crate) argument: Option<Payload>,
}

/// What the app must do to pass.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// The number of heartbeats.
    pub(crate) count: u32,
    /// A slower heartbeat is a warning.
    pub(crate) warn: Option<Duration>,
    /// A slower heartbeat is a failure.
    pub(crate) critical: Option<Duration>,
    pub(crate) abilities: Vec<String>,
    /// Whether the session must resume after a disconnect.
    pub(crate) resume: bool,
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

/// Finds the thresholds that cannot decide a verdict.
pub(crate) fn find_unused_thresholds(
    warn: Option<Duration>,
    critical: Option<Duration>,
    timeout: Duration,
    typed: &mut TypedOptions,
) {
    for (name, threshold) in [("warn", warn), ("critical", critical)] {
        if let Some(threshold) = threshold.filter(|it| *it > timeout) {
            let when = format!(
                "at {threshold:?}, above the --timeout of {timeout:?}; for milliseconds, write a unit as in 50ms"
            );
            typed.unused(&[name], when);
        }
    }
    if critical.is_some() && warn >= critical {
        typed.unused(&["warn"], "unless it is below --critical");
    }
}

/// What a probe found, and what went wrong if something did.
pub(crate) type Found = (Report, Option<Failure>);

/// Runs one probe that calls no ability.
pub(crate) async fn examine(
    plan: Plan,
    checks: Checks,
    mode: Mode,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Found, Stop> {
    let scope = Scope {
        plan,
        checks,
        mode,
        argument: None,
    };
    once(&scope, output, interrupt).await
}

pub(crate) async fn once(
    scope: &Scope,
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
    Ok((report, failure))
}
