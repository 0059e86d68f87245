//! Serves a number that clients can watch and change, until Ctrl-C drains it.
//!
//! ```sh
//! cargo run --example watch_server -- 127.0.0.1:7420 1
//! nacp-cli call 127.0.0.1:7420 Settings.level '{}' --pipe
//! nacp-cli call 127.0.0.1:7420 Settings.set '{"level":2}'
//! ```
#![expect(clippy::print_stdout, reason = "it reports its address")]

use std::time::Duration;

use nacp::{HandlerError, NApp};
use tokio::sync::watch;

#[nacp::service(cancel)]
trait Settings {
    /// Follows the level.
    async fn level(&self) -> Result<watch::Receiver<u32>, HandlerError>;
    /// Changes the level.
    async fn set(&self, level: u32) -> Result<(), HandlerError>;
}

struct Control(watch::Sender<u32>);

impl Settings for Control {
    async fn level(&self) -> Result<watch::Receiver<u32>, HandlerError> {
        Ok(self.0.subscribe())
    }

    async fn set(&self, level: u32) -> Result<(), HandlerError> {
        self.0.send_replace(level);
        Ok(())
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let [_, address, level] = &Vec::from_iter(std::env::args())[..] else {
        anyhow::bail!("usage: watch_server ADDRESS LEVEL");
    };
    let handlers = Control(watch::Sender::new(level.parse()?)).into_handlers();
    let app = NApp::builder("control")
        .handlers(handlers)
        .listen(address.as_str())
        .start()
        .await?;
    println!("listening on {}", app.listen_addresses()[0]);
    tokio::signal::ctrl_c().await?;
    app.drain(Duration::from_secs(30)).await;
    Ok(())
}
