use std::time::Duration;

use clap::Args;
use nacp::transport::Address;

use super::duration;
use crate::target::{address_to_dial, address_to_listen_on};

const EXAMPLES: &str = "\
Examples:
  nacp-cli proxy 127.0.0.1:7421 127.0.0.1:7420 --delay 50ms
  nacp-cli proxy 127.0.0.1:7421 host:7420 --cut-after 10s
  nacp-cli proxy 127.0.0.1:7421 host:7420 --slow 64000

Point clients at the first address instead of the second. In a terminal, c
closes all connections, b toggles silently dropping all data, and d and s toggle
--delay and --slow.";

/// Inject network faults: latency, disconnects, black holes, throttling
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ProxyArgs {
    /// Listen address; 0 picks a free port
    #[arg(value_name = "LISTEN", value_parser = address_to_listen_on)]
    pub(crate) listen: Address,

    /// Address to forward to
    #[arg(id = "place", value_name = "HOST:PORT", value_parser = address_to_dial)]
    pub(crate) target: Address,

    /// Upstream connect timeout [default: 5s]
    #[arg(long, env = "NACP_CONNECT_TIMEOUT", hide_env = true, value_name = "TIME", value_parser = duration)]
    pub(crate) connect_timeout: Option<Duration>,

    /// Latency to add in each direction
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) delay: Option<Duration>,

    /// Close each connection after TIME
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) cut_after: Option<Duration>,

    /// Silently drop all data after TIME
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) blackhole_after: Option<Duration>,

    /// Limit each direction to BYTES per second
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) slow: Option<u32>,
}
