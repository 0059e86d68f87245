use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::proto::AppId;

use super::{TlsArgs, duration};
use crate::target::Target;

/// The heading of these options.
pub(crate) const CONNECTION: &str = "Connection";

/// How to reach the app.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = CONNECTION)]
pub(crate) struct DialArgs {
    /// [APP@]HOST:PORT, if not where `serve` listens
    ///
    /// With certificates: -t gateway@tls://host:7420 --keys FOLDER --as NAME
    #[arg(
        short,
        long,
        global = true,
        env = "NACP_TARGET",
        hide_env = true,
        value_name = "TARGET"
    )]
    pub(crate) target: Option<Target>,

    /// How long to wait for an answer [default: 10s]
    ///
    /// The whole run ends within it. A job may take as long as it likes; if you give a limit, it ends each silence.
    #[arg(
        long,
        global = true,
        env = "NACP_TIMEOUT",
        hide_env = true,
        value_name = "TIME",
        value_parser = duration
    )]
    pub(crate) timeout: Option<Duration>,

    /// Limit of resolving and connecting, inside of --timeout [default: 5s]
    #[arg(
        long,
        global = true,
        env = "NACP_CONNECT_TIMEOUT",
        hide_env = true,
        value_name = "TIME",
        value_parser = duration,
        hide_short_help = true
    )]
    pub(crate) connect_timeout: Option<Duration>,

    /// Own AppId [default: nacp-cli- and 8 random digits]
    #[arg(
        long = "as",
        global = true,
        env = "NACP_AS",
        hide_env = true,
        value_name = "APP"
    )]
    pub(crate) own: Option<AppId>,

    /// Named target of the config file, with what belongs to it
    #[arg(
        long,
        global = true,
        env = "NACP_CONTEXT",
        hide_env = true,
        value_name = "NAME",
        hide_short_help = true
    )]
    pub(crate) context: Option<String>,

    /// File with the credential to register with; or NACP_AUTH
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) auth_file: Option<PathBuf>,

    /// Send the credential also where others can read it: over plain TCP to another machine
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) expose_auth: bool,

    #[command(flatten)]
    pub(crate) tls: TlsArgs,
}
