use std::env;

use anyhow::Context as _;
use bytes::Bytes;
use nacp::stream::{Receiver, Sender};
use nacp::{HandlerError, JobContext, NApp};
use tokio::{fs, io};
use tokio_util::io::StreamReader;

async fn rows(_: JobContext, count: u32, mut output: Sender<String>) -> Result<(), HandlerError> {
    for number in 1..=count {
        output.send(format!("row {number}")).await?;
    }
    Ok(())
}

async fn store(_: JobContext, (): (), input: Receiver<Bytes>) -> Result<u64, HandlerError> {
    let mut file = fs::File::create("stored.tmp").await?;
    let size = io::copy_buf(&mut StreamReader::new(input), &mut file).await?;
    // An incomplete upload has failed by now, so it never gets the final name.
    fs::rename("stored.tmp", "stored.dat").await?;
    Ok(size)
}

async fn double(
    _: JobContext,
    (): (),
    mut input: Receiver<u32>,
    mut output: Sender<u64>,
) -> Result<(), HandlerError> {
    while let Some(number) = input.recv().await? {
        output.send(2 * u64::from(number)).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing listen address")?;
    let depot = NApp::builder("depot")
        .listen(address)
        .job("rows", rows)
        // Drops the handler as soon as its reader leaves.
        .cancel_abandoned()
        .job("double", double)
        .job("store", store)
        // Uploads share one file, so they wait for each other.
        .at_most(1)
        .start()
        .await?;
    println!("depot listens on {}", depot.listen_addresses()[0]);

    tokio::signal::ctrl_c().await?;
    depot.terminate().await;
    Ok(())
}
