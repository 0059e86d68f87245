//! The `gateway` command.

use std::future::pending;
use std::time::Duration;

use nacp_fabric_nats::Nats;
use tokio::time::timeout;

use crate::args::GatewayArgs;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;
use crate::service::{Config, Role, Service};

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
    let nats = match &config.nats {
        Some(nats) => Some(nats.connect(&config.folder).await?),
        None => None,
    };
    if args.check {
        // As at a start, this is not an error: the gateway would serve its own apps and keep trying.
        if let Some(nats) = &nats
            && !connects(nats).await
        {
            output.notes().warning("NATS did not accept a connection");
        }
        return service.report_valid(output);
    }
    service
        .serve_metrics(nats.as_ref().map(Nats::status))
        .await?;
    let mut builder = service.builder().gateway();
    if let Some(nats) = nats {
        builder = builder.fabric(nats);
    }
    let start = async { builder.start().await.map_err(Failure::from) };
    let node = interrupt.guard("start", start).await?;
    service.serve(&node, pending(), output, interrupt).await?;
    Ok(())
}

async fn connects(nats: &Nats) -> bool {
    let mut status = nats.status();
    let settled = status.wait_for(|status| status.is_connected || status.error.is_some());
    matches!(timeout(NATS_TIMEOUT, settled).await, Ok(Ok(status)) if status.is_connected)
}
