use std::env;

use anyhow::Context as _;
use nacp::NApp;
use nacp::connection::Tls;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let gateway = env::args().nth(1).context("missing GATEWAY")?;
    let phone = NApp::builder("phone")
        .tls(Tls::from_folder(".", "phone"))
        .start()
        .await?;
    phone.connect(gateway).await?;

    let mut readings = phone.subscribe("thermostat", "temperature:*").await?;
    let mut shown = None;
    while let Some(reading) = readings.next().await {
        let degrees: u32 = reading.decode()?;
        // The thermostat repeats its reading until the new setting arrives.
        if shown.replace(degrees) == Some(degrees) {
            continue;
        }
        println!("{}: {degrees} °C", reading.name);
        if degrees == 21 {
            break;
        }
        phone.request::<()>("thermostat", "set", &21).await?;
    }
    phone.terminate().await;
    Ok(())
}
