use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::proto::{AppId, ChunkSize};

use crate::client::config::Secret;
use crate::client::target::Target;
use crate::client::tls::TlsArgs;
use crate::value::duration::duration;
use crate::value::size::size;

/// The heading of these options.
pub(crate) const CONNECTION: &str = "Connection";

/// How to reach the app.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = CONNECTION)]
pub(crate) struct DialArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420]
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

    /// Response timeout [default: 10s]
    ///
    /// Limits the whole of a command that waits for one result. If a command streams or repeats,
    /// as `sub` and `bench` do, it limits connecting and each response, not the running time. Jobs
    /// have no timeout by default; if one is given, it limits the time between updates.
    #[arg(
        long,
        global = true,
        env = "NACP_TIMEOUT",
        hide_env = true,
        value_name = "TIME",
        value_parser = duration
    )]
    pub(crate) timeout: Option<Duration>,

    /// Timeout for resolving and connecting, within --timeout [default: 5s]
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

    /// Our app id [default: nacp-cli- and a random suffix]
    #[arg(
        long = "as",
        global = true,
        env = "NACP_AS",
        hide_env = true,
        value_name = "APP"
    )]
    pub(crate) own: Option<AppId>,

    /// Use a named target and its settings from the config file
    #[arg(
        long,
        global = true,
        env = "NACP_CONTEXT",
        hide_env = true,
        value_name = "NAME",
        hide_short_help = true
    )]
    pub(crate) context: Option<String>,

    /// Read the credential from this file instead of NACP_AUTH
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) auth_file: Option<PathBuf>,

    /// Send the `Name: value` lines of this file with each HTTP request or upgrade, instead of NACP_HTTP_HEADERS
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) http_headers_file: Option<PathBuf>,

    /// Dial ws(s):// and http(s):// through this HTTP proxy; `env` uses https_proxy and the related variables
    #[arg(long, global = true, env = "NACP_PROXY", hide_env = true, value_name = "URL", value_parser = secret, hide_short_help = true)]
    pub(crate) proxy: Option<Secret>,

    /// Largest frame to send [default: 256KiB, and 100MiB to a NASDK app]
    #[arg(
        long,
        global = true,
        value_name = "SIZE",
        value_parser = chunk_size,
        hide_short_help = true
    )]
    pub(crate) chunk_size: Option<ChunkSize>,

    /// Allow sending the credential, HTTP headers, a URL's query or a proxy's password unencrypted to another machine
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) expose_auth: bool,

    #[command(flatten)]
    pub(crate) tls: TlsArgs,
}

/// Leaves the parsing for later, because clap would quote an invalid value.
fn secret(text: &str) -> Result<Secret, Infallible> {
    Ok(Secret::new(text.to_owned()))
}

fn chunk_size(text: &str) -> Result<ChunkSize, String> {
    let bytes = u32::try_from(size(text)?).ok();
    let chunk_size = bytes.and_then(|bytes| ChunkSize::new(bytes).ok());
    chunk_size.ok_or_else(|| "expected a size from 33 bytes to 2GiB".to_owned())
}
