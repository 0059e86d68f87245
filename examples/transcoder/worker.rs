//! A worker whose transcoding job resumes from its last checkpoint after a restart.
//!
//!     cargo run --example transcoder_worker -- 127.0.0.1:4700 jobs.redb

use std::io::{self, SeekFrom, Write as _};
use std::path::PathBuf;

use nacp::store::JobStore;
use nacp::{HandlerError, JobContext, NApp};
use serde::Deserialize;
use tokio::fs::{File, OpenOptions};
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _};

const FRAME: u64 = 4096;

#[derive(Deserialize)]
struct Clip {
    input: PathBuf,
    output: PathBuf,
}

async fn transcode(ctx: JobContext, clip: Clip) -> Result<u64, HandlerError> {
    let mut done: u64 = ctx.last_checkpoint()?.unwrap_or(0);
    let mut input = File::open(&clip.input).await?;
    input.seek(SeekFrom::Start(done * FRAME)).await?;
    let mut output = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&clip.output)
        .await?;
    // Discard the output written after the last checkpoint, because those frames run again.
    output.set_len(done * FRAME).await?;
    loop {
        ctx.pause_point().await?;
        writeln!(io::stdout(), "frame {}", done + 1)?;
        let mut frame = Vec::new();
        (&mut input).take(FRAME).read_to_end(&mut frame).await?;
        if frame.is_empty() {
            return Ok(done);
        }
        encode(&mut frame);
        output.write_all(&frame).await?;
        output.sync_data().await?;
        done += 1;
        ctx.checkpoint(&done).await?;
        writeln!(io::stdout(), "kept {done}")?;
        ctx.progress(&done)?;
    }
}

/// A placeholder for a real codec.
fn encode(frame: &mut [u8]) {
    frame.iter_mut().for_each(|byte| *byte = !*byte);
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let address = args.next().ok_or("missing listen address")?;
    let store = args.next().ok_or("missing store path")?;
    let worker = NApp::builder("transcoder")
        .listen(address)
        .jobs(JobStore::open(store)?)
        .job("transcode", transcode)
        .at_most(1)
        .start()
        .await?;
    tokio::signal::ctrl_c().await?;
    worker.terminate().await;
    Ok(())
}
