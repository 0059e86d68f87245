//! `pause`, `resume` and `abort`.

use clap::Args;
use nacp::Signal;

use crate::client::dial::{Plan, Session};
use crate::client::jobs::control::{Steered, carry_out};
use crate::client::options::DialArgs;
use crate::client::words::Words;
use crate::error::failure::Stop;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli pause cat-1                     by its key
  nacp-cli resume host:7420 cat-1          at a specific app
  nacp-cli abort host:7420 transcode       by its name, if that is unique

The command succeeds once the job has paused, resumed or ended as aborted,
regardless of which caller started it. If the job has finished first, the exit
code is 1. At a hub, a job's key and the permission to run it suffice. Other
implementations need the full request id, and do not report the effect.";

/// The arguments of `pause`, `resume` and `abort`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct SteerArgs {
    /// The job's key, id or unique name, as in `nacp-cli jobs`
    pub(crate) job: String,

    /// The last of two words, of which the first is a target.
    #[arg(hide = true)]
    pub(crate) last: Option<String>,

    /// The job's name, if several jobs have this key
    #[arg(long)]
    pub(crate) name: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// Pauses, resumes or aborts a job. `name` is the command and `done` its past participle.
pub(crate) async fn run(
    (name, done): (&'static str, &'static str),
    args: SteerArgs,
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
    }
    output.document(name, steered, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}
