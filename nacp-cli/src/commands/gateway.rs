//! The `gateway` command.

use std::future::pending;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::connection::OverflowPolicy;
use nacp::transport::deadline::timeout;
use tokio::sync::watch;

use crate::error::failure::{Failure, Stop};
use crate::service::{Config, Role, Service, Status};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::overflow::overflow;

const EXAMPLES: &str = r#"Examples:
  nacp-cli gateway                        listen on 127.0.0.1:7420
  nacp-cli gateway gateway.toml           run with a configuration file
  nacp-cli gateway gateway.toml --check   validate it and its files

A minimal file:
  listen = ["tls://[::]:7420"]
  [tls]
  keys = "keys"   # created by `nacp-cli keys`; admits apps by certificate
  [apps."worker/*"]
  offer = ["*"]   # hubs and `run_any` may give these apps work

All keys:
  top level     name listen metrics memory-max grace origins trusted-proxies
                overflow metered compress heartbeat everybody
  [tls]         keys ca cert key
  [apps.NAME]   secret-file user offer watch shared-jobs
  [nats]        servers network user password-file token-file nkey-file
                credentials-file ca cert key expose-auth

SIGHUP reloads everybody, [tls] and [apps], and disconnects apps that are no
longer admitted. Other keys need a restart. An invalid file changes nothing.
docs/guide/gateway-hub-config.md describes each key."#;

/// Run a gateway, which relays messages between connected apps
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct GatewayArgs {
    /// Configuration file, in TOML
    pub(crate) config: Option<PathBuf>,

    /// At a full queue: evict-offline (default), wait, evict or strict
    #[arg(long, value_name = "POLICY", value_parser = overflow, hide_short_help = true)]
    pub(crate) overflow: Option<OverflowPolicy>,

    /// Do everything that a start does except listen, then exit
    #[arg(long, requires = "config")]
    pub(crate) check: bool,
}

/// How long `--check` waits for NATS.
const NATS_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn run(
    args: GatewayArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let load = move || Config::load(Role::Gateway, args.config.as_deref());
    let mut service = Service::prepare(load, output.notes()).await?;
    let config = service.config();
    let overflow = args.overflow.or(config.overflow).unwrap_or_default();
    let builder = service.builder().gateway().overflow(overflow);
    let (builder, nats) = match &config.nats {
        Some(nats) => {
            let (builder, status) = nats.attach(builder, &config.folder).await?;
            (builder, Some(status))
        }
        None => (builder, None),
    };
    if args.check {
        // As at a start, this is not an error: the gateway would serve its own apps and keep trying.
        if let Some(nats) = nats
            && !connects(nats).await
        {
            output.notes().warning("NATS did not accept a connection");
        }
        return service.report_valid(None, output);
    }
    service.serve_metrics(nats).await?;
    let start = async { builder.start().await.map_err(Failure::from) };
    let node = interrupt.guard("start", start).await?;
    service.serve(&node, pending(), output, interrupt).await?;
    Ok(())
}

async fn connects(mut status: watch::Receiver<Status>) -> bool {
    let settled = status.wait_for(|status| status.is_connected || status.error.is_some());
    matches!(timeout(NATS_TIMEOUT, settled).await, Ok(Ok(status)) if status.is_connected)
}
