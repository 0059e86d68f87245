//! Process groups and FIFOs.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use nix::sys::stat::Mode;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::net::unix::pipe;
use tokio::process::{Child, ChildStderr, ChildStdout, Command};

use crate::cmd::work::scratch::Scratch;
use crate::cmd::work::supervisor::{FLAG, Report};

/// A program and its descendants, under a [supervisor](crate::cmd::work::supervisor). Dropping it kills them.
#[derive(Debug)]
pub(in crate::cmd::work) struct Process {
    supervisor: Child,
    reports: Lines<BufReader<UnixStream>>,
    group: Pid,
}

impl Process {
    /// Returns a command that runs `program` with the arguments that are added to it.
    pub(in crate::cmd::work) fn command(program: &Path, scratch: &Scratch) -> io::Result<Command> {
        // This link stays valid when an upgrade replaces the binary.
        let running = Path::new("/proc/self/exe");
        let mut command = if running.exists() {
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

    pub(in crate::cmd::work) async fn spawn(mut command: Command) -> io::Result<Self> {
        let (ours, theirs) = UnixStream::pair()?;
        let supervisor = command.stdin(OwnedFd::from(theirs.into_std()?)).spawn()?;
        // Its copy of the socket would hide the supervisor's exit.
        drop(command);
        let mut reports = BufReader::new(ours).lines();
        let group = match next(&mut reports).await {
            Some(Report::Started(id)) => Pid::from_raw(id).ok_or_else(supervisor_lost)?,
            Some(Report::NotStarted(error)) => return Err(io::Error::other(error)),
            Some(Report::Exited(_)) | None => return Err(supervisor_lost()),
        };
        Ok(Self {
            supervisor,
            reports,
            group,
        })
    }

    pub(in crate::cmd::work) fn take_pipes(&mut self) -> Option<(ChildStdout, ChildStderr)> {
        self.supervisor
            .stdout
            .take()
            .zip(self.supervisor.stderr.take())
    }

    /// Waits for the program itself. Cancel safe.
    pub(in crate::cmd::work) async fn exited(&mut self) -> io::Result<ExitStatus> {
        match next(&mut self.reports).await {
            Some(Report::Exited(status)) => Ok(ExitStatus::from_raw(status)),
            Some(Report::Started(_) | Report::NotStarted(_)) | None => Err(supervisor_lost()),
        }
    }

    /// Waits for the whole group. Cancel safe.
    pub(in crate::cmd::work) async fn finished(&mut self) {
        if !self
            .supervisor
            .wait()
            .await
            .is_ok_and(|status| status.success())
        {
            self.kill();
        }
    }

    pub(in crate::cmd::work) fn pause(&self) -> io::Result<()> {
        Ok(kill_process_group(self.group, Signal::STOP)?)
    }

    pub(in crate::cmd::work) fn resume(&self) {
        self.signal(Signal::CONT);
    }

    pub(in crate::cmd::work) fn terminate(&mut self) {
        self.signal(Signal::TERM);
        // A stopped process cannot run its handler.
        self.resume();
    }

    pub(in crate::cmd::work) fn kill(&mut self) {
        self.signal(Signal::KILL);
    }

    fn signal(&self, signal: Signal) {
        // The group may have just ended.
        let _ = kill_process_group(self.group, signal);
    }
}

async fn next(reports: &mut Lines<BufReader<UnixStream>>) -> Option<Report> {
    serde_json::from_str(&reports.next_line().await.ok()??).ok()
}

fn supervisor_lost() -> io::Error {
    io::Error::other("its supervisor process ended unexpectedly")
}

/// Creates a FIFO. The program may reopen it any number of times: it ends only after the second value is dropped.
pub(in crate::cmd::work) fn fifo(path: &Path) -> io::Result<(pipe::Receiver, pipe::Sender)> {
    nix::unistd::mkfifo(path, Mode::S_IRUSR | Mode::S_IWUSR)?;
    let options = pipe::OpenOptions::new();
    Ok((options.open_receiver(path)?, options.open_sender(path)?))
}
