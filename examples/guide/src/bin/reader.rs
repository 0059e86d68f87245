use std::env;

use anyhow::Context as _;
use nacp::NApp;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let book = env::args().nth(2).context("missing book title")?;

    let reader = NApp::builder("reader/*").start().await?;
    reader.connect(target).forever()?;

    // A request with the same key joins the job or returns its result.
    let mut job = reader.run("archive", "scan", &3).key(book).await?;
    while let Some(update) = job.next().await {
        println!("scanned page {}", update.decode::<u32>()?);
    }
    println!("done: {}", job.response::<String>().await?);
    reader.terminate().await;
    Ok(())
}
