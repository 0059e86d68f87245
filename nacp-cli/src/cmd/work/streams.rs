//! Turns a program's three output streams into a job's result, log, progress and checkpoints.

use std::fmt::Display;
use std::io;

use nacp::{JobContext, Payload};
use serde_json::value::RawValue;
use tokio::io::AsyncRead;
use tokio::sync::watch;

use super::error::AttemptError;
use super::non_finite;
use super::pipe::Pipe;
use super::scratch::Scratch;
use super::update::{Checkpoint, MAX_LINE, Update, UpdateError};
use crate::args::StdoutMode;
use crate::escape::escaped;
use crate::value::{self, ValueError};

/// A hub's default limit for one value.
pub(super) const MAX_RESULT: usize = 16 << 20;

/// An eighth of the log that a job retains.
const MAX_LOG_LINE: usize = 8 << 10;

/// More warnings about invalid lines would displace the program's own log.
const MAX_WARNINGS: u64 = 10;

/// Writes a warning to both the job's log and the worker's.
pub(super) fn warn(ctx: &JobContext, message: impl Display) {
    let message = escaped(message.to_string());
    tracing::warn!(key = ctx.key(), "{message}");
    ctx.log(&format!("nacp-cli: {message}\n"));
}

pub(super) async fn result(
    pipe: Pipe<impl AsyncRead + Unpin>,
    mode: StdoutMode,
    ctx: &JobContext,
) -> Result<Payload, AttemptError> {
    if mode == StdoutMode::Log {
        log(pipe, ctx).await?;
        return Ok(Payload::null());
    }
    decode(
        pipe.read_to_end(MAX_RESULT)
            .await?
            .ok_or(AttemptError::TooLarge { limit: MAX_RESULT })?,
        mode,
    )
}

fn decode(bytes: Vec<u8>, mode: StdoutMode) -> Result<Payload, AttemptError> {
    let unmarked = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    if mode == StdoutMode::Json {
        serde_json::from_slice::<&RawValue>(unmarked)?;
    }
    let Ok(text) = str::from_utf8(unmarked) else {
        return Ok(Payload::byte_string(bytes));
    };
    let string = || {
        let line = text
            .strip_suffix("\r\n")
            .or_else(|| text.strip_suffix('\n'));
        Payload::new(line.unwrap_or(text)).map_err(ValueError::from)
    };
    Ok(match mode {
        StdoutMode::Auto if text.trim().is_empty() => Payload::null(),
        StdoutMode::Auto => value::payload(&non_finite::tag(text)).or_else(|_| string())?,
        StdoutMode::Json => value::payload(text)?,
        StdoutMode::Text | StdoutMode::Log => string()?,
    })
}

/// Appends a stream to the job's log. Returns the start of its last line, which usually explains a failure.
pub(super) async fn log(
    mut pipe: Pipe<impl AsyncRead + Unpin>,
    ctx: &JobContext,
) -> io::Result<Option<String>> {
    let mut last = None;
    while let Some(line) = pipe.read_line(MAX_LOG_LINE).await? {
        let text = String::from_utf8_lossy(&line.bytes)
            + if line.is_truncated {
                " [truncated]\n"
            } else {
                "\n"
            };
        ctx.log(&text);
        if !text.trim().is_empty() {
            last = Some(text.into_owned());
        }
    }
    Ok(last.map(|line| format!("{:.200}", line.trim())))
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
    if let Some(progress) = &update.progress {
        ctx.progress(progress).map_err(ValueError::from)?;
    }
    if update.checkpoint.is_some() {
        newest.send_replace(update.checkpoint);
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
        if let Err(error) = ctx.checkpoint(&checkpoint).await {
            warn(ctx, error);
        } else if let Err(error) = scratch.write_checkpoint(&checkpoint).await {
            warn(ctx, format_args!("cannot update NACP_CHECKPOINT: {error}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_mode_decides_how_output_is_read() {
        use StdoutMode::{Auto, Json, Text};
        for (bytes, mode, expected) in [
            (&b"\xef\xbb\xbf[1]\r\n"[..], Auto, Some(json!([1]))),
            (b"1\n2\n", Auto, Some(json!("1\n2"))),
            (b"[NaN]", Auto, Some(json!([{"$float": "NaN"}]))),
            (b"", Auto, Some(json!(null))),
            (b"\xff\n", Auto, Some(json!({"$bytes": "ff0a"}))),
            (b"12e3\r\n", Text, Some(json!("12e3"))),
            (b"", Text, Some(json!(""))),
            (b"true", Json, Some(json!(true))),
            (b"", Json, None),
            (b"\"\xff\"", Json, None),
        ] {
            assert_eq!(
                decode(bytes.to_vec(), mode).ok().as_ref().map(value::shown),
                expected,
                "{bytes:?}"
            );
        }
    }
}
