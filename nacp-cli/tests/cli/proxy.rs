//! `proxy`: injected faults, and how other commands handle them.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::terminal::Terminal;
use crate::support::{Served, closed_port, command, finish, run, signal};

/// A proxy before a served peer; ends with the value.
struct Proxy {
    child: Child,
    lines: std::io::Lines<BufReader<std::process::ChildStdout>>,
    address: String,
}

impl Proxy {
    fn start(target: &str, faults: &[&str]) -> Self {
        let mut proxy = command();
        proxy
            .args(["proxy", "127.0.0.1:0", target, "--json"])
            .args(faults)
            .stderr(Stdio::null());
        let mut child = proxy.spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut proxy = Self {
            child,
            lines,
            address: String::new(),
        };
        proxy.address = proxy.next()["address"].as_str().unwrap().to_owned();
        proxy
    }

    fn next(&mut self) -> Value {
        serde_json::from_str(&self.lines.next().unwrap().unwrap()).unwrap()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn without_faults_everything_passes_and_is_counted() {
    let served = Served::start();
    let mut proxy = Proxy::start(served.address(), &[]);
    let probe = run(&["probe", &proxy.address, "--resume", "--json"]);
    assert_eq!(probe.code, 0, "{probe:?}");
    assert_eq!(proxy.next()["event"], "opened");
    let mut closed = proxy.next();
    while closed["event"] != "closed" {
        closed = proxy.next();
    }
    assert!(closed["sent"].as_u64().unwrap() > 100, "{closed}");
    assert!(closed["received"].as_u64().unwrap() > 100, "{closed}");
}

#[test]
fn a_delay_shows_in_every_round_trip() {
    let served = Served::start();
    let proxy = Proxy::start(served.address(), &["--delay", "30ms"]);
    let probe = run(&["probe", &proxy.address, "-n", "2", "--json"]);
    assert_eq!(probe.code, 0, "{probe:?}");
    assert!(
        probe.json()["heartbeat"]["min_ms"].as_f64().unwrap() >= 60.0,
        "{probe:?}"
    );
}

#[test]
fn a_slow_line_takes_its_time() {
    let served = Served::start();
    let proxy = Proxy::start(served.address(), &["--slow", "10000"]);
    let argument = format!("\"{}\"", "x".repeat(1000));
    let call = run(&["call", "sink", "-t", &proxy.address, &argument, "--json"]);
    assert_eq!(call.code, 0, "{call:?}");
    assert!(
        call.json()["took_ms"].as_f64().unwrap() >= 100.0,
        "{call:?}"
    );
}

#[test]
fn a_job_and_a_call_go_on_over_cuts() {
    let served = Served::start();
    for (args, result) in [
        (
            ["countdown", r#"{"from":20,"ms":50}"#],
            json!({"counted": 20}),
        ),
        (["sleep", r#"{"ms":1000}"#], json!({"slept_ms": 1000})),
    ] {
        let proxy = Proxy::start(served.address(), &["--cut-after", "400ms"]);
        let target = format!("nacp-cli-serve@{}", proxy.address);
        let call = run(&[&["call", &target, "--json"][..], &args].concat());
        assert_eq!(call.code, 0, "{call:?}");
        let document = call.json();
        assert_eq!(document["result"], result, "{call:?}");
        if args[0] == "countdown" {
            let [came, missed] = ["item_count", "missed"].map(|of| document[of].as_u64().unwrap());
            assert_eq!(came + missed, 21, "{call:?}");
        }
        let told = "nacp-cli-serve is offline; reconnecting\nnacp-cli-serve is online again\n";
        assert!(call.stderr.starts_with(told), "{call:?}");
    }
}

#[test]
fn a_job_whose_app_does_not_come_back_ends_with_6_and_a_black_hole_with_5() {
    let mut served = Served::start();
    let argument = r#"{"from":1000000,"ms":1}"#;
    // The job must have started by then, also on a busy machine.
    let proxy = Proxy::start(served.address(), &["--blackhole-after", "3s"]);
    let call = ["call", &proxy.address, "countdown", argument];
    let call = run(&[&call[..], &["--timeout", "3s", "--json"]].concat());
    assert_eq!(call.code, 5, "{call:?}");
    assert!(call.json()["item_count"].as_u64().unwrap() > 0, "{call:?}");

    let mut call = command();
    call.args(["call", &served.target, "countdown", argument]);
    let mut call = call.args(["--timeout", "1s"]).spawn().unwrap();
    let mut lines = BufReader::new(call.stdout.take().unwrap()).lines();
    lines.next().unwrap().unwrap();
    served.child().kill().unwrap();
    lines.for_each(drop);
    let call = finish(call);
    assert_eq!(call.code, 6, "{call:?}");
    assert!(call.ended_within(Duration::from_secs(2)), "{call:?}");
}

#[test]
fn a_target_that_is_not_there_closes_the_connection() {
    let mut proxy = Proxy::start(&closed_port().to_string(), &[]);
    assert_eq!(run(&["ls", &proxy.address]).code, 6);
    assert_eq!(proxy.next()["event"], "opened");
    assert_eq!(proxy.next()["why"], "target-unreachable");
}

#[test]
fn the_key_c_cuts_and_a_subscription_comes_back() {
    let served = Served::start();
    let port = closed_port();
    let mut terminal = Terminal::start(&["proxy", &port.to_string(), served.address()]);
    terminal.wait_for("c cut");
    // Without the app's name the link would take the second connection.
    let target = format!("nacp-cli-serve@{port}");
    let mut sub = command();
    let mut child = sub.args(["sub", "-t", &target, "clock:*"]).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut note = || notes.next().unwrap().unwrap();
    assert_eq!(note(), "listening at nacp-cli-serve");
    terminal.press("c");
    terminal.wait_for("#1 cut");
    assert_eq!(note(), "nacp-cli-serve is offline; reconnecting");
    assert_eq!(note(), "nacp-cli-serve is online again");
    signal(child.id(), "INT");
    assert_eq!(finish(child).code, 130);
    for (key, said) in [
        ("b", "black hole on"),
        ("b", "black hole off"),
        ("d", "delay of 200ms on"),
        ("d", "delay of 200ms off"),
        ("s", "16000 bytes per second on"),
        ("s", "16000 bytes per second off"),
    ] {
        terminal.press(key);
        terminal.wait_for(said);
    }
}

#[test]
fn ctrl_c_ends_a_proxy_with_130() {
    let served = Served::start();
    let mut proxy = Proxy::start(served.address(), &[]);
    signal(proxy.child.id(), "INT");
    assert_eq!(
        crate::support::wait(&mut proxy.child, Duration::from_secs(5)),
        130
    );
}
