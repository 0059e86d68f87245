//! Turns a program's three output streams into a job's result, log, progress and checkpoints.

use std::fmt::Display;
use std::io;

use nacp::JobContext;
use tokio::io::AsyncRead;
use tokio::sync::watch;

use super::StdoutMode;
use super::checkpoint::Checkpoint;
use super::lines::Lines;
use super::pipe::Pipe;
use super::scratch::Scratch;
use super::update::{MAX_LINE, Update, UpdateError};
use crate::escape::escaped;
use crate::value::ValueError;

/// A hub's default limit for one value.
pub(super) const MAX_RESULT: usize = 16 << 20;

/// More warnings about invalid lines would displace the program's own log.
const MAX_WARNINGS: u64 = 10;

/// Writes a warning to both the job's log and the worker's.
pub(super) fn warn(ctx: &JobContext, message: impl Display) {
    let message = escaped(message.to_string());
    tracing::warn!(key = ctx.key(), "{message}");
    ctx.log(&format!("nacp-cli: {message}\n"));
}

/// Returns standard output, unless it goes to the log. Stops reading once it exceeds [`MAX_RESULT`].
pub(super) async fn stdout(
    pipe: Pipe<impl AsyncRead + Unpin>,
    mode: StdoutMode,
    ctx: &JobContext,
) -> io::Result<Vec<u8>> {
    if mode == StdoutMode::Log {
        return log(pipe, ctx).await.map(|_| Vec::new());
    }
    pipe.read_to_end(MAX_RESULT).await
}

/// Appends a stream to the job's log. Returns the start of its last line, which usually explains a failure.
pub(super) async fn log(
    mut pipe: Pipe<impl AsyncRead + Unpin>,
    ctx: &JobContext,
) -> io::Result<Option<String>> {
    let (mut lines, mut last) = (Lines::default(), None);
    let mut append = |text: String| {
        if let Some(line) = text.lines().map(str::trim).rfind(|line| !line.is_empty()) {
            last = Some(format!("{line:.200}"));
        }
        if !text.is_empty() {
            ctx.log(&text);
        }
    };
    while let Some(bytes) = pipe.read().await? {
        append(lines.push(&bytes));
        if let Some(line) = lines.redrawn() {
            ctx.redraw_log(&line);
        }
    }
    append(lines.finish());
    Ok(last)
}

/// Forwards the lines of the FIFO. A slow commit never blocks the program: the newest checkpoint replaces a waiting one.
pub(super) async fn updates(
    pipe: Pipe<impl AsyncRead + Unpin>,
    scratch: &Scratch,
    ctx: &JobContext,
) -> io::Result<()> {
    let (newest, pending) = watch::channel(None);
    tokio::join!(
        read_updates(pipe, newest, ctx),
        commit(pending, scratch, ctx)
    )
    .0
}

async fn read_updates(
    mut pipe: Pipe<impl AsyncRead + Unpin>,
    newest: watch::Sender<Option<Checkpoint>>,
    ctx: &JobContext,
) -> io::Result<()> {
    let (mut number, mut ignored) = (0_u64, 0);
    while let Some(line) = pipe.read_line(MAX_LINE).await? {
        number += 1;
        let update = if line.is_truncated {
            Err(UpdateError::TooLong)
        } else {
            Update::parse(&line.bytes)
        };
        // One bad line is no reason to discard hours of work.
        if let Err(error) = update.and_then(|update| apply(update, &newest, ctx)) {
            ignored += 1;
            if ignored <= MAX_WARNINGS {
                warn(
                    ctx,
                    format_args!("ignored line {number} of NACP_FIFO: {error}"),
                );
            }
        }
    }
    if ignored > MAX_WARNINGS {
        warn(
            ctx,
            format_args!("ignored {ignored} lines of NACP_FIFO in total"),
        );
    }
    Ok(())
}

fn apply(
    update: Update,
    newest: &watch::Sender<Option<Checkpoint>>,
    ctx: &JobContext,
) -> Result<(), UpdateError> {
    if update.checkpoint.is_some() {
        newest.send_replace(update.checkpoint);
    }
    if let Some(progress) = update.progress {
        ctx.progress(&progress?).map_err(ValueError::from)?;
    }
    Ok(())
}

async fn commit(
    mut pending: watch::Receiver<Option<Checkpoint>>,
    scratch: &Scratch,
    ctx: &JobContext,
) {
    while pending.changed().await.is_ok() {
        let Some(checkpoint) = pending.borrow_and_update().clone() else {
            continue;
        };
        let committed = match checkpoint.to_payload() {
            Ok(payload) => ctx.checkpoint(&payload).await,
            Err(error) => Err(error.into()),
        };
        if let Err(error) = committed {
            warn(ctx, error);
        } else if let Err(error) = scratch.write_checkpoint(&checkpoint).await {
            warn(ctx, format_args!("cannot update NACP_CHECKPOINT: {error}"));
        }
    }
}
