//! `pause`, `resume` and `abort`.

use clap::Args;
use nacp::hub::BulkAction;
use nacp::jobs::Signal;
use serde::Serialize;

use crate::client::dial::{Plan, Session};
use crate::client::jobs::control::{Steered, carry_out};
use crate::client::jobs::history::History;
use crate::client::jobs::lookup::JobArgs;
use crate::client::jobs::selection::{self, SelectionArgs};
use crate::client::options::DialArgs;
use crate::client::words::Words;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli pause cat-1                     by its key
  nacp-cli resume host:7420 cat-1          at a specific app
  nacp-cli pause --queue transcode         start no more jobs of this name
  nacp-cli resume --queue transcode
  nacp-cli pause --schedule nightly        make no more jobs for its ticks

The command succeeds once the job has paused or resumed, regardless of which
caller started it. If the job has finished first, the exit code is 1. At a hub,
a job's key and the permission to run it suffice. Other implementations need the
full request id, and do not report the effect.

A hub's paused queue accepts jobs and lets running ones continue. A paused
schedule makes up no ticks. Both stay paused across restarts.";

const ABORT_EXAMPLES: &str = "\
Examples:
  nacp-cli abort cat-1                     by its key
  nacp-cli abort --batch june --yes        the unfinished jobs of a batch
  nacp-cli abort host:7420 transcode       by its name, if that is unique

The command succeeds once the job has ended as aborted, regardless of which
caller started it. If the job has finished first, the exit code is 1. At a hub,
a job's key and the permission to run it suffice. Other implementations need the
full request id, and do not report the effect.

Without a job, --batch, --name and --stage select jobs of a hub. A selection
needs --yes or a confirmation, and does not wait for running jobs to stop. With
--batch, a job that another batch has too only leaves this one. The exit code
is 1 if a job was denied.";

/// Abort a job, or a selection of jobs
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = ABORT_EXAMPLES,
    override_usage = "nacp-cli abort [OPTIONS] [TARGET] [JOB]"
)]
pub(crate) struct AbortArgs {
    #[command(flatten)]
    jobs: SelectionArgs,
}

/// The arguments of `pause` and `resume`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct SteerArgs {
    /// The job's key, id or unique name, as in `nacp-cli jobs`
    #[arg(required_unless_present_any = ["queue", "schedule"])]
    pub(crate) job: Option<String>,

    /// The last of two words, of which the first is a target.
    #[arg(hide = true)]
    pub(crate) last: Option<String>,

    /// The job's name, if several jobs have this key
    #[arg(long)]
    pub(crate) name: Option<String>,

    /// The hub's queue of this job name, instead of a job
    #[arg(long, value_name = "NAME", conflicts_with_all = ["name", "last"])]
    pub(crate) queue: Option<String>,

    /// The hub's schedule with this id, instead of a job
    #[arg(long, value_name = "ID", conflicts_with_all = ["name", "last", "queue"])]
    pub(crate) schedule: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

#[derive(Serialize)]
struct Switched<'a> {
    app: &'a str,
    #[serde(flatten)]
    switch: Switch<'a>,
    is_paused: bool,
}

/// What a hub can pause besides a job.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
enum Switch<'a> {
    Queue(&'a str),
    Schedule(&'a str),
}

pub(crate) async fn abort(
    AbortArgs { jobs }: AbortArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    match jobs.single() {
        Some(job) => control(("abort", "aborted"), job, Signal::Abort, output, interrupt).await,
        None => selection::run(BulkAction::Abort, &jobs, output, interrupt).await,
    }
}

/// Pauses or resumes a job, a queue or a schedule. `name` is the command and `done` its past participle.
pub(crate) async fn run(
    (name, done): (&'static str, &'static str),
    args: SteerArgs,
    signal: Signal,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let queue = args.queue.as_deref().map(Switch::Queue);
    let Some(switch) = queue.or_else(|| args.schedule.as_deref().map(Switch::Schedule)) else {
        let job = JobArgs {
            job: args.job.unwrap_or_default(),
            last: args.last,
            name: args.name,
            dial: args.dial,
        };
        return control((name, done), job, signal, output, interrupt).await;
    };
    let (kind, id) = match switch {
        Switch::Queue(name) => ("queue", name),
        Switch::Schedule(id) => ("schedule", id),
    };
    let target = args.job.map(|word| word.parse()).transpose();
    let target =
        target.map_err(|_| Failure::usage(format!("--{kind} cannot be combined with a job")))?;
    let plan = Plan::new(&args.dial, target.as_ref())?;
    History::with(name, &plan, output.notes(), interrupt, async |history| {
        let (app, is_paused) = (&history.app, signal == Signal::Pause);
        let node = &history.session.node;
        let send = || async move {
            match switch {
                Switch::Queue(name) => node.set_queue_paused(app, name, is_paused).await,
                Switch::Schedule(id) => node.set_schedule_paused(app, id, is_paused).await,
            }
        };
        history
            .request(send)
            .await
            .map_err(|failure| match failure.kind() {
                Some("not-found") => failure.hint(format!("`nacp-cli queues` lists the {kind}s")),
                _ => failure,
            })?;
        output.word(format_args!("{done} the {kind} {}", escaped(id)))?;
        let switched = Switched {
            app: app.as_str(),
            switch,
            is_paused,
        };
        Ok(output.document(name, switched, None)?)
    })
    .await
}

async fn control(
    (name, done): (&'static str, &'static str),
    args: JobArgs,
    signal: Signal,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let words = Words::new(&args.job, args.last.as_deref())?;
    let plan = &Plan::new(&args.dial, words.target.as_ref())?;
    let mut steered = Steered::new(words.name, args.name.as_deref());
    let is_abort = signal == Signal::Abort;
    let deadline = plan.deadline();
    let sending = Session::once(name, plan, interrupt, async |session| {
        let app = steered.connect(session, deadline).await?;
        carry_out(name, signal, session, plan, deadline, &app, &mut steered).await
    });
    let ended = sending.await;
    if ended.is_ok() {
        if is_abort && steered.found.is_some() && steered.stage.is_none() {
            let warning =
                "the job has ended, but the app does not report whether it finished first";
            output.notes().warning(warning);
        }
        output.word(steered.summary(done))?;
        if let Some(warning) = &steered.still_delayed {
            output.notes().warning(warning);
        }
    }
    output.document(name, steered, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}
