//! Submits a transcoding job. The client and the worker can start in any order, and either can restart.
//!
//!     cargo run --example transcoder_client -- transcoder@127.0.0.1:4700 input output

use std::io::{self, Write as _};
use std::path::PathBuf;

use nacp::NApp;
use serde::Serialize;

#[derive(Serialize)]
struct Clip {
    input: PathBuf,
    output: PathBuf,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let target = args.next().ok_or("missing target")?;
    let input = PathBuf::from(args.next().ok_or("missing input path")?);
    let output = PathBuf::from(args.next().ok_or("missing output path")?);
    // A request with the same key joins the job or returns its result.
    let key = output.display().to_string();

    let client = NApp::builder("client").start().await?;
    client.connect(target).forever()?;
    let clip = Clip { input, output };
    let mut job = client
        .run("transcoder", "transcode", &clip)
        .key(key)
        .await?;
    while let Some(frame) = job.next().await {
        writeln!(io::stdout(), "{} frames", frame.decode::<u64>()?)?;
    }
    let frames: u64 = job.response().await?;
    writeln!(io::stdout(), "done: {frames} frames")?;
    client.terminate().await;
    Ok(())
}
