//! Lists the jobs of a hub or worker.

mod listing;

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use nacp::{AppId, JobInfo, JobStage};
use serde::Serialize;
use tokio::time::Instant;

use crate::client::dial::{Plan, Session};
use crate::client::jobs::history::{History, PAGE};
use crate::client::jobs::{HEAD, Job, connect_native};
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Notes, Output, table};
use crate::value::duration::duration;

const EXAMPLES: &str = "\
Examples:
  nacp-cli jobs host:7420                unfinished jobs, oldest first
  nacp-cli jobs --failed --since 12h     last night's failures
  nacp-cli jobs --all --name train       finished jobs too
  nacp-cli jobs --watch                  live, with progress bars

With any filter, or with --watch, jobs are listed newest first. Only a hub lists
finished jobs, attempts and workers. Other commands identify a job by its key,
by the first column, or by its name if that is unique.";

/// List the jobs of a hub or worker
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct JobsArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Include finished jobs
    #[arg(short, long)]
    pub(crate) all: bool,

    /// List only failed jobs
    #[arg(long, conflicts_with = "stage")]
    pub(crate) failed: bool,

    /// List only jobs in these stages
    #[arg(long, value_delimiter = ',', value_parser = stage(), hide_short_help = true)]
    pub(crate) stage: Vec<JobStage>,

    /// List jobs submitted within this time, finished or not
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) since: Option<Duration>,

    /// List only jobs of this name
    #[arg(long, hide_short_help = true)]
    pub(crate) name: Option<String>,

    /// List at most this many jobs [default: 1000; with --watch: 100]
    #[arg(short = 'n', long, value_name = "N", hide_short_help = true)]
    pub(crate) limit: Option<NonZeroUsize>,

    /// Refresh every second until interrupted
    #[arg(short, long)]
    pub(crate) watch: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

impl JobsArgs {
    /// Returns whether an option selects the listing in the form of the job history.
    pub(crate) const fn needs_history(&self) -> bool {
        self.all
            || self.failed
            || self.watch
            || !self.stage.is_empty()
            || self.since.is_some()
            || self.name.is_some()
            || self.limit.is_some()
    }
}

fn stage() -> impl TypedValueParser<Value = JobStage> {
    PossibleValuesParser::new([
        "queued",
        "delayed",
        "paused",
        "running",
        "succeeded",
        "failed",
        "aborted",
    ])
    .try_map(|name| serde_json::from_value::<JobStage>(name.into()))
}

#[derive(Serialize)]
struct Listed<'a> {
    app: &'a str,
    jobs: Vec<Job>,
    /// Whether a hub may have more jobs than it lists at once.
    truncated: bool,
}

pub(crate) async fn run(
    args: JobsArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let notes = output.notes();
    if args.needs_history() {
        return History::with("jobs", &plan, notes, interrupt, async |history| {
            listing::run(history, &args, output).await
        })
        .await;
    }
    let listing = Session::once("jobs", &plan, interrupt, async |session| {
        list(session, &plan, notes).await
    });
    let (app, jobs, truncated) = listing.await?;
    let jobs: Vec<_> = jobs.iter().map(Job::new).collect();
    output.row(&[
        &"id",
        &"name",
        &"key",
        &"from",
        &"age_ms",
        &"state",
        &"progress",
    ])?;
    for job in &jobs {
        job.row(output)?;
    }
    if jobs.is_empty() {
        notes.note(format_args!("no unfinished job is visible at {app}"));
    }
    for line in table(HEAD, jobs.iter().map(Job::cells), output.width()) {
        output.human(line)?;
    }
    for job in &jobs {
        if let Some(why) = &job.quarantined {
            let (title, why) = (job.title(), escaped(why));
            output.notes().note(format_args!(
                "{title} is quarantined: {why}; `nacp-cli resume` retries it"
            ));
        }
    }
    let app = app.as_str();
    Ok(output.document(
        "jobs",
        Listed {
            app,
            jobs,
            truncated,
        },
        None,
    )?)
}

async fn list(
    session: &Session,
    plan: &Plan,
    notes: Notes,
) -> Result<(AppId, Vec<JobInfo>, bool), Failure> {
    let deadline = plan.deadline();
    let app = connect_native("jobs", session, deadline).await?;
    let jobs = session
        .answer("jobs", deadline, session.node.jobs(&app))
        .await?;
    let truncated = jobs.len() >= PAGE && is_hub(session, &app, deadline).await;
    if truncated {
        notes.warning(format_args!(
            "only the oldest {PAGE} jobs are listed; --limit lists more"
        ));
    }
    Ok((app, jobs, truncated))
}

async fn is_hub(session: &Session, app: &AppId, deadline: Instant) -> bool {
    session
        .answer("jobs", deadline, session.node.queues(app))
        .await
        .is_ok()
}
