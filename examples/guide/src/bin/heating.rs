use std::env;
use std::time::Duration;

use nacp::{HandlerError, NApp};
use tokio::sync::watch;

#[nacp::service(cancel)]
trait Thermostat {
    /// Follows the target temperature.
    async fn target(&self) -> Result<watch::Receiver<u32>, HandlerError>;
    /// Changes it.
    async fn set(&self, degrees: u32) -> Result<(), HandlerError>;
}

struct Control(watch::Sender<u32>);

impl Thermostat for Control {
    async fn target(&self) -> Result<watch::Receiver<u32>, HandlerError> {
        Ok(self.0.subscribe())
    }

    async fn set(&self, degrees: u32) -> Result<(), HandlerError> {
        // Unlike `send`, this also keeps the value while nobody watches.
        self.0.send_replace(degrees);
        Ok(())
    }
}

async fn serve(address: &str, degrees: u32) -> anyhow::Result<()> {
    let control = NApp::builder("control")
        .handlers(Control(watch::Sender::new(degrees)).into_handlers())
        .listen(address)
        .start()
        .await?;
    println!("control listens on {}", control.listen_addresses()[0]);
    tokio::signal::ctrl_c().await?;
    control.drain(Duration::from_secs(30)).await;
    println!("control has stopped");
    Ok(())
}

async fn follow(address: &str) -> anyhow::Result<()> {
    let app = NApp::builder("heater/*").start().await?;
    app.connect(format!("control@{address}")).forever()?;
    let mut target = ThermostatClient::new(&app, "control").target();
    loop {
        println!("heating to {}", target.recv().await?);
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    match &Vec::from_iter(env::args())[1..] {
        [address, degrees] => serve(address, degrees.parse()?).await,
        [address] => follow(address).await,
        _ => anyhow::bail!("usage: heating ADDRESS [DEGREES]"),
    }
}
