use std::env;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Context as _;
use nacp::connection::Tls;
use nacp::{AppId, HandlerError, NApp};
use tokio::time::sleep;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let gateway = env::args().nth(1).context("missing GATEWAY")?;
    let degrees = Arc::new(AtomicU32::new(18));
    let set = async |degrees: Arc<AtomicU32>, target: u32| {
        degrees.store(target, Relaxed);
        Ok::<_, HandlerError>(())
    };
    let thermostat = NApp::builder("thermostat")
        .tls(Tls::from_folder(".", "thermostat"))
        .ability("set", (Arc::clone(&degrees), set))
        .start()
        .await?;
    thermostat.connect(gateway).forever()?;
    thermostat.wait_online(&AppId::new("gateway")?).await?;
    println!("thermostat is connected");

    loop {
        thermostat.emit("temperature:kitchen", &degrees.load(Relaxed))?;
        sleep(Duration::from_millis(500)).await;
    }
}
