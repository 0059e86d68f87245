//! Queues failed or aborted jobs again.

use clap::Args;
use nacp::hub::{BulkAction, JobStage};
use serde::Serialize;

use crate::client::jobs::lookup::with_job;
use crate::client::jobs::record::Record;
use crate::client::jobs::selection::{self, SelectionArgs};
use crate::client::jobs::{scheduling, title};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli retry run-8                           from its last checkpoint
  nacp-cli retry --batch june --failed --yes     the failures of a batch
  nacp-cli retry host:7420 run-9 --from-start

This needs a hub, and returns once the job is queued. Without a hub, call the
job again with the same key and argument. A job keeps its start time and waits
for its --after batch again, with a warning; `nacp-cli start` ends a delay.

Without a job, --batch, --name, --failed and --stage select jobs. A selection
needs --yes or a confirmation. The exit code is 1 if a job was denied.";

/// Queue failed or aborted jobs again
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES, override_usage = "nacp-cli retry [OPTIONS] [TARGET] [JOB]")]
pub(crate) struct RetryArgs {
    /// Discard the job's checkpoint
    #[arg(long)]
    pub(crate) from_start: bool,

    #[command(flatten)]
    pub(crate) jobs: SelectionArgs,
}

#[derive(Serialize)]
struct Retried<'a> {
    app: &'a str,
    job: Record,
}

pub(crate) async fn run(
    args: RetryArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let Some(job) = args.jobs.single() else {
        let action = match args.from_start {
            true => BulkAction::RetryFromStart,
            false => BulkAction::Retry,
        };
        return selection::run(action, &args.jobs, output, interrupt).await;
    };
    with_job(
        "retry",
        &job,
        output,
        interrupt,
        async |history, job, output| {
            if !matches!(job.stage, JobStage::Failed | JobStage::Aborted) {
                let message = format!(
                    "only a failed or aborted job can be retried; its stage is `{}`",
                    job.stage
                );
                let failure = Failure::new(Exit::SaidNo, "retry", "processor-rejected", message);
                let hint = scheduling::still_delayed(&job).unwrap_or_else(|| {
                    "to run the same work again, call it with a new key".to_owned()
                });
                return Err(failure.hint(hint).into());
            }
            let job = history
                .request(|| {
                    history
                        .session
                        .node
                        .retry_job(&history.app, &job, args.from_start)
                })
                .await
                .map_err(|failure| match &*failure.reason {
                    "forbidden" => failure.hint(selection::RETRY_NEEDS),
                    _ => failure,
                })?;
            let title = title(&job.name, job.key.as_deref());
            if let Some(warning) = scheduling::still_delayed(&job) {
                output.word(format_args!("retried {title}"))?;
                output.notes().warning(warning);
            } else {
                output.word(format_args!("queued {title}"))?;
            }
            Ok(output.document(
                "retry",
                Retried {
                    app: history.app.as_str(),
                    job: job.into(),
                },
                None,
            )?)
        },
    )
    .await
}
