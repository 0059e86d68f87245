//! A child process and the faults that the operating system can cause in it.

use std::io::{PipeWriter, Write};
use std::path::Path;
use std::process::{Child, ExitStatus, Stdio};

use rustix::process::{Pid, Resource, Signal, getrlimit, kill_process, prlimit};
use serde::Serialize;

/// The environment variable with a child's app name.
pub const NAME: &str = "NACP_CHAOS_NAME";
/// The environment variable with the folder of the run.
pub const FOLDER: &str = "NACP_CHAOS_FOLDER";

/// Killed with SIGKILL when dropped.
pub struct Process(Child);

impl Process {
    pub fn spawn(name: &str, folder: &Path, log: &PipeWriter) -> Self {
        let child = crate::process::this_program()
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

    pub fn send(&self, order: &impl Serialize) {
        writeln!(
            self.0.stdin.as_ref().unwrap(),
            "{}",
            serde_json::to_string(order).unwrap()
        )
        .unwrap();
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    /// Fails all writes to files beyond an offset. `None` restores the inherited limit.
    pub fn limit_file_size(&self, bytes: Option<u64>) {
        let mut limit = getrlimit(Resource::Fsize);
        limit.current = bytes.or(limit.current);
        prlimit(Some(Pid::from_child(&self.0)), Resource::Fsize, limit).unwrap();
    }

    pub fn begin_drain(&mut self) {
        self.0.stdin = None;
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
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
