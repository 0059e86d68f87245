//! nats-server without JetStream, and async-nats's clients.

use std::{fs, future::ready, process::Command, sync::Arc};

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
        // rustls also offers a key share for P-384, which takes this server several times as long.
        let settings = format!(
            "listen: {}\ntls {{ cert_file: {:?}, key_file: {:?}, curve_preferences: [X25519] }}\n",
            site.addr, site.keys.certificate, site.keys.key
        );
        let (config, mut command) = (site.folder().join("nats.conf"), Command::new("nats-server"));
        fs::write(&config, settings)?;
        command.arg("-c").arg(config);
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
