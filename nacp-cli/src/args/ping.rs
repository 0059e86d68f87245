use std::time::Duration;

use clap::Args;

use super::{DialArgs, duration};
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli ping                           the app that `nacp-cli serve` runs
  nacp-cli ping -n 5 -i 200ms host:7420   five pings, 200 ms apart
  nacp-cli ping -n 9 --size 100000 -H     large ones, a histogram at the end
  nacp-cli ping -n 5 --json host:7420     one document with the summary

Without -n it runs until Ctrl-C. Each ping is a request to NApp.heartbeat, which
every app serves.";

/// Measure round trips to an app until Ctrl-C
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct PingArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Stop after N heartbeats
    #[arg(short = 'n', short_alias = 'c', long, value_name = "N")]
    pub(crate) count: Option<u64>,

    /// Interval between heartbeats
    #[arg(short, long, default_value = "1s", value_name = "TIME", value_parser = duration)]
    pub(crate) interval: Duration,

    /// Padding to add to each heartbeat
    #[arg(short, long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(..=1 << 30))]
    pub(crate) size: Option<u32>,

    /// Print a histogram of round-trip times
    #[arg(short = 'H', long)]
    pub(crate) histogram: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
