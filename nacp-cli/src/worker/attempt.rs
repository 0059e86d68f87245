//! One run of the program for one job.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use nacp::jobs::Signal;
use nacp::transport::deadline::timeout;
use nacp::{JobContext, Payload};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::StdoutMode;
use super::checkpoint::Checkpoint;
use super::error::AttemptError;
use super::limits::SHUTDOWN_LAG;
use super::pipe::{PIPE_TIMEOUT, Pipe};
use super::program::Program;
use super::result::{self, Decoded};
use super::scratch::Scratch;
use super::streams;
use super::streams::MAX_RESULT;
use super::sys::{self, Process};
use crate::ui::running_time;
use crate::value::Json;

/// How long background processes, such as a `tee`, may outlive the program.
const LINGER: Duration = Duration::from_secs(1);

/// Runs the program, and returns once its processes have ended and its last checkpoint is committed.
pub(super) async fn run(
    program: &Program,
    ctx: &JobContext,
    argument: &Payload,
) -> Result<Payload, AttemptError> {
    let scratch = Scratch::create().map_err(AttemptError::Unavailable)?;
    let (fifo, keep_open) = sys::fifo(&scratch.fifo()).map_err(AttemptError::Unavailable)?;
    let mut process = start(program, ctx, argument, &scratch)
        .await
        .map_err(AttemptError::at_start)?;
    let (stdout, stderr) = process.take_pipes().map_err(AttemptError::Unavailable)?;
    let (deadline, overflow) = (watch::Sender::new(None), Notify::new());
    // The file that stands in for a FIFO on Windows ends by itself, and can hold much more than a pipe.
    let never = watch::Sender::new(None);
    let fifo = Pipe::new(fifo, if cfg!(windows) { &never } else { &deadline });
    let (status, stdout, last_line, updates) = tokio::join!(
        async {
            let status = control(&mut process, ctx, &overflow).await;
            stop(&mut process, status.is_ok(), program.kill_after).await;
            drop(keep_open);
            deadline.send_replace(Some(Instant::now() + PIPE_TIMEOUT));
            status
        },
        async {
            let stdout = streams::stdout(Pipe::new(stdout, &deadline), program.stdout, ctx).await;
            stdout.inspect(|bytes| {
                if bytes.len() > MAX_RESULT {
                    overflow.notify_one();
                }
            })
        },
        streams::log(Pipe::new(stderr, &deadline), ctx),
        streams::updates(fifo, &scratch, ctx),
    );
    let (stdout, last_line, ()) = (Bytes::from(stdout?), last_line?, updates?);
    let result = match status {
        Ok(_) if stdout.len() > MAX_RESULT => Err(AttemptError::TooLarge { limit: MAX_RESULT }),
        Ok(status) if status.success() => decode(stdout.clone(), program.stdout, ctx).await,
        Ok(status) => Err(AttemptError::Failed { status, last_line }),
        // The supervisor was killed, and the worker may be next.
        Err(error @ AttemptError::Io(_)) => Err(timeout(SHUTDOWN_LAG, ctx.interrupted())
            .await
            .map_or(error, Into::into)),
        Err(error) => Err(error),
    };
    if result.is_err() && !stdout.is_empty() {
        ctx.log(&result::to_log(&stdout));
    }
    result
}

/// A large result takes long enough to delay heartbeats, so it gets a thread.
async fn decode(
    stdout: Bytes,
    mode: StdoutMode,
    ctx: &JobContext,
) -> Result<Payload, AttemptError> {
    let decoded = spawn_blocking(move || Decoded::new(&stdout, mode)).await;
    Ok(decoded.map_err(io::Error::from)??.into_payload(ctx))
}

async fn start(
    program: &Program,
    ctx: &JobContext,
    argument: &Payload,
    scratch: &Scratch,
) -> Result<Process, AttemptError> {
    let argument = Json::new(argument);
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
    let checkpoint = Checkpoint::restore(ctx.last_checkpoint().map_err(invalid)?);
    scratch.write_argument(argument.clone()).await?;
    scratch.write_checkpoint(&checkpoint).await?;
    let mut command = Process::command(&program.path, scratch)?;
    program.configure(&mut command, &argument)?;
    command
        .env("NACP_FIFO", scratch.fifo())
        .env("NACP_CHECKPOINT", scratch.checkpoint())
        .env("NACP_JOB_NAME", &program.job)
        .env("NACP_JOB_KEY", ctx.key().unwrap_or_default())
        .env("NACP_ATTEMPT", ctx.attempt().to_string())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    ctx.pause_point().await?;
    Ok(Process::spawn(command).await?)
}

/// Forwards pause and resume until the program exits or must be stopped.
///
/// The exit code of a stopped program is never used: many exit with 0 on SIGTERM, although their work is unfinished.
async fn control(
    process: &mut Process,
    ctx: &JobContext,
    overflow: &Notify,
) -> Result<ExitStatus, AttemptError> {
    let mut is_paused = false;
    loop {
        tokio::select! {
            biased;
            reason = ctx.interrupted() => return Err(reason.into()),
            () = overflow.notified() => return Err(AttemptError::TooLarge { limit: MAX_RESULT }),
            status = process.exited() => return status,
            Ok(()) = ctx.pause_point(), if is_paused => {
                process.resume();
                is_paused = false;
            }
            Some(signal) = ctx.next_signal() => match signal {
                Signal::Pause => match process.pause() {
                    Ok(()) => is_paused = true,
                    Err(error) => streams::warn(ctx, format_args!("cannot pause the command: {error}")),
                },
                Signal::Normal(_) => streams::warn(ctx, "ignored an input signal: a command cannot receive input"),
                Signal::Resume | Signal::Abort => {}
            },
        }
    }
}

async fn stop(process: &mut Process, has_exited: bool, kill_after: Duration) {
    if has_exited
        && running_time::timeout(LINGER, process.finished())
            .await
            .is_some()
    {
        return;
    }
    process.terminate();
    if timeout(kill_after, process.finished()).await.is_err() {
        process.kill();
        // A process in uninterruptible sleep must not hold the job forever.
        let _ = running_time::timeout(LINGER, process.finished()).await;
    }
}
