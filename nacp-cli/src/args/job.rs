//! The commands that look up one job, finished or not.

use clap::Args;

use super::DialArgs;

const RESULT: &str = "\
Examples:
  nacp-cli result run-7                        wait for the job if necessary
  nacp-cli result host:7420 run-7 --no-wait    fail if it is unfinished

This never starts a job. The exit code is 1 if the job has failed, was aborted
or is unknown, and 5 if it is unfinished with --no-wait. Progress goes to
standard error. Ctrl-C leaves the job running. --timeout limits the time between
two updates.";

const LOGS: &str = "\
Examples:
  nacp-cli logs run-7
  nacp-cli logs -f host:7420 run-7     until the job has finished

A hub retains the last 64 KiB of a log, across all attempts. Terminal escape
sequences are removed, except with --json. The exit code does not depend on the
job's outcome; use `nacp-cli result` for that.

A line that the job keeps redrawing, such as a progress bar, comes last. With
-f, a terminal shows it in place, and a pipe gets only its final state.";

const RETRY: &str = "\
Examples:
  nacp-cli retry run-8                           from its last checkpoint
  nacp-cli retry host:7420 run-9 --from-start

This needs a hub, and returns once the job is queued. Without a hub, call the
job again with the same key and argument.";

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

/// Print the result of a job
#[derive(Debug, Clone, Args)]
#[command(after_long_help = RESULT, override_usage = "nacp-cli result [OPTIONS] [TARGET] <JOB>")]
pub(crate) struct ResultArgs {
    /// Do not wait for an unfinished job
    #[arg(long)]
    pub(crate) no_wait: bool,

    #[command(flatten)]
    pub(crate) job: JobArgs,
}

/// Print the log of a job
#[derive(Debug, Clone, Args)]
#[command(after_long_help = LOGS, override_usage = "nacp-cli logs [OPTIONS] [TARGET] <JOB>")]
pub(crate) struct LogsArgs {
    /// Keep printing until the job has finished
    #[arg(short, long)]
    pub(crate) follow: bool,

    #[command(flatten)]
    pub(crate) job: JobArgs,
}

/// Queue a failed or aborted job again
#[derive(Debug, Clone, Args)]
#[command(after_long_help = RETRY, override_usage = "nacp-cli retry [OPTIONS] [TARGET] <JOB>")]
pub(crate) struct RetryArgs {
    /// Discard the job's checkpoint
    #[arg(long)]
    pub(crate) from_start: bool,

    #[command(flatten)]
    pub(crate) job: JobArgs,
}
