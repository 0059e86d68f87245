//! Finds the one job that a command names in the history.

use clap::Args;
use nacp::hub::JobRecord;

use super::history::History;
use crate::client::dial::Plan;
use crate::client::options::DialArgs;
use crate::client::words::Words;
use crate::error::failure::Stop;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

/// Identifies a job.
#[derive(Debug, Clone, Args)]
pub(crate) struct JobArgs {
    /// The job's key, id or unique name, as in `nacp-cli jobs --all`
    pub(crate) job: String,

    /// The job, if the first word is a target.
    #[arg(hide = true)]
    pub(crate) last: Option<String>,

    /// The job's name, if several jobs have this key
    #[arg(long)]
    pub(crate) name: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

pub(crate) async fn with_job(
    command: &'static str,
    args: &JobArgs,
    output: &mut Output,
    interrupt: &Interrupt,
    work: impl AsyncFnOnce(History<'_>, JobRecord, &mut Output) -> Result<(), Stop>,
) -> Result<(), Stop> {
    let words = Words::new(&args.job, args.last.as_deref())?;
    let plan = Plan::new(&args.dial, words.target.as_ref())?;
    History::with(command, &plan, output.notes(), interrupt, async |history| {
        let job = history.find(words.name, args.name.as_deref()).await?;
        work(history, job, output).await
    })
    .await
}
