use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{DialArgs, duration};
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli probe                          the app that `nacp-cli serve` runs
  nacp-cli probe host:7420                any app at this address
  nacp-cli probe weather@[::1]:7420       a specific app
  nacp-cli probe --watch host:7420        repeat, one line per probe
  nacp-cli probe -q --ability today host:7420  for cron and Kubernetes
  nacp-cli probe --nagios -w 50ms -c 500ms host:7420
  nacp-cli probe --resume host:7420       test session resumption

With -q only failures are printed. With --nagios the exit code is 0 OK, 1
WARNING, 2 CRITICAL or 3 UNKNOWN. Otherwise the usual exit codes apply, with 1
if -c or --ability fails. A TypeScript app responds only if the target includes
its id: APP@HOST:PORT.";

/// Check an app's health and diagnose failures
#[derive(Debug, Clone, Default, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ProbeArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Number of heartbeats to send
    #[arg(short = 'n', long, default_value_t = 10, value_name = "N")]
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

    /// Disconnect and reconnect to check that the session resumes
    #[arg(long, hide_short_help = true)]
    pub(crate) resume: bool,

    /// Repeat at this interval [default: 5s]
    #[arg(
        long,
        value_name = "TIME",
        num_args = 0..=1,
        default_missing_value = "5s",
        require_equals = true,
        value_parser = duration
    )]
    pub(crate) watch: Option<Duration>,

    /// Use the output format and exit codes of a Nagios plugin
    #[arg(long, conflicts_with = "watch", hide_short_help = true)]
    pub(crate) nagios: bool,

    /// Write a bug report, without payloads or secrets
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub(crate) report: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
