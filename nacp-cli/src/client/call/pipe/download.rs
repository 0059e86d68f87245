//! Writes a job's output to standard output.

use std::io::{self, IsTerminal as _};

use futures_util::FutureExt as _;
use nacp::Payload;
use nacp::stream::{Receiver, StreamError};

use super::progress::Progress;
use crate::error::failure::Failure;
use crate::escape::harmless;
use crate::ui::stdio;
use crate::value::Json;

/// How the stream has ended.
type End = Result<(), StreamError>;

/// Writes every item, also those before a failure of the job.
pub(super) async fn run(
    output: &mut Receiver<Payload>,
    progress: &Progress,
) -> Result<End, Failure> {
    let is_terminal = io::stdout().is_terminal();
    loop {
        let mut batch = Vec::new();
        let end = fill(&mut batch, output).await;
        if !batch.is_empty() {
            if is_terminal {
                progress.hide();
            }
            progress.add_received(batch.len());
            // Unlike in other commands, a closed pipe is a failure: the job has not finished.
            stdio::write(batch).await.map_err(|error| {
                Failure::local("output", format!("cannot write the output: {error}"))
            })?;
        }
        if let Some(end) = end {
            return Ok(end);
        }
    }
}

/// Waits for an item, and adds those that have arrived with it, so that they share a write.
async fn fill(batch: &mut Vec<u8>, output: &mut Receiver<Payload>) -> Option<End> {
    let mut next = output.recv().await;
    while let Ok(Some(item)) = &next {
        match item.as_byte_string() {
            Some(bytes) => batch.extend_from_slice(&bytes),
            None => {
                batch.extend_from_slice(harmless(format!("{}\n", Json::answer(item))).as_bytes())
            }
        }
        if batch.len() >= stdio::CHUNK {
            return None;
        }
        next = output.recv().now_or_never()?;
    }
    Some(next.map(drop))
}
