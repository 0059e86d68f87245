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

use crate::args::DemoArgs;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;

use findings::Findings;
use process::Process;
use view::View;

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
