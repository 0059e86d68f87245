//! The parent process of one program, which signals its [`Tree`] for the worker, and kills it if the worker dies.
//!
//! Standard input is a socket whose other end only the worker holds, so the kernel closes it however the worker ends.
//! The worker writes a signal's number to that socket as one byte. The supervisor writes [`Report`]s, and exits once the
//! tree is empty.

use std::env::{self, ArgsOs};
use std::fs::{self, File};
use std::future::pending;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use futures_util::future::select_all;
use rustix::io::Errno;
use rustix::process::{self, Pid, Signal, WaitOptions, WaitStatus};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use super::limits::SHUTDOWN_LAG;
use super::scratch::ARGUMENT;
use super::tree::Tree;
use crate::client::descriptors;
use crate::ui::interrupt::hangups;

/// The first argument of a supervisor. The scratch directory and the command follow.
pub(super) const FLAG: &str = "--supervise";

/// There is no notification when a tree becomes empty.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long an orphaned supervisor stays to reap what it has killed.
const REAP_TIMEOUT: Duration = Duration::from_secs(1);

/// Enough for a loop that signals every process of a service.
const SHORT_SHUTDOWN_LAG: Duration = Duration::from_millis(10);

/// One JSON line from the supervisor to the worker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// From now on the program may be running, even if the supervisor is killed before its next report.
    Starting,
    /// The id of the program and of its group.
    Started(i32),
    NotStarted(String),
    /// The program's raw wait status.
    Exited(i32),
    /// Replaces `Exited` if the supervisor received a termination signal, which has probably reached the program too.
    Shutdown,
    /// The tree is empty.
    Finished,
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
    let mut shutdown = vec![
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    ];
    shutdown.extend(hangups()?);
    let children = signal(SignalKind::child())?;
    // Keeps orphans in the tree.
    #[cfg(target_os = "linux")]
    let _ = process::set_child_subreaper(Some(process::getpid()));

    // If the worker has gone, `watch` notices that and cleans up.
    let _ = send(&mut worker, &Report::Starting).await;
    let spawned = File::open(scratch.join(ARGUMENT)).and_then(|argument| {
        descriptors::restore_limit(&mut Command::new(program))
            .args(args)
            .stdin(argument)
            .process_group(0)
            .spawn()
    });
    let program = match spawned {
        Ok(child) => Pid::from_child(&child),
        Err(error) => return send(&mut worker, &Report::NotStarted(error.to_string())).await,
    };
    let tree = Tree::new(process::getpid(), Some(program));
    let mut supervisor = Supervisor {
        worker,
        program,
        tree,
    };
    if supervisor.watch(children, shutdown).await.is_err() {
        supervisor.tree.signal(Signal::KILL);
        let emptied = async {
            while !supervisor.is_finished() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(REAP_TIMEOUT, emptied).await;
        fs::remove_dir_all(scratch)?;
    }
    Ok(())
}

struct Supervisor {
    worker: UnixStream,
    program: Pid,
    tree: Tree,
}

impl Supervisor {
    /// Returns when the tree is empty, and fails as soon as the worker has gone.
    async fn watch(
        &mut self,
        children: unix::Signal,
        mut shutdown: Vec<unix::Signal>,
    ) -> io::Result<()> {
        send(
            &mut self.worker,
            &Report::Started(self.program.as_raw_pid()),
        )
        .await?;
        let program = self.program;
        let end = async {
            tokio::select! {
                biased;
                _ = select_all(shutdown.iter_mut().map(|signal| Box::pin(signal.recv()))) => Report::Shutdown,
                status = settled_exit(program, children) => Report::Exited(status.as_raw()),
            }
        };
        let report = self.until_signalled_to_end(end).await?;
        if let Some(report) = report {
            send(&mut self.worker, &report).await?;
        }
        while !self.is_finished() {
            tokio::select! {
                () = sleep(POLL_INTERVAL) => {}
                number = self.worker.read_u8() => drop(self.forward(number?)),
            }
        }
        send(&mut self.worker, &Report::Finished).await
    }

    /// Forwards signals until `work` completes. Returns `None` once the worker ends the program, and so needs no status.
    async fn until_signalled_to_end<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> io::Result<Option<T>> {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                output = &mut work => return Ok(Some(output)),
                number = self.worker.read_u8() => {
                    if let Some(Signal::TERM | Signal::KILL) = self.forward(number?) {
                        return Ok(None);
                    }
                }
            }
        }
    }

    fn forward(&mut self, number: u8) -> Option<Signal> {
        Signal::from_named_raw(number.into()).inspect(|signal| self.tree.signal(*signal))
    }

    fn is_finished(&self) -> bool {
        loop {
            match process::wait(WaitOptions::NOHANG) {
                Ok(Some(_)) => {}
                // A subreaper without children has no descendants, which saves a scan.
                Err(Errno::CHILD) if cfg!(target_os = "linux") => return true,
                Ok(None) | Err(_) => return self.tree.is_empty(),
            }
        }
    }
}

async fn send(worker: &mut UnixStream, report: &Report) -> io::Result<()> {
    worker
        .write_all((serde_json::to_string(report)? + "\n").as_bytes())
        .await
}

/// Returns the program's status once a signal that caused its exit would have reached the supervisor too.
async fn settled_exit(program: Pid, mut children: unix::Signal) -> WaitStatus {
    let started = Instant::now();
    while children.recv().await.is_some() {
        while let Ok(Some((id, status))) = process::wait(WaitOptions::NOHANG) {
            if id == program {
                sleep(shutdown_lag(status.exit_status(), started.elapsed())).await;
                return status;
            }
        }
    }
    pending().await
}

/// Any exit code can be the response to a signal, so every run waits. Unless the code shows a signal, the wait is in proportion to the run.
fn shutdown_lag(code: Option<i32>, duration: Duration) -> Duration {
    if code.is_none_or(|code| code > 128) {
        return SHUTDOWN_LAG;
    }
    (duration / 20).clamp(SHORT_SHUTDOWN_LAG.min(duration), SHUTDOWN_LAG)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_or_signalled_runs_wait_long_for_a_shutdown() {
        for (code, ran_ms, lag_ms) in [
            (Some(0), 1, 1),
            (Some(0), 50, 10),
            (Some(1), 2_000, 100),
            (Some(0), 3_600_000, 1_000),
            (Some(143), 1, 1_000),
            (None, 1, 1_000),
        ] {
            let lag = shutdown_lag(code, Duration::from_millis(ran_ms));
            assert_eq!(lag, Duration::from_millis(lag_ms));
        }
    }
}
