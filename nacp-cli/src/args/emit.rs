use clap::Args;
use nacp::transport::Address;

use super::DialArgs;
use crate::target::{address_to_listen_on, event_name};

const EXAMPLES: &str = r#"Examples:
  nacp-cli emit -t log@host:7420 order:7:paid '{"eur":9}'  to one app
  printf 'a:b 1\na:c {"x":2}\n' | nacp-cli emit -t host:7420  one per line
  nacp-cli emit --listen 127.0.0.1:7421 a:b 1              to inbound apps

The command waits up to --timeout for a matching subscription, and exits with 1
if there is none. Standard input is read to its end, or until an explicit
--timeout expires."#;

/// Publish events to subscribed apps
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct EmitArgs {
    /// Event name; if omitted, lines of NAME JSON are read from standard input
    #[arg(value_parser = event_name)]
    pub(crate) name: Option<String>,

    /// Payload: JSON, @FILE, or - for standard input [default: an empty map]
    #[arg(value_name = "JSON", allow_hyphen_values = true)]
    pub(crate) data: Option<String>,

    /// Listen for subscribers instead of connecting
    // A target of the environment is no contradiction to it.
    #[arg(long, value_name = "HOST:PORT", value_parser = address_to_listen_on)]
    pub(crate) listen: Option<Address>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
