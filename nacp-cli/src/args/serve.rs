use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::proto::AppId;

use super::{TlsArgs, duration};
use crate::target::Place;

const EXAMPLES: &str = r#"Examples:
  nacp-cli serve                 on 127.0.0.1:7420, for this machine
  nacp-cli serve '[::]:7420'     for the network, IPv6 and IPv4
  nacp-cli serve 127.0.0.1:0     on a free port; the first line tells which
  nacp-cli serve --store jobs    its jobs with a key go on after a restart

At tls:// with --keys or --ca, only apps come in whose certificate has their
name: see `nacp-cli keys --help`. It takes unix:PATH, too, and ws://HOST:PORT
for browsers.

Its abilities: echo gives back its argument; add takes {"a":1,"b":2}; sleep
takes {"ms":500}; fail always fails, with {"error":".."}; sink takes anything
and answers its size in bytes. Its jobs: countdown takes
{"from":5,"ms":500}, sends each number, and obeys pause, resume, abort and a
number as input; flood is for `bench`, and emits what it is signalled to. It
emits clock:tick every second for who subscribes."#;

/// Run an app to try things on
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ServeArgs {
    /// Where to listen; port 0 is a free one
    #[arg(
        value_name = "[SCHEME://]HOST:PORT",
        default_value = "127.0.0.1:7420",
        value_parser = Place::to_listen_on
    )]
    pub(crate) listen: Place,

    /// Its AppId
    #[arg(
        long = "as",
        env = "NACP_AS",
        hide_env = true,
        value_name = "APP",
        default_value = "nacp-cli-serve"
    )]
    pub(crate) own: AppId,

    #[command(flatten)]
    pub(crate) tls: TlsArgs,

    /// Let pages of this origin connect at ws://, beside those of this machine; `*` for every page
    #[arg(long = "origin", value_name = "ORIGIN")]
    pub(crate) origins: Vec<String>,

    /// Keep jobs with a key in this file: they go on after a restart
    #[arg(long, value_name = "FILE")]
    pub(crate) store: Option<PathBuf>,

    /// Also relay messages between connected apps, as `nacp-cli gateway` does
    #[arg(long, hide_short_help = true)]
    pub(crate) gateway: bool,

    /// Let every answer wait
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) latency: Option<Duration>,

    /// The share of requests that fail: 0.05 or 5%
    #[arg(long, value_name = "SHARE", default_value = "0", value_parser = share)]
    pub(crate) error_rate: f64,
}

/// A number from 0 to 1, or percent.
pub(crate) fn share(text: &str) -> Result<f64, String> {
    let (number, unit) = match text.strip_suffix('%') {
        Some(percent) => (percent, 100.0),
        None => (text, 1.0),
    };
    let number: f64 = number.parse().map_err(|_| "is no number".to_owned())?;
    let share = number / unit;
    if (0.0..=1.0).contains(&share) {
        Ok(share)
    } else {
        Err("must be from 0 to 1, or from 0% to 100%".to_owned())
    }
}
