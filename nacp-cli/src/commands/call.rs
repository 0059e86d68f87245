//! Calls an ability or runs a job.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::client::call::{self, Request};
use crate::client::dial::Plan;
use crate::client::jobs::options::SchedulingArgs;
use crate::client::options::DialArgs;
use crate::client::words::Words;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::argument::argument;
use crate::value::label;

const EXAMPLES: &str = r#"Examples:
  nacp-cli call add '{"a":1,"b":2}'         the app that `nacp-cli serve` runs
  nacp-cli call countdown '{"from":3}'      a job: progress, then the result
  nacp-cli call weather@host:7420 today     a specific app
  nacp-cli call store @record.json          the argument from a file
  echo '[1,2,3]' | nacp-cli call sum -      the argument from standard input
  nacp-cli call countdown --job-key c1      start this job, or join it
  nacp-cli call countdown --detach          print its key instead of waiting
  echo hi | nacp-cli call cat --pipe        stream bytes through a job

`nacp-cli ls` lists the abilities and jobs. If the app publishes a schema, the
feature `validation` checks the argument before it is sent. To call an app
behind a gateway, use the gateway's address: APP@host:7420. A NASDK gateway
does not reveal its name; unless that is `gateway`, write APP@GATEWAY@host:7420.

In a terminal, the keys p, r and a pause, resume and abort the job, and updates
such as {"done":3,"total":9} draw a progress bar. Ctrl-C aborts the job and
waits for its response; a second Ctrl-C exits at once. The job continues during
a reconnect. --timeout limits the time between two updates.

A job with an idempotency key outlives its callers. A call with the same key
joins it or returns its result; the argument must match or be omitted. Ctrl-C
leaves such a job running, and `nacp-cli abort KEY` ends it.

At a hub, a job without --job-key gets a generated key, so the call survives a
restart of the hub. If the call fails and the job may exist, it prints that key.

Only a hub takes --priority, --delay, --start-at, --after, --after-any,
--concurrency-key and --batch. Any other app fails the call and runs nothing. A
job that exists keeps its options, and only joins the batch. --timeout counts
from the job's start time, and includes the wait for a batch.

Use --pipe for a job with streams. It sends standard input as byte strings, if
the job takes input. It writes the job's byte strings to standard output as they
are, and any other item as a line of JSON. The result goes to standard error.
The exit code is 0 only if the job succeeded and all its output was written.
--timeout limits connecting and each outage, but not the transfer. Such a job
cannot have a key or be queued at a hub.

Values that JSON lacks are read and printed as {"$bytes":"00ff"},
{"$float":"NaN"}, {"$bigint":"1"}, {"$map":[[1,2]]} or {"$tag":1,"value":0}.
A result's integer keys are printed as text, and its dates as milliseconds."#;

/// Call an ability, or run a job and show its progress
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = EXAMPLES,
    override_usage = "nacp-cli call [OPTIONS] [TARGET] <NAME> [JSON]"
)]
pub(crate) struct CallArgs {
    /// The ability or job
    pub(crate) name: String,

    /// The argument: JSON, @FILE, or - for standard input [default: {}]
    #[arg(value_name = "JSON", allow_hyphen_values = true)]
    pub(crate) data: Option<String>,

    /// The last of three words, of which the first is a target.
    #[arg(hide = true, allow_hyphen_values = true)]
    pub(crate) last: Option<String>,

    /// Run it as a job, even if the app does not declare it
    #[arg(long)]
    pub(crate) job: bool,

    /// Start or join the job with this idempotency key
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) job_key: Option<String>,

    /// Print the job's key and exit once the job is accepted
    ///
    /// Without --job-key, a key is generated. `nacp-cli result KEY` returns the result. Standard error, or
    /// `created` in JSON, says whether the job is new.
    #[arg(long)]
    pub(crate) detach: bool,

    /// Connect the job's streams to standard input and output
    #[arg(long, conflicts_with_all = [
        "job_key", "detach", "batch", "priority", "delay", "start_at", "after", "after_any", "concurrency_key",
    ])]
    pub(crate) pipe: bool,

    #[command(flatten)]
    pub(crate) scheduling: SchedulingArgs,

    /// At a hub, add the job to this batch
    #[arg(long, value_name = "NAME", value_parser = label::batch, hide_short_help = true)]
    pub(crate) batch: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

pub(crate) async fn run(
    args: CallArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let words = Words::with_data(&args.name, args.data.as_deref(), args.last.as_deref())?;
    let plan = Plan::new(&args.dial, words.target.as_ref())?;
    if args.pipe {
        return Ok(pipe(&words, &plan, output, interrupt).await?);
    }
    let payload = argument(words.data, plan.timeout, output.notes(), interrupt).await?;
    let request = Request {
        name: words.name,
        argument: words.data.map(|_| payload),
        is_job: args.job,
        job_key: args.job_key.as_deref(),
        detach: args.detach,
        scheduling: &args.scheduling,
        batch: args.batch.as_deref(),
    };
    call::run(request, &plan, output, interrupt).await
}

async fn pipe(
    words: &Words<'_>,
    plan: &Plan,
    output: &Output,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    if !output.is_human() {
        let failure = Failure::usage("--pipe writes the job's own output, and has no other format");
        return Err(failure.hint("omit --json and -o, and unset NACP_OUTPUT"));
    }
    let payload = match words.data {
        Some("-" | "@-") => {
            let failure = Failure::usage("with --pipe, standard input cannot be the argument");
            return Err(failure.hint("pass the argument as JSON or @FILE"));
        }
        Some(_) => Some(argument(words.data, plan.timeout, output.notes(), interrupt).await?),
        None => None,
    };
    call::pipe::run(words.name, payload, plan, output.notes(), interrupt).await
}
