use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::NApp;
use nacp_guide::GREET;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let name = env::args().nth(2).unwrap_or_default();

    let visitor = NApp::builder("visitor").start().await?;
    visitor.connect(target).await?;

    let greeting = GREET
        .request(&visitor, "greeter", &name)
        .timeout(Duration::from_secs(5));
    match greeting.await {
        Ok(greeting) => println!("{greeting}"),
        Err(error) => println!("no greeting: {error}"),
    }
    visitor.terminate().await;
    Ok(())
}
