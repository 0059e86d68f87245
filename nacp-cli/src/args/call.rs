use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::DialArgs;

const EXAMPLES: &str = r#"Examples:
  nacp-cli call add '{"a":1,"b":2}'         the app that `nacp-cli serve` runs
  nacp-cli call countdown '{"from":3}'      a job: its progress, then its answer
  nacp-cli call weather@host:7420 today     a certain app
  nacp-cli call store @record.json          the argument from a file
  echo '[1,2,3]' | nacp-cli call sum -      the argument from standard input
  nacp-cli call countdown --job-key c1      start this job, or join it

`nacp-cli ls` lists what there is to call. If the app says what it takes, the
argument is checked before it is sent. An app at a gateway is called at the same
address as the gateway: APP@host:7420. A TypeScript gateway does not reveal its
name; unless that is `gateway`, write APP@GATEWAY@host:7420.

While a job runs, the keys p, r and a pause, resume and abort it, if standard
input is a terminal. Ctrl-C aborts it and waits for its answer; once more leaves
it. A broken connection is made again, and the job goes on meanwhile. --timeout
limits the silence between two items.

A job with a key belongs to nobody: whoever calls it with the same key joins it,
or gets its result, if the argument is the same or left away. Ctrl-C leaves it,
and it goes on; `nacp-cli abort KEY` ends it.

What JSON lacks is written {"$bytes":"00ff"}, {"$float":"NaN"}, {"$bigint":"1"},
{"$map":[[1,2]]} or {"$tag":1,"value":0}, and is shown so too."#;

/// Call an ability, or run a job and see its progress
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = EXAMPLES,
    override_usage = "nacp-cli call [OPTIONS] [TARGET] <NAME> [JSON]"
)]
pub(crate) struct CallArgs {
    /// The ability or job
    pub(crate) name: String,

    /// The argument: JSON, @FILE, or - for standard input [default: an empty map]
    #[arg(value_name = "JSON", allow_hyphen_values = true)]
    pub(crate) data: Option<String>,

    /// The last of three words, of which the first is a target.
    #[arg(hide = true, allow_hyphen_values = true)]
    pub(crate) last: Option<String>,

    /// The 0.1 spelling of the JSON argument.
    #[arg(
        short = 'd',
        long = "data",
        value_name = "JSON",
        hide = true,
        allow_hyphen_values = true
    )]
    pub(crate) data_option: Option<String>,

    /// It is a job, whether the app declares it or not
    #[arg(long, alias = "event")]
    pub(crate) job: bool,

    /// Start the job under this key, or join the one that has it
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) job_key: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
