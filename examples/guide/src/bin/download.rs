use std::env;

use anyhow::Context as _;
use nacp::NApp;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let app = NApp::builder("download").start().await?;
    app.connect(target).await?;

    let request = app.run("depot", "rows", &3);
    let (_, mut output, _) = request.open::<(), String>().await?;
    while let Some(row) = output.recv().await? {
        println!("{row}");
    }
    app.terminate().await;
    Ok(())
}
