use std::env;
use std::time::Duration;

use anyhow::Context as _;
use nacp::NApp;
use nacp_guide::GreeterClient;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let name = env::args().nth(2).unwrap_or_default();

    let visitor = NApp::builder("visitor").start().await?;
    visitor.connect(target).await?;

    let greeter = GreeterClient::new(&visitor, "greeter");
    match greeter.greet(name).timeout(Duration::from_secs(5)).await {
        Ok(greeting) => println!("{greeting}"),
        Err(error) => println!("no greeting: {error}"),
    }
    visitor.terminate().await;
    Ok(())
}
