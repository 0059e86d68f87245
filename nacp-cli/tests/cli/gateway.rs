//! The gateway as a service: who comes in, what it tells, how it reloads and ends.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Stdio};

use nacp_test_support::nats::Server;
use serde_json::Value;

use crate::support::farm::eventually;
use crate::support::system::set_mode;
use crate::support::{Run, command, run, signal};

struct Gateway {
    child: Child,
    stdout: BufReader<ChildStdout>,
    address: String,
    metrics: String,
    folder: PathBuf,
}

impl Gateway {
    /// One that lets in `worker` and `client`, each with a secret.
    fn start(name: &str) -> Self {
        Self::start_with(name, "")
    }

    fn start_with(name: &str, more: &str) -> Self {
        let folder = format!("nacp-cli-gateway-{name}-{}", std::process::id());
        let folder = std::env::temp_dir().join(folder);
        fs::create_dir_all(&folder).unwrap();
        for secret in ["worker", "client"] {
            let file = folder.join(secret);
            fs::write(&file, secret).unwrap();
            set_mode(file, 0o600);
        }
        let config = "listen = [\"127.0.0.1:0\"]\nmetrics = \"127.0.0.1:0\"\n\
            [apps.worker]\nsecret-file = \"worker\"\noffer = \"*\"\n[apps.client]\nsecret-file = \"client\"\n";
        fs::write(folder.join("gateway.toml"), config.to_owned() + more).unwrap();
        Self::run(folder, Stdio::null())
    }

    /// One as the file in this folder says.
    fn run(folder: PathBuf, stderr: Stdio) -> Self {
        let mut child = command()
            .args(["gateway", "--json"])
            .arg(folder.join("gateway.toml"))
            .stderr(stderr)
            .spawn()
            .unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let told = event(&mut stdout);
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        Self {
            address: text(&told["addresses"][0]),
            metrics: text(&told["metrics"]),
            child,
            stdout,
            folder,
        }
    }

    /// Runs a command as an app, with its secret.
    fn run_as(&self, app: &str, args: &[&str]) -> Run {
        let secret = self.folder.join(app).display().to_string();
        run(&[args, &["--as", app, "--auth-file", &secret]].concat())
    }

    fn metrics(&self) -> String {
        let address = self.metrics.strip_prefix("http://").unwrap();
        let (address, path) = address.split_once('/').unwrap();
        let mut stream = TcpStream::connect(address).unwrap();
        write!(stream, "GET /{path} HTTP/1.0\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn event(stdout: &mut BufReader<ChildStdout>) -> Value {
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    serde_json::from_str(&line).unwrap()
}

#[test]
fn who_is_named_in_the_file_comes_in_and_reaches_the_others() {
    let gateway = Gateway::start("apps");
    let at = &gateway.address;
    let refused = run(&["ls", at, "--as", "stranger"]);
    assert_eq!(refused.code, 4, "{refused:?}");

    let target = format!("gateway@{at}");
    let worker = nacp_worker(&target);
    let listed = gateway.run_as("client", &["ls", &target, "--json"]).json();
    assert_eq!(listed["apps"][0]["app"], "worker");
    assert_eq!(listed["apps"][0]["abilities"][0], "double");
    let through = format!("worker@{at}");
    let called = gateway.run_as("client", &["call", "-t", &through, "double", "4"]);
    assert_eq!((called.code, called.stdout.trim()), (0, "8"), "{called:?}");
    let metrics = gateway.metrics();
    assert!(
        metrics.contains("\nnacp_links{app=\"gateway\",state=\"online\"} 1\n"),
        "{metrics}"
    );
    assert!(
        metrics.contains("\nnacp_reports_total{app=\"gateway\",reason=\"unauthorized\"} 1\n"),
        "{metrics}"
    );
    // It has no abilities of its own, and what every app answers is not measured.
    let of_handlers =
        |name: &&str| name.starts_with("nacp_handler") || name.starts_with("nacp_hub");
    assert!(!metrics.contains("nacp_handler_seconds_count"), "{metrics}");
    let names = names(include_str!("../../../deploy/grafana.json"));
    assert!(names.iter().any(|name| !of_handlers(name)));
    for name in names.into_iter().filter(|name| !of_handlers(name)) {
        assert!(metrics.contains(&format!("\n{name}")), "{name}: {metrics}");
    }
    drop(worker);
}

#[test]
fn who_is_refused_is_told_with_his_address_and_counted() {
    let keys = std::env::temp_dir().join(format!("nacp-cli-refused-{}", std::process::id()));
    fs::create_dir_all(&keys).unwrap();
    let dir = keys.to_str().unwrap();
    for apps in [&[][..], &["gateway"]] {
        assert_eq!(run(&[&["keys", "--dir", dir], apps].concat()).code, 0);
    }
    let config =
        "listen = [\"tls://127.0.0.1:0\"]\nmetrics = \"127.0.0.1:0\"\n[tls]\nkeys = \".\"\n";
    fs::write(keys.join("gateway.toml"), config).unwrap();
    let mut gateway = Gateway::run(keys.clone(), Stdio::piped());
    let mut log = BufReader::new(gateway.child.stderr.take().unwrap()).lines();
    let mut refused = || {
        let line = log.next().unwrap().unwrap();
        let (_, told) = line.split_once("WARN refused from=127.0.0.1:").unwrap();
        told.split_once(' ').unwrap().1.to_owned()
    };
    let target = format!("gateway@{}", gateway.address);
    let ca = keys.join("ca.pem").display().to_string();
    for _ in 0..2 {
        assert_eq!(run(&["ls", &target]).code, 3);
    }
    let distrusted = "why=the peer does not trust the CA that issued our certificate";
    assert_eq!(refused(), distrusted);
    // The second of them is told no more.
    assert_eq!(run(&["ls", &target, "--ca", &ca, "--as", "bob"]).code, 4);
    assert_eq!(refused(), "app=bob why=unauthorized");
    let metrics = gateway.metrics();
    for counted in ["handshake-failed\"} 2\n", "unauthorized\"} 1\n"] {
        let counted = format!("nacp_reports_total{{app=\"gateway\",reason=\"{counted}");
        assert!(metrics.contains(&counted), "{metrics}");
    }
}

#[test]
fn whose_name_is_in_use_at_a_gateway_is_told_so_also_on_the_way_to_another_app() {
    let keys = std::env::temp_dir().join(format!("nacp-cli-in-use-{}", std::process::id()));
    let dir = keys.to_str().unwrap();
    for apps in [&[][..], &["gateway", "hub"]] {
        assert_eq!(run(&[&["keys", "--dir", dir], apps].concat()).code, 0);
    }
    let config =
        "listen = [\"tls://127.0.0.1:0\"]\nmetrics = \"127.0.0.1:0\"\n[tls]\nkeys = \".\"\n";
    fs::write(keys.join("gateway.toml"), config).unwrap();
    let gateway = Gateway::run(keys.clone(), Stdio::null());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _hub = runtime.block_on(async {
        let hub = nacp::NApp::builder("hub").tls(nacp::connection::Tls::from_folder(&keys, "hub"));
        let hub = hub.start().await.unwrap();
        let target = format!("gateway@{}", gateway.address);
        hub.connect(target).await.unwrap();
        hub
    });
    for app in ["gateway", "worker"] {
        let target = format!("{app}@{}", gateway.address);
        let run = run(&["jobs", &target, "--as", "hub", "--keys", dir, "--json"]);
        assert_eq!(run.code, 4, "{run:?}");
        assert_eq!(run.json()["error"]["reason"], "appId-in-use");
    }
}

/// The metrics that a dashboard shows.
fn names(dashboard: &str) -> Vec<&str> {
    let words = dashboard.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("nacp_")).collect()
}

/// An app that is connected to a gateway as `worker`.
fn nacp_worker(gateway: &str) -> (nacp::NApp, tokio::runtime::Runtime) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let worker = runtime.block_on(async {
        let double = async |n: u32| Ok::<_, nacp::HandlerError>(2 * n);
        let worker = nacp::NApp::builder("worker").auth("worker");
        let worker = worker.ability("double", double).start().await.unwrap();
        worker.connect(gateway).await.unwrap();
        worker
    });
    (worker, runtime)
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn it_reads_its_file_again_when_it_is_told_and_keeps_what_was_good() {
    let mut gateway = Gateway::start("reload");
    let config = gateway.folder.join("gateway.toml");
    let good = fs::read_to_string(&config).unwrap();
    fs::write(&config, "listen = 1").unwrap();
    signal(gateway.child.id(), "HUP");
    let told = event(&mut gateway.stdout);
    assert!(
        told["failure"].as_str().unwrap().contains("line 1"),
        "{told}"
    );
    let target = format!("gateway@{}", gateway.address);
    assert_eq!(gateway.run_as("client", &["ls", &target]).code, 0);

    fs::write(&config, good.replace("[apps.client]", "[apps.other]")).unwrap();
    signal(gateway.child.id(), "HUP");
    assert_eq!(event(&mut gateway.stdout)["failure"], Value::Null);
    assert_eq!(gateway.run_as("client", &["ls", &target]).code, 4);
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn it_ends_well_when_the_system_tells_it_to() {
    let gateway = Gateway::start("end");
    signal(gateway.child.id(), "TERM");
    let mut gateway = std::mem::ManuallyDrop::new(gateway);
    let ended = gateway.child.wait().unwrap();
    assert_eq!(ended.code(), Some(0));
    fs::remove_dir_all(&gateway.folder).unwrap();
}

#[test]
#[ignore = "needs nats-server"]
fn gateways_with_one_nats_are_one_network() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let nats = runtime.block_on(Server::start());
    let more = format!("[nats]\nservers = [\"{}\"]\n", nats.url());
    let [one, two] = ["one", "two"].map(|name| Gateway::start_with(name, &more));
    let worker = nacp_worker(&format!("gateway@{}", one.address));
    let through = format!("worker@{}", two.address);
    // A gateway listens before it has reached NATS.
    eventually(|| two.run_as("client", &["ls", &through]).code == 0);
    let called = two.run_as("client", &["call", "-t", &through, "double", "4"]);
    assert_eq!((called.code, called.stdout.trim()), (0, "8"), "{called:?}");
    drop(worker);
}
