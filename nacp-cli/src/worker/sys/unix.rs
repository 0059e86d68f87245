//! Supervised processes.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Mutex, PoisonError};

use rustix::process::{Pid, Signal, WaitOptions, wait};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::process::{ChildStderr, ChildStdout};
use tokio::signal::unix::{SignalKind, signal};

use crate::client::descriptors;
use crate::worker::error::AttemptError;
use crate::worker::scratch::Scratch;
use crate::worker::supervisor::{FLAG, Report};
use crate::worker::tree::Tree;

/// The notes printed when commands are terminated: at the first signal, or at the second with `--finish-within`.
pub(in crate::worker) const DRAINING_NOTE: &str =
    "draining; a second signal kills running commands";
pub(in crate::worker) const STOPPING_NOTE: &str =
    "stopping running commands; a third signal kills them";

/// Keeps [`reap_children`] from taking a child for which a failing `spawn` waits. It also keeps a supervisor from inheriting
/// the socket of another, since macOS cannot create one with `CLOEXEC` already set.
static SPAWNING: Mutex<()> = Mutex::new(());

/// Reaps all children from now on: supervisors, and in process 1 every orphan of the container.
pub(in crate::worker) fn reap_children() -> io::Result<()> {
    let mut exits = signal(SignalKind::child())?;
    let reap = || {
        let _spawning = SPAWNING.lock().unwrap_or_else(PoisonError::into_inner);
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
    };
    tokio::spawn(async move {
        reap();
        while exits.recv().await.is_some() {
            reap();
        }
    });
    Ok(())
}

/// A program and its descendants, under a [supervisor](crate::worker::supervisor). Dropping it kills them.
#[derive(Debug)]
pub(in crate::worker) struct Process {
    supervisor: Child,
    socket: Lines<BufReader<UnixStream>>,
    /// For use if the supervisor is killed.
    tree: Tree,
}

impl Process {
    /// Returns a command that runs `program` with the arguments that are added to it.
    pub(in crate::worker) fn command(program: &Path, scratch: &Scratch) -> io::Result<Command> {
        // This link stays valid when an upgrade replaces the binary.
        let running = Path::new("/proc/self/exe");
        let mut command =
            if cfg!(any(target_os = "linux", target_os = "android")) && running.exists() {
                Command::new(running)
            } else {
                Command::new(std::env::current_exe()?)
            };
        command
            .arg0("nacp-supervisor")
            .arg(FLAG)
            .args([scratch.path(), program]);
        Ok(command)
    }

    pub(in crate::worker) async fn spawn(mut command: Command) -> io::Result<Self> {
        descriptors::pass_limit(&mut command);
        let (ours, supervisor) = {
            let _spawning = SPAWNING.lock().unwrap_or_else(PoisonError::into_inner);
            let (ours, theirs) = UnixStream::pair()?;
            command.stdin(OwnedFd::from(theirs.into_std()?));
            (ours, command.spawn()?)
        };
        // Its copy of the socket would hide the supervisor's exit.
        drop(command);
        let mut socket = BufReader::new(ours).lines();
        let program = await_start(&mut socket).await?;
        let tree = Tree::new(Pid::from_child(&supervisor), program);
        Ok(Self {
            supervisor,
            socket,
            tree,
        })
    }

    pub(in crate::worker) fn take_pipes(&mut self) -> io::Result<(ChildStdout, ChildStderr)> {
        let pipes = self
            .supervisor
            .stdout
            .take()
            .zip(self.supervisor.stderr.take());
        let (stdout, stderr) = pipes.expect("both streams are piped");
        Ok((
            ChildStdout::from_std(stdout)?,
            ChildStderr::from_std(stderr)?,
        ))
    }

    /// Waits for the program itself. Cancel safe.
    pub(in crate::worker) async fn exited(&mut self) -> Result<ExitStatus, AttemptError> {
        match next(&mut self.socket).await {
            Some(Report::Exited(status)) => Ok(ExitStatus::from_raw(status)),
            Some(Report::Shutdown) => Err(AttemptError::Shutdown),
            Some(
                Report::Starting | Report::Started(_) | Report::NotStarted(_) | Report::Finished,
            )
            | None => Err(supervisor_lost().into()),
        }
    }

    /// Waits for the whole tree. Cancel safe.
    pub(in crate::worker) async fn finished(&mut self) {
        while let Some(report) = next(&mut self.socket).await {
            if matches!(report, Report::Finished) {
                return;
            }
        }
        self.tree.signal(Signal::KILL);
    }

    pub(in crate::worker) fn pause(&mut self) -> io::Result<()> {
        self.signal(Signal::STOP)
    }

    pub(in crate::worker) fn resume(&mut self) {
        // This and the following fail only if the supervisor has ended, which `finished` handles.
        let _ = self.signal(Signal::CONT);
    }

    pub(in crate::worker) fn terminate(&mut self) {
        let _ = self.signal(Signal::TERM);
        // A stopped process cannot run its handler.
        self.resume();
    }

    pub(in crate::worker) fn kill(&mut self) {
        let _ = self.signal(Signal::KILL);
    }

    fn signal(&mut self, signal: Signal) -> io::Result<()> {
        let number = u8::try_from(signal.as_raw()).map_err(io::Error::other)?;
        rustix::io::write(self.socket.get_ref().get_ref(), &[number])?;
        Ok(())
    }
}

/// Returns the program's id, or `None` if the supervisor ended while starting it. Fails only if the program has not run.
async fn await_start(socket: &mut Lines<BufReader<UnixStream>>) -> io::Result<Option<Pid>> {
    let Some(Report::Starting) = next(socket).await else {
        return Err(supervisor_lost());
    };
    match next(socket).await {
        Some(Report::Started(id)) => Ok(Pid::from_raw(id)),
        Some(Report::NotStarted(error)) => Err(io::Error::other(error)),
        Some(Report::Starting | Report::Exited(_) | Report::Shutdown | Report::Finished) | None => {
            Ok(None)
        }
    }
}

async fn next(socket: &mut Lines<BufReader<UnixStream>>) -> Option<Report> {
    serde_json::from_str(&socket.next_line().await.ok()??).ok()
}

fn supervisor_lost() -> io::Error {
    io::Error::other("its supervisor process ended unexpectedly")
}
