use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::NApp;
use nacp::events::EmitError;
use tokio::time::sleep;

async fn measure(station: NApp) -> Result<(), EmitError> {
    for hour in 0.. {
        station.emit("temperature:garden", &(12 + hour % 12))?;
        station.emit("wind:garden", &"calm")?;
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing listen address")?;
    let station = NApp::builder("station").listen(address).start().await?;
    println!("station listens on {}", station.listen_addresses()[0]);
    tokio::spawn(measure(station.clone()));

    tokio::signal::ctrl_c().await?;
    station.terminate().await;
    Ok(())
}
