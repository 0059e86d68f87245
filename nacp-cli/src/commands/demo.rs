//! Runs a job through a disconnect and a crash of its worker, and verifies the outcome.
//!
//! ```text
//! caller (this process) -- TCP -- relay (this process) -- TCP -- worker (child process) -- job store (file)
//! ```

mod findings;
mod process;
mod relay;
mod scenario;
mod view;
mod worker;

use std::fmt;
use std::path::PathBuf;

use clap::Args;

use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use findings::Findings;
use process::Process;
use view::View;

const EXAMPLES: &str = "\
Examples:
  nacp-cli demo          about ten seconds; needs no set-up

It starts a worker process on a free loopback port, probes it, and runs a job.
Meanwhile it cuts the connection, then kills and restarts the worker. It
verifies the replay and the result, and exits with 1 if either is wrong. The
worker and its temporary job store are removed at the end, also after Ctrl-C.";

/// Watch a job survive a disconnect and a crash of its worker
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct DemoArgs {
    /// Run as the demo's worker, with its job store in this folder.
    #[arg(long, hide = true, value_name = "FOLDER")]
    pub(crate) worker: Option<PathBuf>,
}

pub(crate) async fn run(
    args: DemoArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    if let Some(folder) = &args.worker {
        return interrupt.guard("demo", worker::run(folder)).await;
    }
    let mut process = Process::prepare()?;
    let mut findings = Findings::default();
    let mut view = View::new(output);
    let scenario = scenario::run(&mut process, &mut view, &mut findings, interrupt);
    let ended = interrupt.guard("demo", scenario).await;
    view.hide_bar();
    view.output.continue_when_closed();
    let removed = process.remove().map_err(Stop::from);
    let failure = match ended.and(removed) {
        Ok(()) => {
            findings.verify();
            view.verdict(&findings.checks)?;
            findings.failure()
        }
        Err(Stop::Failed(failure)) => Some(failure),
        Err(stop) => return Err(stop),
    };
    output.document("demo", findings, failure.as_ref())?;
    failure.map_or(Ok(()), |failure| Err(Stop::Told(failure)))
}

/// Returns the failure for something that the scenario does not expect.
fn unexpected(what: impl fmt::Display) -> Failure {
    Failure::new(Exit::SaidNo, "demo", "demo-failed", what.to_string())
}

/// Returns a function that converts an error of this machine into a failure.
fn cannot<E: fmt::Display>(action: &str) -> impl Fn(E) -> Failure {
    move |error| Failure::local("demo", format!("cannot {action}: {error}"))
}
