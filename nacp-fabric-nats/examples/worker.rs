//! A worker at a network of gateways. `deploy/network` starts one on this machine:
//!
//!     cargo run -p nacp-fabric-nats --example worker -- gateway@127.0.0.1:7421,127.0.0.1:7422,127.0.0.1:7423
//!     nacp-cli call -t worker@127.0.0.1:7423 double 21
//!
//! Stop its gateway, and the worker fails over to another.

use std::io::{self, Write as _};

use nacp::{HandlerError, NApp};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let gateways = std::env::args().nth(1).ok_or("where are the gateways?")?;
    let worker = NApp::builder("worker")
        .ability("double", async |n: i64| Ok::<_, HandlerError>(2 * n))
        .start()
        .await?;
    let mut links = worker.watch_links();
    worker.connect(gateways).keep_trying().await?;
    while let Some(change) = links.next().await {
        writeln!(io::stdout(), "{} is {}", change.app, change.state.as_str())?;
    }
    Ok(())
}
