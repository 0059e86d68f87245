//! Changes the priority of waiting jobs.

use clap::Args;
use nacp::hub::BulkAction;

use crate::client::jobs::selection::{self, SelectionArgs};
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli priority 10 run-10                    start this job sooner
  nacp-cli priority -5 --batch june --yes        let other jobs go first

This needs a hub, and changes queued, delayed and paused jobs. A selection needs
--yes or a confirmation. The exit code is 1 if a job was denied.";

/// Change the priority of waiting jobs
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = EXAMPLES,
    override_usage = "nacp-cli priority [OPTIONS] [TARGET] <N> [JOB]",
    allow_negative_numbers = true
)]
pub(crate) struct PriorityArgs {
    /// The new priority; higher starts first, and the default is 0
    #[arg(value_name = "N")]
    first: String,

    #[command(flatten)]
    jobs: SelectionArgs,
}

pub(crate) async fn run(
    PriorityArgs { first, mut jobs }: PriorityArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let has_target = first.contains(':');
    let number = match &mut jobs.job {
        Some(second) if has_target => std::mem::replace(second, first),
        Some(_) | None => first,
    };
    let priority = number.parse().map_err(|_| {
        let failure = Failure::usage(format!("{} is not a valid priority", escaped(&number)));
        failure.hint("write a 32-bit integer before the job, as in `nacp-cli priority 5 run-8`")
    })?;
    selection::run(BulkAction::Prioritize(priority), &jobs, output, interrupt).await
}
