//! Lists the jobs of a hub or worker.

mod listing;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use nacp::AppId;
use nacp::hub::{JobQuery, JobRecord, JobStage};
use nacp::jobs::JobInfo;
use serde::Serialize;
use tokio::time::Instant;

use crate::client::dial::{Plan, Session};
use crate::client::jobs::history::{History, PAGE, UNFINISHED};
use crate::client::jobs::scheduling::Scheduling;
use crate::client::jobs::selection::stage;
use crate::client::jobs::waiting::{DELAY, DEPENDENCY};
use crate::client::jobs::{HEAD, Job, connect_native};
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Notes, Output, table};
use crate::value::duration::duration;
use crate::value::label;

const EXAMPLES: &str = "\
Examples:
  nacp-cli jobs host:7420                unfinished jobs, oldest first
  nacp-cli jobs --failed --since 12h     last night's failures
  nacp-cli jobs --all --name train       finished jobs too
  nacp-cli jobs --watch                  live, with progress bars

With any filter, or with --watch, jobs are listed newest first. Only a hub lists
finished jobs, attempts and workers, and says why a job waits. Other commands
identify a job by its key, by the first column, or by its name if unique.";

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

    /// List only the jobs of this batch
    #[arg(long, value_name = "NAME", value_parser = label::batch, hide_short_help = true)]
    pub(crate) batch: Option<String>,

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
            || self.batch.is_some()
            || self.limit.is_some()
    }
}

#[derive(Serialize)]
struct Listed<'a> {
    app: &'a str,
    jobs: Vec<Entry>,
    /// Whether a hub may have more jobs than it lists at once.
    truncated: bool,
}

/// An unfinished job, with what a hub's record adds to it.
#[derive(Serialize)]
struct Entry {
    #[serde(flatten)]
    job: Job,
    #[serde(flatten)]
    scheduling: Option<Scheduling>,
    #[serde(skip)]
    is_delayed: bool,
}

impl Entry {
    fn new(job: &JobInfo, record: Option<&JobRecord>) -> Self {
        Self {
            job: Job::new(job),
            scheduling: record.map(Scheduling::from),
            is_delayed: match job.wait_reason.as_deref() {
                Some(reason) => matches!(reason, DELAY | DEPENDENCY),
                None => record.is_some_and(|record| record.stage == JobStage::Delayed),
            },
        }
    }

    fn cells(&self) -> [String; 8] {
        let mut cells = self.job.cells();
        if self.is_delayed {
            let [.., state, _] = &mut cells;
            *state = JobStage::Delayed.to_string();
        }
        let (unknown, reason) = (Scheduling::default(), self.job.wait_reason.as_deref());
        let scheduling = self.scheduling.as_ref().unwrap_or(&unknown);
        let phrases = scheduling.phrases(false, reason);
        appended(cells, escaped(phrases.collect::<Vec<_>>().join("; ")))
    }
}

fn appended<T>([a, b, c, d, e, f, g]: [T; 7], last: T) -> [T; 8] {
    [a, b, c, d, e, f, g, last]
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
    output.row(&[
        &"id",
        &"name",
        &"key",
        &"from",
        &"age_ms",
        &"state",
        &"progress",
        &"wait_reason",
    ])?;
    for Entry { job, .. } in &jobs {
        job.row(output)?;
    }
    if jobs.is_empty() {
        notes.note(format_args!("no unfinished job is visible at {app}"));
    }
    let head = appended(HEAD, "SCHEDULING");
    for line in table(head, jobs.iter().map(Entry::cells), output.width()) {
        output.human(line)?;
    }
    for Entry { job, .. } in &jobs {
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
) -> Result<(AppId, Vec<Entry>, bool), Failure> {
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
    // The history begins with the newest jobs, so it would not cover a truncated list.
    let records = match jobs.len() {
        1..PAGE => records(session, plan, &app).await,
        _ => Vec::new(),
    };
    let records: HashMap<_, _> = records.iter().map(|job| (&job.id, job)).collect();
    let entry = |job: &JobInfo| Entry::new(job, records.get(&job.id).copied());
    Ok((app, jobs.iter().map(entry).collect(), truncated))
}

/// Returns the records of the unfinished jobs, which only a hub has.
async fn records(session: &Session, plan: &Plan, app: &AppId) -> Vec<JobRecord> {
    let history = History {
        command: "jobs",
        session,
        plan,
        app: app.clone(),
        follows: false,
    };
    let mut query = JobQuery::default();
    query.stages = UNFINISHED.to_vec();
    history.list(query, PAGE).await.unwrap_or_default()
}

async fn is_hub(session: &Session, app: &AppId, deadline: Instant) -> bool {
    session
        .answer("jobs", deadline, session.node.queues(app))
        .await
        .is_ok()
}
