//! nats-server without JetStream, and async-nats's clients.

use std::{future::ready, process::Command, sync::Arc};

use anyhow::Result;
use async_nats::{Client, ConnectOptions, Event};

use super::{Site, System, restart::Presence};
use crate::peers::nats::{Core, respond};

pub struct Nats;

async fn connected(site: &Site, options: ConnectOptions) -> Result<Client> {
    let options = options
        .require_tls(true)
        .add_root_certificates(site.keys.authority.clone());
    Ok(options.connect(site.addr.to_string()).await?)
}

impl System for Nats {
    type Caller = Core;

    fn server(site: &Site) -> Result<Command> {
        let mut command = Command::new("nats-server");
        command.args([
            "--addr",
            &site.addr.ip().to_string(),
            "--port",
            &site.addr.port().to_string(),
        ]);
        command
            .arg("--tls")
            .arg("--tlscert")
            .arg(&site.keys.certificate)
            .arg("--tlskey")
            .arg(&site.keys.key);
        Ok(command)
    }

    async fn join(site: &Site, presence: Arc<Presence>) -> Result<()> {
        let options = ConnectOptions::new()
            .retry_on_initial_connect()
            .event_callback(move |event| {
                if matches!(event, Event::Connected | Event::Disconnected) {
                    presence.set(event == Event::Connected);
                }
                ready(())
            });
        std::mem::forget(connected(site, options).await?);
        Ok(())
    }

    async fn respond(site: &Site) -> Result<()> {
        respond(connected(site, ConnectOptions::new()).await?).await
    }

    async fn caller(site: &Site) -> Result<Core> {
        Ok(Core(connected(site, ConnectOptions::new()).await?))
    }
}
