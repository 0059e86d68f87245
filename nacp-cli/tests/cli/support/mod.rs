//! The binary under test, and peers for it to meet.

pub(crate) mod fake_peer;
pub(crate) mod farm;
pub(crate) mod native;
pub(crate) mod picture;
pub(crate) mod relay;
pub(crate) mod spooler;
pub(crate) mod stepped;
pub(crate) mod system;
pub(crate) mod terminal;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::RecvTimeoutError;
use std::thread;
use std::time::Duration;

use assert_cmd::cargo::cargo_bin_cmd;
use nacp_test_support::stopwatch::Stopwatch;
use serde_json::Value;

pub(crate) use nacp_test_support::port::closed_port;
pub(crate) use system::signal;
use system::{UNMEASURED, starved};

/// Replaces the limit at which `probe` warns of slow heartbeats on loopback, which a busy machine exceeds. It is the default
/// timeout, above which a threshold gets a warning.
pub(crate) const NEVER_SLOW: &str = "--warn=10s";

/// A name with an empty label, which the resolver rejects without asking a server.
pub(crate) const UNRESOLVABLE: &str = "no-such-host..invalid:7420";

/// After this time a child is taken to hang.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What one run of the binary left behind.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// Without stalls, so only for upper bounds.
    pub(crate) took: Duration,
    /// How much of `took` it was ready to run while other programs had the processors.
    pub(crate) starved: Duration,
}

impl Run {
    /// Returns whether it ended in time, not counting delays that a busy machine caused.
    pub(crate) fn ended_within(&self, limit: Duration) -> bool {
        self.took < limit + self.starved + UNMEASURED
    }

    /// The one JSON document on standard output.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("{error} in {:?}", self.stdout))
    }

    /// The one JSON document, or the last of a stream.
    pub(crate) fn json_or_last_line(&self) -> Value {
        let whole = serde_json::from_str(&self.stdout);
        whole.unwrap_or_else(|_| self.json_lines().pop().unwrap())
    }

    /// One JSON document a line.
    pub(crate) fn json_lines(&self) -> Vec<Value> {
        let lines = self.stdout.lines();
        lines
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

/// The binary, without anything in its environment that would change what it does.
pub(crate) fn command() -> Command {
    // Concurrent tests hold the pipes of many children.
    nacp_test_support::process::allow_many_descriptors();
    let binary = cargo_bin_cmd!("nacp-cli").get_program().to_owned();
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars_os() {
        let upper = name.to_string_lossy().to_uppercase();
        if upper.starts_with("NACP_") || upper.ends_with("_PROXY") {
            command.env_remove(name);
        }
    }
    command.env_remove("RUST_LOG").env("NO_COLOR", "1");
    command.env("NACP_CONFIG", "/nonexistent/nacp-cli.toml");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// `inner` as the arguments of `wrapper`, with its environment and the pipes of [`command`].
#[cfg(unix)]
pub(crate) fn through(wrapper: &[&str], inner: &Command) -> Command {
    let mut command = Command::new(wrapper[0]);
    command.args(&wrapper[1..]).arg(inner.get_program());
    command.args(inner.get_args());
    for (name, value) in inner.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Runs the binary to its end, which must come within a minute.
pub(crate) fn run(args: &[&str]) -> Run {
    finish(command().args(args).spawn().unwrap())
}

/// Runs the binary with a text on its standard input.
pub(crate) fn run_with_input(args: &[&str], input: &[u8]) -> Run {
    let mut child = command().args(args).stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    finish(child)
}

/// Waits for a child and takes what it wrote.
pub(crate) fn finish(mut child: Child) -> Run {
    let began = Stopwatch::start();
    let starved_before = starved(&child);
    let stdout = child.stdout.take().map(drain);
    let stderr = child.stderr.take().map(drain);
    let (status, starved_at_end) = wait_and_measure(&mut child);
    let took = began.elapsed();
    let text = |reader: Option<thread::JoinHandle<Vec<u8>>>| {
        let bytes = reader
            .map(|reader| reader.join().unwrap())
            .unwrap_or_default();
        String::from_utf8(bytes).unwrap()
    };
    Run {
        code: status,
        stdout: text(stdout),
        stderr: text(stderr),
        took,
        starved: starved_at_end.saturating_sub(starved_before),
    }
}

fn drain(mut from: impl Read + Send + 'static) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes).unwrap();
        bytes
    })
}

/// The exit code of a child that must end within `limit`; 128 and the signal if one killed it.
pub(crate) fn wait(child: &mut Child, limit: Duration) -> i32 {
    let (began, starved_before) = (Stopwatch::start(), starved(child));
    let (code, starved_at_end) = wait_and_measure(child);
    let took = began.elapsed();
    assert!(
        took < limit + UNMEASURED + starved_at_end.saturating_sub(starved_before),
        "it took {took:?}"
    );
    code
}

/// Returns the exit code of a child, and the last value of [`starved`].
fn wait_and_measure(child: &mut Child) -> (i32, Duration) {
    let pid = child.id();
    let (done, watched) = std::sync::mpsc::channel::<()>();
    let watchdog = thread::spawn(move || {
        let began = Stopwatch::start();
        while let Some(left) = TIMEOUT.checked_sub(began.elapsed()) {
            if watched.recv_timeout(left) != Err(RecvTimeoutError::Timeout) {
                return false;
            }
        }
        signal(pid, "KILL");
        true
    });
    let ended = system::wait(child);
    let _ = done.send(());
    let was_killed = watchdog.join().unwrap();
    assert!(!was_killed, "it had to be killed after {TIMEOUT:?}");
    ended
}

/// A job of the peer that `serve` runs, called by a process of its own, which waits for its answer.
pub(crate) fn counting(target: &str, name: &str, ms: u64) -> Child {
    let mut call = command();
    let data = format!(r#"{{"from":1000000,"ms":{ms}}}"#);
    call.args(["call", "-t", target, "--as", name, "--timeout", "2h"]);
    call.args(["countdown", &data]);
    let mut child = call.spawn().unwrap();
    let mut line = String::new();
    let read = BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line);
    assert!(read.unwrap() > 0, "no report");
    child
}

/// An app of this name that is linked with another one, and does nothing.
pub(crate) fn linked(target: &str, name: &str) -> Child {
    let mut sub = command();
    sub.args(["sub", "-t", target, "--as", name, "nothing:here"]);
    let mut child = sub.spawn().unwrap();
    let mut line = String::new();
    let read = BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut line);
    assert!(read.unwrap() > 0, "no link");
    child
}

/// `nacp-cli serve` on a free port; ends with the value.
#[derive(Debug)]
pub(crate) struct Served {
    child: Child,
    /// `APP@HOST:PORT`.
    pub(crate) target: String,
}

impl Served {
    pub(crate) fn start() -> Self {
        Self::start_with(&["127.0.0.1:0"])
    }

    pub(crate) fn start_with(args: &[&str]) -> Self {
        let mut command = command();
        command.arg("serve").args(args).stderr(Stdio::null());
        Self::listening(command.spawn().unwrap())
    }

    /// A gateway of this name that lets in everybody.
    pub(crate) fn gateway(name: &str) -> Self {
        let config = format!("name = \"{name}\"\nlisten = [\"127.0.0.1:0\"]\neverybody = true\n");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, config).unwrap();
        let mut command = command();
        command.arg("gateway").arg(file.path());
        Self::listening(command.stderr(Stdio::null()).spawn().unwrap())
    }

    fn listening(mut child: Child) -> Self {
        let mut lines = BufReader::new(child.stdout.take().unwrap());
        let mut target = String::new();
        lines.read_line(&mut target).unwrap();
        let target = target.trim_end().to_owned();
        assert!(target.contains('@'), "{target:?}");
        Self { child, target }
    }

    /// `HOST:PORT`.
    pub(crate) fn address(&self) -> &str {
        self.target.rsplit_once('@').unwrap().1
    }

    pub(crate) fn child(&mut self) -> &mut Child {
        &mut self.child
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A TCP server on a free port that treats each connection so, in a thread of its own.
pub(crate) fn server(treat: impl Fn(TcpStream) + Send + Sync + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let treat = std::sync::Arc::new(treat);
    thread::spawn(move || {
        for stream in listener.incoming() {
            let treat = std::sync::Arc::clone(&treat);
            thread::spawn(move || treat(stream.unwrap()));
        }
    });
    address
}

/// Reads until the other side ends, and says nothing.
pub(crate) fn stay_silent(mut stream: TcpStream) {
    let _ = std::io::copy(&mut stream, &mut std::io::sink());
}
