//! A folder with a configuration, and the process that runs it.

use std::fs::{self, File, Permissions};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nacp::monitor::LinkState;
use nacp::{Builder, NApp};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{interval, timeout};

pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
pub(crate) const PLAIN: &str = "listen = ['127.0.0.1:0']\nmetrics = '127.0.0.1:0'\n";
pub(crate) const OPEN: &str =
    "listen = ['127.0.0.1:0']\nmetrics = '127.0.0.1:0'\neverybody = true\n";
pub(crate) const TLS: &str = "listen = ['tls://127.0.0.1:0']\n[tls]\n";

pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path(name), contents).unwrap();
        self.chmod(name, 0o600);
    }

    pub(crate) fn chmod(&self, name: &str, mode: u32) {
        fs::set_permissions(self.path(name), Permissions::from_mode(mode)).unwrap();
    }

    /// Returns `nacp-cli` with these space-separated arguments.
    pub(crate) fn command(&self, args: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_nacp-cli"));
        command
            .args(args.split(' '))
            .current_dir(&self.0)
            .env_clear();
        command
            .env("NACP_CONFIG", self.path("absent"))
            .stdin(Stdio::null());
        command
    }

    /// Returns the exit code and standard error.
    pub(crate) fn run(&self, args: &str) -> (i32, String) {
        let output = assert_cmd::Command::from_std(self.command(args))
            .timeout(DEADLINE)
            .output()
            .unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    }

    #[track_caller]
    pub(crate) fn assert_run(&self, args: &str, code: i32, message: &str) {
        let ran = self.run(args);
        assert!(
            ran.0 == code && ran.1.contains(message),
            "{args}: expected {code} and {message:?}, got {ran:?}"
        );
    }

    /// Creates a CA and certificates in a subfolder.
    pub(crate) fn keys(&self, dir: &str, apps: &str) {
        self.assert_run(&format!("keys --dir {dir}"), 0, "");
        self.assert_run(&format!("keys --dir {dir} {apps}"), 0, "");
    }

    pub(crate) fn openssl(&self, args: &str) {
        let output = Command::new("openssl")
            .args(args.split(' '))
            .current_dir(&self.0)
            .output()
            .unwrap();
        assert!(output.status.success(), "{args}: {output:?}");
    }

    pub(crate) fn gateway(&self, config: &str) -> Service {
        self.write("service.toml", config);
        self.spawn(&mut self.command("gateway service.toml"))
    }

    /// Starts a service and waits for its first event.
    pub(crate) fn spawn(&self, command: &mut Command) -> Service {
        let log = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        command
            .arg("--json")
            .stdout(Stdio::piped())
            .stderr(File::create(&log).unwrap());
        let mut process = Process(command.spawn().unwrap());
        let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
        let (sender, events) = mpsc::channel();
        std::thread::spawn(move || lines.try_for_each(|line| sender.send(line.unwrap())));
        let mut service = Service {
            process,
            events,
            log,
            config: self.path("service.toml"),
            started: Value::Null,
        };
        service.started = service.event();
        assert!(service.started["event"].is_string(), "{}", service.started);
        service
    }
}

/// Kills its child when dropped.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) struct Service {
    pub(crate) process: Process,
    pub(crate) started: Value,
    events: mpsc::Receiver<String>,
    log: tempfile::TempPath,
    config: PathBuf,
}

impl Service {
    pub(crate) fn event(&self) -> Value {
        let line = self
            .events
            .recv_timeout(DEADLINE)
            .unwrap_or_else(|_| panic!("no event: {}", self.log()));
        serde_json::from_str(&line).unwrap()
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    pub(crate) fn address(&self) -> &str {
        self.started["addresses"][0].as_str().unwrap()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process.0), signal).unwrap();
    }

    pub(crate) fn reload(&self, config: &str) -> Value {
        fs::write(&self.config, config).unwrap();
        self.signal(Signal::HUP);
        self.event()
    }

    /// Returns the app if it is admitted.
    pub(crate) async fn admit(&self, app: Builder) -> Option<NApp> {
        let app = app.start().await.unwrap();
        let target = format!(
            "{}@{}",
            self.started["app"].as_str().unwrap(),
            self.address()
        );
        app.connect(target).await.ok().map(|_| app)
    }

    pub(crate) fn metrics_address(&self) -> &str {
        self.started["metrics"]
            .as_str()
            .unwrap()
            .split('/')
            .nth(2)
            .unwrap()
    }

    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        get(self.metrics_address(), path)
    }

    pub(crate) async fn wait_for_metric(&self, line: &str) {
        until(line, || {
            self.get("/metrics").1.lines().any(|found| found == line)
        })
        .await;
    }

    pub(crate) async fn wait_for_log(&self, text: &str) {
        until(text, || self.log().contains(text)).await;
    }
}

impl Drop for Service {
    #[expect(clippy::print_stderr, reason = "shown with a failed test")]
    fn drop(&mut self) {
        eprint!("{}", self.log());
    }
}

/// Returns the status and body of an HTTP response.
pub(crate) fn get(address: &str, path: &str) -> (u16, String) {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    (
        response[9..12].parse().unwrap(),
        response.split_once("\r\n\r\n").unwrap().1.to_owned(),
    )
}

/// Polls for a state that no event announces.
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let mut clock = interval(Duration::from_millis(20));
    let polling = async {
        while !holds() {
            clock.reset();
            clock.tick().await;
        }
    };
    assert!(
        timeout(DEADLINE, polling).await.is_ok(),
        "timed out: {what}"
    );
}

pub(crate) async fn disconnected(app: &NApp) {
    until("a disconnect", || {
        app.links()
            .iter()
            .all(|link| link.state != LinkState::Online)
    })
    .await;
}

pub(crate) fn app(name: &str) -> Builder {
    NApp::builder(name)
}

pub(crate) fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n"))
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect()
}
