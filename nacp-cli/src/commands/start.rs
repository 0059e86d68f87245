//! Ends the delays of jobs, or runs a schedule once.

use clap::Args;
use nacp::hub::BulkAction;
use serde::Serialize;

use crate::client::dial::Plan;
use crate::client::jobs::history::History;
use crate::client::jobs::record::Record;
use crate::client::jobs::selection::{self, SelectionArgs};
use crate::client::jobs::title;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli start run-11                          end its delay or backoff now
  nacp-cli start --schedule nightly              one extra run of a schedule
  nacp-cli start --batch june --yes              the delayed jobs of a batch

This needs a hub, and returns once the job is queued: limits and rates still
apply. It skips a job that waits for a batch. A selection needs --yes or a
confirmation. The exit code is 1 if a job was denied.

A schedule's extra run is refused while its previous job is unfinished.";

/// End the delay of jobs, or run a schedule now
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES, override_usage = "nacp-cli start [OPTIONS] [TARGET] [JOB]")]
pub(crate) struct StartArgs {
    /// Submit one extra job of this schedule
    #[arg(
        long,
        value_name = "ID",
        conflicts_with_all = ["last", "batch", "name", "failed", "stage", "dry_run"]
    )]
    schedule: Option<String>,

    #[command(flatten)]
    jobs: SelectionArgs,
}

#[derive(Serialize)]
struct Started<'a> {
    app: &'a str,
    schedule: &'a str,
    job: Record,
}

pub(crate) async fn run(
    StartArgs { schedule, jobs }: StartArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let Some(schedule) = &schedule else {
        return selection::run(BulkAction::Start, &jobs, output, interrupt).await;
    };
    let target = jobs.job.map(|word| word.parse()).transpose();
    let target = target.map_err(|_| Failure::usage("--schedule cannot be combined with a job"))?;
    let plan = Plan::new(&jobs.dial, target.as_ref())?;
    History::with("start", &plan, output.notes(), interrupt, async |history| {
        let (node, app) = (&history.session.node, &history.app);
        let job = history.request(|| node.start_schedule(app, schedule)).await;
        let job = job.map_err(|failure| match (failure.kind(), &*failure.reason) {
            (Some("not-found"), _) => failure.hint("`nacp-cli queues` lists the schedules"),
            (None, "processor-rejected") => failure.hint("`nacp-cli jobs` lists unfinished jobs"),
            _ => failure,
        })?;
        let title = title(&job.name, job.key.as_deref());
        output.word(format_args!("queued {title}"))?;
        let started = Started {
            app: app.as_str(),
            schedule,
            job: job.into(),
        };
        Ok(output.document("start", started, None)?)
    })
    .await
}
