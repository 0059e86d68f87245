//! The fallback without signals and FIFOs: a program can be killed, but not paused or asked to stop.

use std::fs::File;
use std::io;
use std::os::windows::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use tokio::io::{AsyncReadExt, DuplexStream};
use tokio::process::{Child, ChildStderr, ChildStdout};
use tokio::sync::oneshot;
use tokio::time::timeout;
use win32job::{ExtendedLimitInfo, Job};

use crate::worker::error::AttemptError;
use crate::worker::scratch::{ARGUMENT, Scratch};

/// The notes printed when commands are terminated: at the first signal, or at the second with `--finish-within`.
pub(in crate::worker) const DRAINING_NOTE: &str = "draining; killing running commands";
pub(in crate::worker) const STOPPING_NOTE: &str = "killing running commands";

/// Keeps the console's Ctrl-C from reaching the program.
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Does nothing: Windows has no zombie processes.
pub(in crate::worker) const fn reap_children() -> io::Result<()> {
    Ok(())
}

/// A running program. Dropping it kills the program and its descendants.
#[derive(Debug)]
pub(in crate::worker) struct Process {
    child: Child,
    /// Windows kills its processes when this handle closes, even if the worker has been killed.
    job_object: Option<Job>,
}

impl Process {
    pub(in crate::worker) fn command(program: &Path, scratch: &Scratch) -> io::Result<Command> {
        let mut command = Command::new(program);
        command.stdin(File::open(scratch.path().join(ARGUMENT))?);
        command.creation_flags(CREATE_NEW_PROCESS_GROUP);
        Ok(command)
    }

    #[expect(clippy::unused_async, reason = "it waits on Unix")]
    pub(in crate::worker) async fn spawn(command: Command) -> io::Result<Self> {
        let mut limits = ExtendedLimitInfo::new();
        let job_object =
            Job::create_with_limit_info(limits.limit_kill_on_job_close().limit_breakaway_ok())?;
        let mut child = tokio::process::Command::from(command)
            .kill_on_drop(true)
            .spawn()?;
        if let Some(handle) = child.raw_handle()
            && let Err(error) = job_object.assign_process(handle as isize)
            && child.try_wait()?.is_none()
        {
            tracing::warn!(%error, "the command's descendants will outlive an abort");
        }
        Ok(Self {
            child,
            job_object: Some(job_object),
        })
    }

    pub(in crate::worker) fn take_pipes(&mut self) -> io::Result<(ChildStdout, ChildStderr)> {
        let pipes = self.child.stdout.take().zip(self.child.stderr.take());
        Ok(pipes.expect("both streams are piped"))
    }

    pub(in crate::worker) async fn exited(&mut self) -> Result<ExitStatus, AttemptError> {
        let status = self.child.wait().await?;
        // What a program leaves running when it exits may be a daemon.
        if let Some(job_object) = self.job_object.take() {
            job_object
                .set_extended_limit_info(ExtendedLimitInfo::new().limit_breakaway_ok())
                .map_err(io::Error::from)?;
        }
        Ok(status)
    }

    pub(in crate::worker) async fn finished(&mut self) {
        let _ = self.child.wait().await;
    }

    pub(in crate::worker) fn pause(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(in crate::worker) const fn resume(&self) {}

    pub(in crate::worker) fn terminate(&mut self) {
        self.kill();
    }

    pub(in crate::worker) fn kill(&mut self) {
        self.job_object = None;
        // It may have just exited.
        let _ = self.child.start_kill();
    }
}

/// Creates an ordinary file, and follows what is appended to it until the second value is dropped.
pub(in crate::worker) fn fifo(path: &Path) -> io::Result<(DuplexStream, oneshot::Sender<()>)> {
    File::create_new(path)?;
    let mut file = tokio::fs::File::from(File::open(path)?);
    let (reader, mut writer) = tokio::io::duplex(64 << 10);
    let (open, mut closed) = oneshot::channel();
    tokio::spawn(async move {
        loop {
            let is_last = timeout(POLL_INTERVAL, &mut closed).await.is_ok();
            // A daemon may append forever.
            let length = file.metadata().await.map_or(u64::MAX, |file| file.len());
            let mut appended = (&mut file).take(length);
            if tokio::io::copy(&mut appended, &mut writer).await.is_err() || is_last {
                return;
            }
        }
    });
    Ok((reader, open))
}
