use std::env;

use anyhow::Context as _;
use bytes::Bytes;
use nacp::NApp;
use tokio::fs::File;
use tokio_util::io::ReaderStream;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let file = File::open(env::args().nth(2).context("missing file")?).await?;
    let app = NApp::builder("upload").start().await?;
    app.connect(target).await?;

    let request = app.run("depot", "store", &());
    let (input, _, mut job) = request.open::<Bytes, ()>().await?;
    let chunks = ReaderStream::with_capacity(file, 64 * 1024);
    input.send_from(chunks).await?;
    println!("stored {} bytes", job.response::<u64>().await?);
    app.terminate().await;
    Ok(())
}
