//! The fallback without process groups, signals and FIFOs: only the program itself can be killed.

use std::fs::File;
use std::io;
use std::os::windows::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use tokio::io::DuplexStream;
use tokio::process::{Child, ChildStderr, ChildStdout};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::worker::error::AttemptError;
use crate::worker::scratch::{ARGUMENT, Scratch};

/// Keeps the console's Ctrl-C from reaching the program.
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Does nothing: Windows has no zombie processes.
pub(in crate::worker) const fn reap_children() -> io::Result<()> {
    Ok(())
}

/// A running program. Dropping it kills the program.
#[derive(Debug)]
pub(in crate::worker) struct Process(Child);

impl Process {
    pub(in crate::worker) fn command(program: &Path, scratch: &Scratch) -> io::Result<Command> {
        let mut command = Command::new(program);
        command.stdin(File::open(scratch.path().join(ARGUMENT))?);
        command.creation_flags(CREATE_NEW_PROCESS_GROUP);
        Ok(command)
    }

    #[expect(clippy::unused_async, reason = "it waits on Unix")]
    pub(in crate::worker) async fn spawn(command: Command) -> io::Result<Self> {
        tokio::process::Command::from(command)
            .kill_on_drop(true)
            .spawn()
            .map(Self)
    }

    pub(in crate::worker) fn take_pipes(&mut self) -> io::Result<(ChildStdout, ChildStderr)> {
        let pipes = self.0.stdout.take().zip(self.0.stderr.take());
        Ok(pipes.expect("both streams are piped"))
    }

    pub(in crate::worker) async fn exited(&mut self) -> Result<ExitStatus, AttemptError> {
        Ok(self.0.wait().await?)
    }

    pub(in crate::worker) async fn finished(&mut self) {
        let _ = self.0.wait().await;
    }

    pub(in crate::worker) fn pause(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(in crate::worker) const fn resume(&self) {}

    pub(in crate::worker) fn terminate(&mut self) {
        self.kill();
    }

    pub(in crate::worker) fn kill(&mut self) {
        // It may have just exited.
        let _ = self.0.start_kill();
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
            if tokio::io::copy(&mut file, &mut writer).await.is_err() || is_last {
                return;
            }
        }
    });
    Ok((reader, open))
}
