//! `result`, `logs` and `retry`, which act on one job of the history.

use nacp::{JobRecord, JobStage};
use serde::Serialize;

use super::history::{History, lacks_history};
use super::log;
use super::record::Record;
use super::{no_such_job, title};
use crate::args::{JobArgs, LogsArgs, ResultArgs, RetryArgs, Words};
use crate::cmd::call::Call;
use crate::dial::Plan;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;

#[derive(Serialize)]
struct Retried<'a> {
    app: &'a str,
    job: Record,
}

pub(crate) async fn result(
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
            } in candidates(&history, words.name, args.job.name.as_deref()).await?
            {
                if args.no_wait && is_unfinished {
                    let failure = Failure::timed_out(
                        "result",
                        format!("{} has not finished", title(&name, Some(&key))),
                    );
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
    };
    Ok(names.into_iter().map(candidate).collect())
}

pub(crate) async fn logs(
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
            log::print(&history, &job, output).await
        },
    )
    .await
}

pub(crate) async fn retry(
    args: RetryArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    with_job(
        "retry",
        &args.job,
        output,
        interrupt,
        async |history, job, output| {
            if !matches!(job.stage, JobStage::Failed | JobStage::Aborted) {
                let message = format!(
                    "only a failed or aborted job can be retried; its stage is `{}`",
                    job.stage
                );
                let failure = Failure::new(Exit::SaidNo, "retry", "processor-rejected", message);
                return Err(failure
                    .hint("to run the same work again, call it with a new key")
                    .into());
            }
            let job = history
                .request(|| {
                    history
                        .session
                        .node
                        .retry_job(&history.app, &job, args.from_start)
                })
                .await?;
            output.word(format_args!(
                "queued {}",
                title(&job.name, job.key.as_deref())
            ))?;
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

async fn with_job(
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
