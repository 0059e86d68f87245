use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::{DialArgs, duration, share};
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli bench rtt                          the app that `serve` runs
  nacp-cli bench throughput -c 256 host:7420  256 requests in flight
  nacp-cli bench rtt --rate 5000 host:7420    a fixed 5000 requests per second
  nacp-cli bench rtt --save before.json host:7420
  nacp-cli bench rtt --compare before.json --max-regress 5% host:7420

rtt keeps one request in flight, and throughput many. large sends big requests
with small responses. signal counts acknowledged signals, and notify the events
of one subscription; both need an app such as `nacp-cli serve`. With --rate,
latency is measured from the scheduled send time, which avoids coordinated
omission.";

/// Benchmark an app's latency and throughput
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct BenchArgs {
    /// Mode
    #[arg(value_enum)]
    pub(crate) mode: BenchMode,

    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// How long to measure
    #[arg(short, long, default_value = "5s", value_name = "TIME", value_parser = duration)]
    pub(crate) duration: Duration,

    /// In flight [default: 1; throughput, signal: 64]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) concurrency: Option<u32>,

    /// Send at a fixed rate, in requests per second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) rate: Option<u32>,

    /// Payload [default: 64; large: 16 MiB; signal: none]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(..=1 << 30))]
    pub(crate) size: Option<u32>,

    /// Save the result for a later --compare
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,

    /// Compare with a saved result; exit with 1 on a regression
    #[arg(long, hide_short_help = true, value_name = "FILE")]
    pub(crate) compare: Option<PathBuf>,

    /// Regression that --compare tolerates
    #[arg(long, hide_short_help = true, value_name = "SHARE", default_value = "5%", value_parser = share)]
    pub(crate) max_regress: f64,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// What can be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum BenchMode {
    /// Sequential round trips
    Rtt,
    /// Many requests in flight
    Throughput,
    /// Acknowledged signals
    Signal,
    /// Events of one subscription
    Notify,
    /// Large requests with small responses
    Large,
}

impl BenchMode {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Rtt => "rtt",
            Self::Throughput => "throughput",
            Self::Signal => "signal",
            Self::Notify => "notify",
            Self::Large => "large",
        }
    }
}
