//! A child process whose output goes to the history.

use std::io::{PipeWriter, Write as _, pipe};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::fleet::DEADLINE;
use crate::history::History;

/// Killed when dropped.
pub struct Process {
    name: String,
    child: Child,
    input: PipeWriter,
    reader: JoinHandle<()>,
}

impl Process {
    pub fn spawn(name: &str, mut command: Command, history: watch::Sender<History>) -> Self {
        let ((stdin, input), (output, stdout)) = (pipe().unwrap(), pipe().unwrap());
        let stderr = stdout.try_clone().unwrap();
        command.stdin(stdin).stdout(stdout).stderr(stderr);
        let child = command.kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(Receiver::from_owned_fd(output.into()).unwrap()).lines();
        let source = name.to_owned();
        let reader = tokio::spawn(async move {
            while let Some(line) = lines.next_line().await.unwrap() {
                history.send_modify(|history| history.handle_line(&source, &line));
            }
        });
        Self {
            name: name.to_owned(),
            child,
            input,
            reader,
        }
    }

    pub fn write_line(&self, line: u64) {
        let written = (&self.input).write_all(format!("{line}\n").as_bytes());
        written.unwrap_or_else(|_| panic!("{} has exited by itself", self.name));
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id().unwrap().cast_signed());
        kill_process(pid.unwrap(), signal).unwrap();
    }

    pub async fn kill(self) {
        self.signal(Signal::KILL);
        self.end(|status| status.signal() == Some(Signal::KILL.as_raw()))
            .await;
    }

    /// Closes its input, and waits until it has succeeded.
    pub async fn finish(self) {
        self.end(ExitStatus::success).await;
    }

    /// Also waits for the rest of its output, which must not follow that of a successor.
    async fn end(mut self, is_expected: fn(&ExitStatus) -> bool) {
        drop(self.input);
        let status = timeout(DEADLINE, self.child.wait()).await;
        let status = status.unwrap_or_else(|_| panic!("{} does not exit", self.name));
        self.reader.await.unwrap();
        let status = status.unwrap();
        assert!(is_expected(&status), "{} ended with {status}", self.name);
    }
}
