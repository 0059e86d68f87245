//! Deletes finished jobs.

use clap::Args;
use nacp::hub::BulkAction;

use crate::client::jobs::selection::{self, SelectionArgs};
use crate::error::failure::Stop;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli delete run-7                          one job
  nacp-cli delete --batch june --yes             the finished jobs of a batch
  nacp-cli delete --name train --failed --dry-run

It removes the jobs with their outcomes and logs, so that their keys can run
again, also if the outcomes have been evicted. A selection needs a hub; a
worker deletes by key. Unfinished jobs remain: abort them first. With
--batch, a job that another batch has too only leaves this one. A selection
needs --yes or a confirmation, and another user's job --yes or its id. The
exit code is 1 if a job was denied.";

/// Delete finished jobs
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES, override_usage = "nacp-cli delete [OPTIONS] [TARGET] [JOB]")]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    jobs: SelectionArgs,
}

pub(crate) async fn run(
    args: DeleteArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    selection::run(BulkAction::Delete, &args.jobs, output, interrupt).await
}
