//! A nacp server that answers calls itself, and clients that connect with `forever`.

use std::{net::SocketAddr, path::Path, process::Command, sync::Arc, time::Duration};

use ::nacp::connection::Tls;
use ::nacp::link::LinkState;
use ::nacp::{Builder, NApp};
use anyhow::Result;

use super::{METERED_INTERVAL, Site, System, keys::Keys, restart::Presence};
use crate::peers::nacp::{Calls, SERVER, client_builder, typed_echo};

fn with_preset(builder: Builder, is_metered: bool) -> Builder {
    if is_metered {
        builder.metered()
    } else {
        builder
    }
}

pub async fn serve(addr: SocketAddr, folder: &Path, is_metered: bool) -> Result<()> {
    let keys = Keys::in_folder(folder);
    let _running = with_preset(NApp::builder(SERVER), is_metered)
        .ability("typed", typed_echo)
        .tls(Tls::new().identity(keys.certificate, keys.key))
        .listen(format!("tls://{addr}"))
        .start()
        .await?;
    std::future::pending().await
}

pub(super) struct Nacp;

async fn client(site: &Site) -> Result<NApp> {
    let tls = Tls::new().authorities(&site.keys.authority);
    let builder = with_preset(client_builder(), site.is_metered);
    Ok(builder.tls(tls).start().await?)
}

fn target(site: &Site) -> String {
    format!("{SERVER}@tls://{}", site.addr)
}

impl System for Nacp {
    type Caller = Calls<true>;

    /// The server's first heartbeat comes after half an interval. From then on only the client sends them, a sixteenth early.
    fn whole_periods(site: &Site, idle: Duration) -> (Duration, Duration) {
        let interval = match site.is_metered {
            true => METERED_INTERVAL,
            false => Duration::from_secs(60),
        };
        (interval * 3 / 4, idle * 15 / 16)
    }

    fn server(site: &Site) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["fleet", "--rt", site.flavor.name(), &site.addr.to_string()]);
        command.arg(site.folder());
        command.args(site.is_metered.then_some("--metered"));
        Ok(command)
    }

    async fn join(site: &Site, presence: Arc<Presence>) -> Result<()> {
        let client = client(site).await?;
        let mut changes = client.watch_links();
        client.connect(target(site)).forever()?;
        tokio::spawn(async move {
            let _running = client;
            while let Some(change) = changes.next().await {
                presence.set(change.state == LinkState::Online);
            }
        });
        Ok(())
    }

    async fn respond(_: &Site) -> Result<()> {
        Ok(())
    }

    async fn caller(site: &Site) -> Result<Self::Caller> {
        let client = client(site).await?;
        client.connect(target(site)).await?;
        Ok(Calls::new(client))
    }
}
