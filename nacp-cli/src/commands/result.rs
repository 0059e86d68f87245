//! Prints the result of a job.

use clap::Args;

use crate::client::call::Call;
use crate::client::dial::Plan;
use crate::client::jobs::history::{History, lacks_history};
use crate::client::jobs::lookup::JobArgs;
use crate::client::jobs::{no_such_job, scheduling, title};
use crate::client::words::Words;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli result run-7                        wait for the job if necessary
  nacp-cli result host:7420 run-7 --no-wait    fail if it is unfinished

This never starts a job. The exit code is 1 if the job has failed, was aborted
or is unknown, and 5 if it is unfinished with --no-wait. Progress goes to
standard error. Ctrl-C leaves the job running. --timeout limits the time between
two updates.";

/// Print the result of a job
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES, override_usage = "nacp-cli result [OPTIONS] [TARGET] <JOB>")]
pub(crate) struct ResultArgs {
    /// Do not wait for an unfinished job
    #[arg(long)]
    pub(crate) no_wait: bool,

    #[command(flatten)]
    pub(crate) job: JobArgs,
}

pub(crate) async fn run(
    args: ResultArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let words = Words::new(&args.job.job, args.job.last.as_deref())?;
    let plan = Plan::new(&args.job.dial, words.target.as_ref())?;
    History::with(
        "result",
        &plan,
        output.notes(),
        interrupt,
        async |history| {
            for Candidate {
                alias,
                name,
                key,
                is_unfinished,
                why,
            } in candidates(&history, words.name, args.job.name.as_deref()).await?
            {
                if args.no_wait && is_unfinished {
                    let why = why.map_or_default(|why| format!(": {why}"));
                    let message = format!("{} has not finished{why}", title(&name, Some(&key)));
                    let failure = Failure::timed_out("result", message);
                    return Err(failure.hint("omit --no-wait to wait for it").into());
                }
                if Call::result_of(&name, &key)
                    .join(
                        alias.as_deref(),
                        &history.app,
                        history.session,
                        &plan,
                        output,
                        interrupt,
                    )
                    .await?
                {
                    return Ok(());
                }
            }
            Err(no_such_job("result", &history.app, "job", words.name).into())
        },
    )
    .await
}

/// A job that may exist.
struct Candidate {
    /// A key that names the job by its id.
    alias: Option<String>,
    name: String,
    key: String,
    is_unfinished: bool,
    /// Why it waits, if a hub says so.
    why: Option<String>,
}

/// A worker does not list finished jobs, so there the key is tried with each job name that it declares.
async fn candidates(
    history: &History<'_>,
    wanted: &str,
    name: Option<&str>,
) -> Result<Vec<Candidate>, Failure> {
    match history.find(wanted, name).await {
        Ok(job) => {
            // A key is resolved in the reader's scope, where it may name another job. An id needs the permission to watch.
            let aliases = [Some(format!("NApp.id:{}", job.id.to_text())), None];
            let candidate = |alias| {
                Some(Candidate {
                    alias,
                    name: job.name.clone(),
                    key: job.key.clone()?,
                    is_unfinished: !job.stage.is_finished(),
                    why: scheduling::why(&job),
                })
            };
            return Ok(aliases.into_iter().filter_map(candidate).collect());
        }
        Err(failure) if lacks_history(&failure) => {}
        Err(failure) => return Err(failure),
    }
    let names = match name {
        Some(name) => vec![name.to_owned()],
        None => {
            let declared = history
                .request(|| history.session.node.introduce(&history.app))
                .await?;
            declared
                .events
                .iter()
                .map(|job| job.name.to_string())
                .collect()
        }
    };
    let mut unfinished = history.unfinished().await?;
    unfinished.retain(|job| job.key.as_deref() == Some(wanted));
    let candidate = |name| Candidate {
        alias: None,
        is_unfinished: unfinished.iter().any(|job| job.name == name),
        name,
        key: wanted.to_owned(),
        why: None,
    };
    Ok(names.into_iter().map(candidate).collect())
}
