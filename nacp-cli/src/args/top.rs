use std::time::Duration;

use clap::Args;
use nacp::transport::Address;

use super::{DialArgs, duration};
use crate::target::{Target, address_to_listen_on};

const EXAMPLES: &str = "\
Examples:
  nacp-cli top                           the app that `nacp-cli serve` runs
  nacp-cli top weather@host:7420 store@host:7421
  nacp-cli top --listen 0.0.0.0:7430     inbound connections
  nacp-cli top --once --json host:7420   one snapshot, for a script

Shows this command's own links to the targets: state, round-trip time, queued
and unacknowledged messages, rates, and drops by reason. It reconnects
automatically. Press q to quit.";

/// Watch links live: state, round trips, queues, rates, drops
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct TopArgs {
    /// One or more [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(value_name = "TARGET")]
    pub(crate) targets: Vec<Target>,

    /// Also accept inbound connections
    #[arg(long, value_name = "HOST:PORT", value_parser = address_to_listen_on)]
    pub(crate) listen: Option<Address>,

    /// Refresh and heartbeat interval
    #[arg(short, long, default_value = "1s", value_name = "TIME", value_parser = duration)]
    pub(crate) interval: Duration,

    /// Print one snapshot and exit
    #[arg(long)]
    pub(crate) once: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
