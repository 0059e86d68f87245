use std::env;

use anyhow::Context as _;
use nacp::NApp;
use tokio::task::JoinSet;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing listen address")?;
    let app = NApp::builder("dispatcher").listen(address).start().await?;
    println!("dispatcher listens on {}", app.listen_addresses()[0]);

    // Each job is queued until a worker has a free slot.
    let mut squares = JoinSet::new();
    for n in 1..=20_u64 {
        squares.spawn(app.run_any::<u64>("square", &n).idempotent().into_future());
    }
    let mut sum = 0;
    while let Some(square) = squares.join_next().await {
        sum += square??;
        println!("{} to go", squares.len());
    }
    println!("the sum is {sum}");

    tokio::signal::ctrl_c().await?;
    app.terminate().await;
    Ok(())
}
