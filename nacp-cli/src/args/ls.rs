use clap::Args;

use super::DialArgs;
use crate::target::Target;

const EXAMPLES: &str = "\
Examples:
  nacp-cli ls                        the handlers of the test server
  nacp-cli ls host:7420              the apps behind a gateway
  nacp-cli ls weather@host:7420      the handlers of a specific app

An app behind a gateway is reached at the gateway's address: APP@host:7420.";

/// List what an app offers, or the apps at a gateway
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct LsArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
