use std::time::Duration;

use clap::{Args, ValueEnum};

use super::{DialArgs, duration};
use crate::target::Target;

const EXAMPLES: &str = r#"Examples:
  nacp-cli check -q weather@host:7420      for cron: exit code only
  nacp-cli check -w 50ms -c 500ms --format nagios host:7420
  nacp-cli check --ability today --format prometheus host:7420

Thresholds apply to the slowest of -n heartbeats. With --format nagios the exit
code is 0 OK, 1 WARNING, 2 CRITICAL or 3 UNKNOWN. Otherwise the usual exit codes
apply, with 1 if -c or --ability fails.

As a Kubernetes probe:
exec: {command: [nacp-cli, check, -q, "127.0.0.1:7420"]}"#;

/// Check an app once, for cron, Kubernetes, Nagios or Prometheus
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct CheckArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Number of heartbeats
    #[arg(short = 'n', long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) count: u32,

    /// Warn if a heartbeat takes longer
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) warn: Option<Duration>,

    /// Fail if a heartbeat takes longer
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) critical: Option<Duration>,

    /// Require this ability; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) ability: Vec<String>,

    /// Output format [default: text]
    #[arg(long, value_enum)]
    pub(crate) format: Option<CheckFormat>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// Who reads the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CheckFormat {
    Text,
    Json,
    Nagios,
    Prometheus,
}
