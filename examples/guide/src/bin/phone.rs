use std::env;

use anyhow::Context as _;
use nacp::connection::Tls;
use nacp::service::Client;
use nacp::{HandlerError, NApp};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let gateway = env::args().nth(1).context("missing GATEWAY")?;
    let phone = NApp::builder("phone")
        .tls(Tls::from_folder(".", "phone"))
        .start()
        .await?;
    phone.connect(gateway).await?;

    let thermostat = Client::new(&phone, "thermostat");
    let mut temperature = thermostat.watch::<u32, HandlerError>("temperature", &());
    println!("temperature: {} °C", temperature.recv().await?);
    phone.request::<()>("thermostat", "set", &21).await?;
    println!("temperature: {} °C", temperature.recv().await?);
    phone.terminate().await;
    Ok(())
}
