use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::proto::AppId;

use super::{TlsArgs, duration};
use crate::target::Place;

const EXAMPLES: &str = r#"Examples:
  nacp-cli serve                 on 127.0.0.1:7420, loopback only
  nacp-cli serve '[::]:7420'     for the network, IPv6 and IPv4
  nacp-cli serve 127.0.0.1:0     on a free port, printed on the first line
  nacp-cli serve --store jobs    keyed jobs resume after a restart

On tls:// with --keys or --ca, clients must present a certificate for their app
id: see `nacp-cli keys --help`. unix:PATH and, for browsers, ws://HOST:PORT are
also supported.

Abilities: echo returns its argument; add takes {"a":1,"b":2}; sleep takes
{"ms":500}; fail takes {"error":".."} and always fails; sink returns the size of
its argument in bytes.

Jobs: countdown takes {"from":5,"ms":500}, reports each number, and accepts
pause, resume, abort and a number as input; flood emits events for `bench`. The
server also emits clock:tick every second."#;

/// Run a test server
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ServeArgs {
    /// Listen address; 0 picks a free port
    #[arg(
        value_name = "[SCHEME://]HOST:PORT",
        default_value = "127.0.0.1:7420",
        value_parser = Place::to_listen_on
    )]
    pub(crate) listen: Place,

    /// The server's app id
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

    /// Allow WebSocket pages from this origin as well as loopback; `*` allows any
    #[arg(long = "origin", value_name = "ORIGIN")]
    pub(crate) origins: Vec<String>,

    /// Persist keyed jobs in this file, to resume after a restart
    #[arg(long, value_name = "FILE")]
    pub(crate) store: Option<PathBuf>,

    /// Also relay messages between connected apps, as `nacp-cli gateway` does
    #[arg(long, hide_short_help = true)]
    pub(crate) gateway: bool,

    /// Delay every response
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) latency: Option<Duration>,

    /// Fraction of requests to fail: 0.05 or 5%
    #[arg(long, value_name = "SHARE", default_value = "0", value_parser = share)]
    pub(crate) error_rate: f64,
}

/// A number from 0 to 1, or percent.
pub(crate) fn share(text: &str) -> Result<f64, String> {
    let (number, unit) = match text.strip_suffix('%') {
        Some(percent) => (percent, 100.0),
        None => (text, 1.0),
    };
    let number: f64 = number.parse().map_err(|_| "must be a number".to_owned())?;
    let share = number / unit;
    if (0.0..=1.0).contains(&share) {
        Ok(share)
    } else {
        Err("must be from 0 to 1, or from 0% to 100%".to_owned())
    }
}
