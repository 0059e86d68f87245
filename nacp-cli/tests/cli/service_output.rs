//! A service keeps serving whatever happens to its standard output and standard error.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};

use tempfile::TempDir;

use crate::support::farm::eventually;
use crate::support::system::unwritable;
use crate::support::{Run, command, finish, run, signal};

/// Each service, a request that it must serve, and its exit code after SIGTERM.
const SERVICES: [(&str, &str, i32); 4] = [
    (
        "hub --store jobs --job j --listen unix:socket",
        "call j --detach",
        0,
    ),
    ("gateway gateway.toml", "ls", 0),
    ("serve unix:socket", "call echo", 130),
    (
        "work j --store jobs --listen unix:socket -- cat",
        "call j",
        0,
    ),
];

struct Service {
    child: Option<Child>,
    folder: TempDir,
}

impl Service {
    /// Starts a service that logs every message, and waits until it listens.
    fn start(args: &str, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Self {
        let folder = TempDir::new().unwrap();
        let config = "listen = ['unix:socket']\neverybody = true";
        std::fs::write(folder.path().join("gateway.toml"), config).unwrap();
        let mut command = command();
        command.current_dir(&folder).stdout(stdout).stderr(stderr);
        command.args(["-vv", "--json"]).args(args.split(' '));
        let child = Some(command.spawn().unwrap());
        let service = Self { child, folder };
        eventually(|| UnixStream::connect(service.folder.path().join("socket")).is_ok());
        service
    }

    #[track_caller]
    fn assert_serves(&self, request: &str) {
        let target = format!("unix:{}/socket", self.folder.path().display());
        let args = request
            .split(' ')
            .chain(["--timeout", "30s", "-t", &target]);
        let served = run(&args.collect::<Vec<_>>());
        assert_eq!(served.code, 0, "{request}: {served:?}");
    }

    fn terminate(mut self) -> Run {
        let child = self.child.take().unwrap();
        signal(child.id(), "TERM");
        finish(child)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Returns the reading and the writing end of a stream that has no room left.
fn full_stream() -> (UnixStream, OwnedFd) {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write(&[b'\n'; 1024]).is_ok() {}
    writer.set_nonblocking(false).unwrap();
    (reader, writer.into())
}

#[test]
fn blocked_output_neither_stalls_a_service_nor_prevents_its_exit() {
    for (args, request, code) in SERVICES {
        let (_reader, writer) = full_stream();
        let service = Service::start(args, writer.try_clone().unwrap(), writer);
        service.assert_serves(request);
        assert_eq!(service.terminate().code, code, "{args}");
    }
}

#[test]
fn closed_output_does_not_end_a_service() {
    for (args, request, code) in SERVICES {
        let (_, writer) = io::pipe().unwrap();
        let service = Service::start(args, writer.try_clone().unwrap(), writer);
        service.assert_serves(request);
        assert_eq!(service.terminate().code, code, "{args}");
    }
}

#[test]
fn blocked_or_closed_output_leaves_the_exit_code_of_a_failed_service() {
    let (_reader, blocked) = full_stream();
    for writer in [blocked, io::pipe().unwrap().1.into()] {
        let mut command = command();
        command.args(["work", "j", "--json", "--", "./missing"]);
        command.stdout(writer.try_clone().unwrap()).stderr(writer);
        assert_eq!(finish(command.spawn().unwrap()).code, 2);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn a_full_disk_does_not_end_a_service_and_is_reported_once_and_by_its_exit_code() {
    for (args, request, code) in SERVICES {
        let full = unwritable();
        let service = Service::start(args, full, Stdio::piped());
        service.assert_serves(request);
        let ended = service.terminate();
        assert_eq!(ended.code, if code == 0 { 8 } else { code }, "{args}");
        let warning = "warning: cannot write the output: No space left on device";
        assert_eq!(ended.stderr.matches(warning).count(), 1, "{args}");
    }
}

#[test]
fn lines_that_waited_for_the_reader_arrive_when_it_continues() {
    let (reader, writer) = full_stream();
    let service = Service::start(SERVICES[0].0, writer, Stdio::null());
    service.assert_serves("ls");
    let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
    let line = lines.find(|line| !line.is_empty()).unwrap();
    let event: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert_eq!(event["event"], "listening");
}
