//! Runs a worker.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use nacp::AppId;

use crate::client::options::DialArgs;
use crate::client::target::Place;
use crate::error::failure::Stop;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::duration::duration;
use crate::worker::{self, Options, StdoutMode};

const EXAMPLES: &str = r#"Examples:
  nacp-cli work pack --at-most 2 -- gzip -k {file}
  nacp-cli work echo --listen 127.0.0.1:7421 --store jobs.redb -- cat
  nacp-cli work echo -t host:7420 --idle-exit 5m -- cat

Each job runs COMMAND once, without a shell. The job's argument arrives as JSON
on standard input. {field} and {outer.inner} insert one of its values, and
{{field}} is a literal {field}. A value that would make an argument start with
a hyphen is refused; write --option={field} to allow negative numbers.

Exit code 0 means success. Standard output is the result, and standard error is
the log. The program may also use these environment variables:

  NACP_FIFO        write lines such as {"progress":..,"checkpoint":..} here
  NACP_CHECKPOINT  a file with the last committed checkpoint, or null
  NACP_JOB_NAME, NACP_JOB_KEY, NACP_ATTEMPT

SIGTERM, SIGHUP or Ctrl-C drains the worker: programs get SIGTERM, and their
jobs resume from the last checkpoint on the next worker. A second signal kills
them. With --finish-within, programs may finish first; a second signal then
stops them, and a third kills them."#;

/// Run a command for each job
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct WorkArgs {
    /// The job name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,

    /// The program and its arguments, with {field} placeholders
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<OsString>,

    /// Maximum number of concurrent jobs
    #[arg(long, value_name = "N", default_value = "1")]
    pub(crate) at_most: NonZeroUsize,

    /// Exit after this long without a job
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) idle_exit: Option<Duration>,

    /// Once connected, keep redialling after a refusal instead of exiting
    #[arg(long, conflicts_with = "listen", hide_short_help = true)]
    pub(crate) forever: bool,

    /// Take jobs from this hub behind the gateway; repeatable
    ///
    /// A hub supplies checkpoints, so by default a worker trusts only one that it has dialled, and local ones.
    #[arg(
        long = "hub",
        value_name = "NAME",
        conflicts_with = "listen",
        hide_short_help = true
    )]
    pub(crate) hubs: Vec<AppId>,

    /// On a drain, let running programs finish for this long before stopping them
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    pub(crate) finish_within: Option<Duration>,

    /// Time between SIGTERM and SIGKILL when a program is stopped
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10s", hide_short_help = true)]
    pub(crate) kill_after: Duration,

    /// How standard output becomes the result
    #[arg(
        long,
        value_name = "MODE",
        value_enum,
        default_value_t,
        hide_short_help = true
    )]
    pub(crate) stdout: StdoutMode,

    /// Listen for callers instead of connecting to a hub
    ///
    /// Beyond loopback, this requires tls:// and client certificates (--keys).
    #[arg(long, value_name = "ADDRESS", value_parser = Place::to_listen_on, requires = "store", conflicts_with = "auth_file", hide_short_help = true)]
    pub(crate) listen: Option<Place>,

    /// With --listen: the file that stores jobs, checkpoints, logs and results
    #[arg(long, value_name = "FILE", requires = "listen", hide_short_help = true)]
    pub(crate) store: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

pub(crate) async fn run(
    args: WorkArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let options = Options {
        name: args.name,
        command: args.command,
        at_most: args.at_most,
        idle_exit: args.idle_exit,
        forever: args.forever,
        hubs: args.hubs,
        finish_within: args.finish_within,
        kill_after: args.kill_after,
        stdout: args.stdout,
        listen: args.listen,
        store: args.store,
        dial: args.dial,
    };
    worker::run(&options, output, interrupt).await
}
