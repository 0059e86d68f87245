use clap::Args;

use super::DialArgs;
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli watch weather@host:7420       a line for each change, until Ctrl-C
  nacp-cli watch --json host:7420 | jq -r .state
  nacp-cli watch -n 1 host:7420          only the first change

It reconnects automatically, and exits with 6 when the link is dropped: the peer
unregistered, or did not return within the grace period of 120 s.";

/// Watch the link to an app: one line per change
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct WatchArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Stop after N changes
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) count: Option<u64>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
