use std::env;

use anyhow::Context as _;
use nacp::NApp;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let gardener = NApp::builder("gardener").start().await?;
    gardener.connect(target).forever()?;

    let mut events = gardener.subscribe("station", "temperature:*").await?;
    while let Some(event) = events.next().await {
        match event.missed {
            Some(0) => {}
            Some(missed) => println!("missed {missed} events"),
            None => println!("missed an unknown number of events"),
        }
        println!("{}: {} °C", event.name, event.decode::<i32>()?);
    }
    Ok(())
}
