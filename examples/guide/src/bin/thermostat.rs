use std::env;

use anyhow::Context as _;
use nacp::connection::Tls;
use nacp::stream::watched;
use nacp::{AppId, HandlerError, JobContext, NApp};
use tokio::sync::watch;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let gateway = env::args().nth(1).context("missing GATEWAY")?;
    let degrees = watch::Sender::new(18_u32);
    let set = async |degrees: watch::Sender<u32>, target: u32| {
        degrees.send_replace(target);
        Ok::<_, HandlerError>(())
    };
    let follow = async |degrees: watch::Sender<u32>, _: JobContext, (): ()| {
        Ok::<_, HandlerError>(degrees.subscribe())
    };
    let thermostat = NApp::builder("thermostat")
        .tls(Tls::from_folder(".", "thermostat"))
        .ability("set", (degrees.clone(), set))
        .job("temperature", watched((degrees, follow)))
        .start()
        .await?;
    thermostat.connect(gateway).forever()?;
    thermostat.wait_online(&AppId::new("gateway")?).await?;
    println!("thermostat is connected");

    tokio::signal::ctrl_c().await?;
    thermostat.terminate().await;
    Ok(())
}
