use clap::Args;

use super::DialArgs;

const STEERING: &str = "\
Examples:
  nacp-cli pause cat-1                     by its key
  nacp-cli resume host:7420 cat-1          of a certain app
  nacp-cli abort host:7420 transcode       by its name, if there is one alone

It succeeds when the job has paused, goes on, or has ended, whoever asked for
it. An app of another implementation takes the whole id of a request, and does
not say what comes of it.";

const SIGNAL: &str = r#"Examples:
  nacp-cli signal cat-1 '{"speed":2}'
  nacp-cli signal host:7420 cat-1 '{"speed":2}'    of a certain app

It succeeds when the job has been told, whoever asked for it."#;

/// To pause it, resume it or abort it.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = STEERING)]
pub(crate) struct SteerArgs {
    /// Its key, the end of its id, or its name: see `nacp-cli jobs`
    pub(crate) job: String,

    /// The last of two words, of which the first is a target.
    #[arg(hide = true)]
    pub(crate) last: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// Give some input to a job that an app does
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = SIGNAL,
    override_usage = "nacp-cli signal [OPTIONS] [TARGET] <JOB> [JSON]"
)]
pub(crate) struct SignalArgs {
    /// Its key, the end of its id, or its name: see `nacp-cli jobs`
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

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
