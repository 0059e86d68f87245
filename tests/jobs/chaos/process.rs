//! A child process and the faults that the operating system can cause in it.

use std::io::{PipeWriter, Write};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Resource, Signal, getrlimit, kill_process, prlimit};

use super::roles::{FOLDER, NAME, Order};

/// Killed with SIGKILL when dropped.
pub(super) struct Process(Child);

impl Process {
    pub(super) fn spawn(name: &str, folder: &Path, log: &PipeWriter) -> Self {
        let child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--ignored",
                "--nocapture",
                "--exact",
                "chaos::roles::subprocess_main",
            ])
            .env(NAME, name)
            .env(FOLDER, folder)
            .stdin(Stdio::piped())
            .stdout(log.try_clone().unwrap())
            .stderr(log.try_clone().unwrap())
            .spawn();
        Self(child.unwrap())
    }

    pub(super) fn send(&self, order: &Order) {
        writeln!(
            self.0.stdin.as_ref().unwrap(),
            "{}",
            serde_json::to_string(order).unwrap()
        )
        .unwrap();
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    /// Fails all writes to files beyond an offset. `None` restores the inherited limit.
    pub(super) fn limit_file_size(&self, bytes: Option<u64>) {
        let mut limit = getrlimit(Resource::Fsize);
        limit.current = bytes.or(limit.current);
        prlimit(Some(Pid::from_child(&self.0)), Resource::Fsize, limit).unwrap();
    }

    pub(super) fn begin_drain(&mut self) {
        self.0.stdin = None;
    }

    pub(super) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
