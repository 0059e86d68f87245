use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{DialArgs, duration};
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli probe                          the app that `nacp-cli serve` runs
  nacp-cli probe host:7420                whoever answers there
  nacp-cli probe weather@[::1]:7420       a certain app
  nacp-cli probe --watch host:7420        again and again, a line for each
  nacp-cli probe -q --ability today host:7420  for cron and Kubernetes
  nacp-cli probe --nagios -w 50ms -c 500ms host:7420
  nacp-cli probe --resume host:7420       cut the connection, and come back

With -q nothing is printed but what went wrong. With --nagios the exit code is 0
OK, 1 WARNING, 2 CRITICAL or 3 UNKNOWN; otherwise it is that of every command,
and 1 if -c or --ability fails. Apps of the TypeScript implementation answer
only to who names them: APP@HOST:PORT.";

/// Tell whether an app is well, and if not, why
#[derive(Debug, Clone, Default, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ProbeArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Heartbeat round trips to make
    #[arg(short = 'n', long, default_value_t = 10, value_name = "N")]
    pub(crate) count: u32,

    /// A heartbeat that takes longer is a warning
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) warn: Option<Duration>,

    /// A heartbeat that takes longer is a failure
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) critical: Option<Duration>,

    /// The app must have it; again for another one
    #[arg(long, value_name = "NAME")]
    pub(crate) ability: Vec<String>,

    /// Also call each --ability with this argument: JSON, @FILE, or -
    #[arg(
        short,
        long,
        value_name = "JSON",
        requires = "ability",
        allow_hyphen_values = true,
        hide_short_help = true
    )]
    pub(crate) data: Option<String>,

    /// Cut the connection, come back: is the link resumed?
    #[arg(long, hide_short_help = true)]
    pub(crate) resume: bool,

    /// Again and again, with this pause [default: 5s]
    #[arg(
        long,
        value_name = "TIME",
        num_args = 0..=1,
        default_missing_value = "5s",
        require_equals = true,
        value_parser = duration
    )]
    pub(crate) watch: Option<Duration>,

    /// Print and end as a Nagios plugin does
    #[arg(long, conflicts_with = "watch", hide_short_help = true)]
    pub(crate) nagios: bool,

    /// Report for a bug tracker: no payloads, no secrets
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub(crate) report: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
