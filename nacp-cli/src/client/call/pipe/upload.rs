//! Sends standard input to a job.

use std::future::poll_fn;
use std::io::{self, IsTerminal as _};

use bytes::Bytes;
use futures_util::SinkExt;
use nacp::stream::{Sender, StreamError};

use super::progress::Progress;
use crate::error::failure::Failure;
use crate::ui::{running_time, stdio};

/// Sends all input that the job takes. If the job stops reading, its own outcome says whether that is a failure.
pub(super) async fn run(input: &mut Sender<Bytes>, progress: &Progress) -> Result<(), Failure> {
    let message = match copy(input, progress).await {
        Err(StreamError::Source(error)) => format!("cannot read standard input: {error}"),
        Err(error @ StreamError::TooLarge { .. }) => error.to_string(),
        Ok(()) | Err(_) => return Ok(()),
    };
    Err(Failure::local("input", message))
}

async fn copy(input: &mut Sender<Bytes>, progress: &Progress) -> Result<(), StreamError> {
    // A job that is refused or takes no input must leave standard input to the calling script.
    poll_fn(|cx| input.poll_ready_unpin(cx)).await?;
    if io::stdin().is_terminal() {
        progress.hide();
    }
    loop {
        let chunk = stdio::read()
            .await
            .map_err(|error| StreamError::Source(error.into()))?;
        let length = chunk.len();
        if length == 0 {
            break;
        }
        send(input, chunk).await?;
        progress.add_sent(length);
    }
    // Ctrl-C also kills the program that writes the input. Its end must not overtake our signal, and pass for a complete upload.
    running_time::sleep(running_time::STEP).await;
    SinkExt::close(input).await
}

/// Sends a chunk, as several items if the worker's limit requires that.
async fn send(input: &mut Sender<Bytes>, mut chunk: Bytes) -> Result<(), StreamError> {
    let mut length = chunk.len();
    while !chunk.is_empty() {
        length = length.min(chunk.len());
        match Sender::send(input, chunk.slice(..length)).await {
            Ok(()) => chunk = chunk.slice(length..),
            Err(StreamError::TooLarge { .. }) if length > 1 => length /= 2,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
