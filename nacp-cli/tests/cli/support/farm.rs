//! A hub and command workers, as real processes in a temporary directory.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use super::system::stable_address;
use super::{Run, command, finish, signal};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A shell function that waits until the test has created a file.
const PRELUDE: &str = "gate() { until [ -e $1 ]; do sleep 0.02; done; }";

/// A long-running process, killed on drop.
pub(crate) struct Daemon {
    child: Child,
    lines: Receiver<String>,
}

impl Daemon {
    pub(crate) fn start(command: &mut Command) -> Self {
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let stderr = BufReader::new(child.stderr.take().unwrap());
        let (sender, lines) = channel();
        thread::spawn(move || {
            stdout
                .lines()
                .map_while(Result::ok)
                .try_for_each(|line| sender.send(line))
        });
        #[expect(clippy::print_stderr, reason = "shown if the test fails")]
        thread::spawn(move || {
            stderr
                .lines()
                .map_while(Result::ok)
                .for_each(|line| eprintln!("{line}"))
        });
        Self { child, lines }
    }

    /// Returns the next line of standard output.
    #[track_caller]
    pub(crate) fn line(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.line()).unwrap()
    }

    pub(crate) fn signal(&self, name: &str) {
        signal(self.child.id(), name);
    }

    #[cfg(unix)]
    pub(crate) fn exit_code(&mut self) -> i32 {
        super::wait(&mut self.child, TIMEOUT)
    }

    pub(crate) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A server of the job `train`. It keeps its address across restarts.
pub(crate) struct Farm {
    pub(crate) server: Daemon,
    pub(crate) target: String,
    restart: Command,
    folder: TempDir,
}

impl Farm {
    pub(crate) fn new() -> Self {
        Self::with_lease("1h")
    }

    pub(crate) fn with_lease(lease: &str) -> Self {
        Self::start("hub", &["--job", "train", "--lease", lease])
    }

    /// Returns a hub with these keys in its configuration file.
    pub(crate) fn with_config(keys: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let config = format!("everybody = true\nhub.lease = '1h'\n{keys}");
        fs::write(folder.path().join("hub.toml"), config).unwrap();
        Self::start_in(folder, "hub", &["hub.toml"])
    }

    /// Returns a hub with the schedule `nightly`, whose ticks are too rare to meet.
    pub(crate) fn with_schedule() -> Self {
        Self::with_config(
            "[hub.jobs.train]\n[hub.schedules.nightly]\njob = 'train'\ncron = '0 0 29 2 *'",
        )
    }

    pub(crate) fn standalone(script: &str) -> Self {
        Self::start(
            "work",
            &["train", "--", "sh", "-c", &format!("{PRELUDE}; {script}")],
        )
    }

    /// Returns a server at which `run-7` has succeeded, and `run-8` and `run-9` have failed.
    pub(crate) fn with_history() -> Self {
        let farm = if cfg!(windows) {
            let script = "echo training>&2& echo 42& if not %NACP_JOB_KEY%==run-7 exit 1";
            Self::start("work", &["train", "--", "cmd", "/c", script])
        } else {
            Self::standalone("echo training >&2; echo 42; [ $NACP_JOB_KEY = run-7 ]")
        };
        for (key, code) in [("run-7", 0), ("run-8", 1), ("run-9", 1)] {
            assert_eq!(
                farm.run(&format!("call train {{}} --job-key {key}")).code,
                code
            );
        }
        farm
    }

    fn start(name: &str, args: &[&str]) -> Self {
        Self::start_in(TempDir::new().unwrap(), name, args)
    }

    fn start_in(folder: TempDir, name: &str, args: &[&str]) -> Self {
        let address = stable_address(folder.path());
        let mut restart = command();
        restart
            .current_dir(&folder)
            .args([name, "--store", "jobs.redb", "--listen", &address])
            .args(args);
        let server = Daemon::start(&mut restart);
        Self {
            target: server.line(),
            server,
            restart,
            folder,
        }
    }

    /// Kills the server and starts it again.
    pub(crate) fn restart(&mut self) {
        self.server.kill();
        self.server = Daemon::start(&mut self.restart);
        assert_eq!(self.server.line(), self.target);
    }

    /// Returns the CLI with these space-separated arguments.
    pub(crate) fn command(&self, args: &str) -> Command {
        let mut command = command();
        command
            .current_dir(&self.folder)
            .env("NACP_TARGET", &self.target)
            .args(args.split_whitespace());
        command
    }

    pub(crate) fn run(&self, args: &str) -> Run {
        finish(self.command(args).spawn().unwrap())
    }

    /// Returns the output of a command that must succeed.
    #[track_caller]
    pub(crate) fn ok(&self, args: &str) -> String {
        let run = self.run(args);
        assert_eq!(run.code, 0, "{args}: {run:?}");
        run.stdout
    }

    pub(crate) fn spawn(&self, args: &str) -> Daemon {
        Daemon::start(&mut self.command(args))
    }

    pub(crate) fn worker(&self, options: &str, script: &str) -> Daemon {
        Daemon::start(
            self.command(&format!("work train {options} -- sh -c"))
                .arg(format!("{PRELUDE}; {script}")),
        )
    }

    pub(crate) fn submit(&self, key: &str) {
        assert_eq!(
            self.ok(&format!("call train {{}} --detach --job-key {key}")),
            format!("{key}\n")
        );
    }

    /// Returns the newest job.
    pub(crate) fn job(&self) -> Value {
        self.run("jobs --all --json").json()["jobs"][0].clone()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn open_gate(&self, name: &str) {
        fs::write(self.path(name), "").unwrap();
    }

    /// Waits until a script has written a line to a file, and returns it.
    #[track_caller]
    pub(crate) fn read(&self, name: &str) -> String {
        let read = || fs::read_to_string(self.path(name)).unwrap_or_default();
        eventually(|| read().ends_with('\n'));
        read().trim_end().to_owned()
    }
}

/// Polls the state of another process, for which there is no notification.
#[track_caller]
pub(crate) fn eventually(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    let mut pause = Duration::from_millis(5);
    while !holds() {
        assert!(Instant::now() < deadline, "the condition never held");
        thread::sleep(pause);
        // Many conditions start a process.
        pause = (pause * 2).min(Duration::from_millis(100));
    }
}
