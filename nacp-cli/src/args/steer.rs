use clap::Args;

use super::DialArgs;

const STEERING: &str = "\
Examples:
  nacp-cli pause cat-1                     by its key
  nacp-cli resume host:7420 cat-1          at a specific app
  nacp-cli abort host:7420 transcode       by its name, if that is unique

The command succeeds once the job has paused, resumed or ended as aborted,
regardless of which caller started it. If the job has finished first, the exit
code is 1. At a hub, a job's key and the permission to run it suffice. Other
implementations need the full request id, and do not report the effect.";

const SIGNAL: &str = r#"Examples:
  nacp-cli signal cat-1 '{"speed":2}'
  nacp-cli signal host:7420 cat-1 '{"speed":2}'    at a specific app

The command succeeds once the app has queued the input for the job."#;

/// The arguments of `pause`, `resume` and `abort`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = STEERING)]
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

/// Send input to a job
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = SIGNAL,
    override_usage = "nacp-cli signal [OPTIONS] [TARGET] <JOB> [JSON]"
)]
pub(crate) struct SignalArgs {
    /// The job's key, id or unique name, as in `nacp-cli jobs`
    pub(crate) job: String,

    /// The input: JSON, @FILE, or - for standard input [default: an empty map]
    #[arg(value_name = "JSON", allow_hyphen_values = true)]
    pub(crate) data: Option<String>,

    /// The 0.1 spelling of the JSON argument.
    #[arg(
        short = 'd',
        long = "data",
        value_name = "JSON",
        hide = true,
        allow_hyphen_values = true
    )]
    pub(crate) data_option: Option<String>,

    /// The last of three words, of which the first is a target.
    #[arg(hide = true, allow_hyphen_values = true)]
    pub(crate) last: Option<String>,

    /// The job's name, if several jobs have this key
    #[arg(long)]
    pub(crate) name: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
