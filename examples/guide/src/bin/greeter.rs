use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::{HandlerError, NApp};
use nacp_guide::Greeter;

struct English;

impl Greeter for English {
    async fn greet(&self, name: String) -> Result<String, HandlerError> {
        if name.is_empty() {
            return Err("name must not be empty".into());
        }
        Ok(format!("Hello, {name}!"))
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing listen address")?;
    let greeter = NApp::builder("greeter")
        .listen(address)
        .handlers(English.into_handlers())
        .start()
        .await?;
    println!("greeter listens on {}", greeter.listen_addresses()[0]);

    tokio::signal::ctrl_c().await?;
    // Unlike `terminate`, this lets running calls finish.
    greeter.drain(Duration::from_secs(5)).await;
    Ok(())
}
