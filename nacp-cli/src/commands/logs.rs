//! Prints the log of a job.

mod follow;

use clap::Args;
use nacp::hub::JobStage;

use crate::client::jobs::lookup::{JobArgs, with_job};
use crate::error::failure::Stop;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli logs run-7
  nacp-cli logs -f host:7420 run-7     until the job has finished

A hub retains the last 64 KiB of a log, across all attempts. Terminal escape
sequences are removed, except with --json. The exit code does not depend on the
job's outcome; use `nacp-cli result` for that.

A line that the job keeps redrawing, such as a progress bar, comes last. With
-f, a terminal shows it in place, and a pipe gets only its final state.";

/// Print the log of a job
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES, override_usage = "nacp-cli logs [OPTIONS] [TARGET] <JOB>")]
pub(crate) struct LogsArgs {
    /// Keep printing until the job has finished
    #[arg(short, long)]
    pub(crate) follow: bool,

    #[command(flatten)]
    pub(crate) job: JobArgs,
}

pub(crate) async fn run(
    args: LogsArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    with_job(
        "logs",
        &args.job,
        output,
        interrupt,
        async |mut history, job, output| {
            history.follows = args.follow;
            if args.follow && !job.stage.is_finished() && job.stage != JobStage::Running {
                output
                    .notes()
                    .note(format_args!("the job is {}; waiting for output", job.stage));
            }
            follow::print(&history, &job, output).await
        },
    )
    .await
}
