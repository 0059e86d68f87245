use std::path::PathBuf;

use clap::Args;

const EXAMPLES: &str = r#"Examples:
  nacp-cli gateway                        listen on 127.0.0.1:7420
  nacp-cli gateway gateway.toml           run with a configuration file
  nacp-cli gateway gateway.toml --check   validate it and its files

A minimal file:
  listen = ["tls://[::]:7420"]
  [tls]
  keys = "keys"   # created by `nacp-cli keys`; admits apps by certificate

All keys:
  top level     name listen metrics memory-max grace origins trusted-proxies
                everybody
  [tls]         keys ca cert key
  [apps.NAME]   secret-file user offer
  [nats]        servers network user password-file token-file nkey-file
                credentials-file ca cert key

SIGHUP reloads everybody, [tls] and [apps], and disconnects apps that are no
longer admitted. Other keys need a restart. An invalid file changes nothing.
docs/guide/service.md describes each key."#;

/// Run a gateway, which relays messages between connected apps
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct GatewayArgs {
    /// Configuration file, in TOML
    pub(crate) config: Option<PathBuf>,

    /// Do everything that a start does except listen, then exit
    #[arg(long, requires = "config")]
    pub(crate) check: bool,
}
