//! The parent process of one program, which kills its process group if the worker dies.
//!
//! Standard input is a socket whose other end only the worker holds, so the kernel closes it however the worker ends.
//! The supervisor writes [`Report`]s to that socket, and exits once the group is empty.

use std::env::{self, ArgsOs};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use rustix::process::{self, Pid, Signal, WaitOptions};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::scratch::ARGUMENT;

/// The first argument of a supervisor. The scratch directory and the command follow.
pub(super) const FLAG: &str = "--supervise";

/// There is no notification when a group becomes empty.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long an orphaned supervisor stays to reap what it has killed.
const REAP_TIMEOUT: Duration = Duration::from_secs(1);

/// One JSON line from the supervisor to the worker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// The id of the program and of its group.
    Started(i32),
    NotStarted(String),
    /// The program's raw wait status.
    Exited(i32),
}

/// Runs this process as a supervisor, if it was started as one.
pub(crate) fn run_if_requested() -> Option<ExitCode> {
    let mut args = env::args_os();
    args.nth(1).filter(|flag| flag == FLAG)?;
    let (scratch, program) = (PathBuf::from(args.next()?), PathBuf::from(args.next()?));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let result = runtime.and_then(|runtime| runtime.block_on(supervise(&scratch, &program, args)));
    Some(result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
}

async fn supervise(scratch: &Path, program: &Path, args: ArgsOs) -> io::Result<()> {
    let socket = std::os::unix::net::UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    // Fails for anything but a socket.
    socket.local_addr()?;
    socket.set_nonblocking(true)?;
    let mut worker = UnixStream::from_std(socket)?;
    // A new session escapes the signals for the worker's group. It has no terminal, so a password prompt fails instead of hanging.
    process::setsid()?;
    // A system shutdown signals every process. Unlike an ignored signal, a handled one is reset for the program.
    let _terminate = signal(SignalKind::terminate())?;
    let mut children = signal(SignalKind::child())?;
    // A container may have no init process to reap orphans.
    #[cfg(target_os = "linux")]
    let _ = process::set_child_subreaper(Some(process::getpid()));

    let spawned = File::open(scratch.join(ARGUMENT)).and_then(|argument| {
        Command::new(program)
            .args(args)
            .stdin(argument)
            .process_group(0)
            .spawn()
    });
    let group = match spawned {
        Ok(child) => Pid::from_child(&child),
        Err(error) => return send(&mut worker, &Report::NotStarted(error.to_string())).await,
    };
    let watched = async {
        send(&mut worker, &Report::Started(group.as_raw_pid())).await?;
        let status = loop {
            while_open(&mut worker, children.recv()).await?;
            if let Some(status) = reap(group) {
                break status;
            }
        };
        send(&mut worker, &Report::Exited(status)).await?;
        while_open(&mut worker, emptied(group)).await
    };
    if watched.await.is_err() {
        let _ = process::kill_process_group(group, Signal::KILL);
        let _ = timeout(REAP_TIMEOUT, emptied(group)).await;
        fs::remove_dir_all(scratch)?;
    }
    Ok(())
}

async fn send(worker: &mut UnixStream, report: &Report) -> io::Result<()> {
    worker
        .write_all((serde_json::to_string(report)? + "\n").as_bytes())
        .await
}

/// Runs `work`, and fails if the worker closes the socket first. The worker never writes to it.
async fn while_open<T>(worker: &mut UnixStream, work: impl Future<Output = T>) -> io::Result<T> {
    tokio::select! {
        output = work => Ok(output),
        _ = worker.read_u8() => Err(io::ErrorKind::BrokenPipe.into()),
    }
}

/// Reaps all exited children, and returns the wait status of `leader` if it is among them.
fn reap(leader: Pid) -> Option<i32> {
    let mut found = None;
    while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
        if pid == leader {
            found = Some(status.as_raw());
        }
    }
    found
}

async fn emptied(group: Pid) {
    loop {
        reap(group);
        if process::test_kill_process_group(group).is_err() {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}
