//! `proxy`: injected faults, and how other commands handle them.

use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::native::NativePeer;
use crate::support::stepped::Stepped;
use crate::support::terminal::Terminal;
use crate::support::{Served, closed_port, command, finish, run, server, signal, stay_silent};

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
fn a_reset_by_the_target_ends_the_callers_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = Proxy::start(&listener.local_addr().unwrap().to_string(), &[]);
    let mut caller = TcpStream::connect(&proxy.address).unwrap();
    caller
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    caller.write_all(b"unread").unwrap();
    let (target, _) = listener.accept().unwrap();
    // Closing a socket with unread data resets it, as a crash under load does.
    target.peek(&mut [0]).unwrap();
    drop(target);
    assert_eq!(caller.peek(&mut [0]).unwrap(), 0);
}

#[test]
fn a_slow_line_passes_the_first_bytes_of_a_write_long_before_its_last() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let proxy = Proxy::start(&address, &["--slow", "100"]);
    let mut caller = TcpStream::connect(&proxy.address).unwrap();
    // These take 160 s.
    caller.write_all(&[7; 16_000]).unwrap();
    let (target, _) = listener.accept().unwrap();
    target
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    let mut first = [0];
    assert_eq!((target.peek(&mut first).unwrap(), first), (1, [7]));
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

/// Runs a call through a proxy, and cuts its connection between `begin` and `release`. Returns the last document.
fn call_over_a_cut(
    peer: &NativePeer,
    name: &str,
    begin: impl FnOnce(&mut Child),
    release: impl FnOnce(),
) -> Value {
    let port = closed_port().to_string();
    let mut proxy = Terminal::start(&["proxy", &port, &peer.address()]);
    proxy.wait_for("c cut");
    let target = format!("nacp-cli-serve@{port}");
    let mut call = command()
        .args(["call", &target, name, "-o", "ndjson"])
        .spawn()
        .unwrap();
    let mut notes = BufReader::new(call.stderr.take().unwrap()).lines();
    let mut note = || notes.next().unwrap().unwrap();
    begin(&mut call);
    proxy.press("c");
    assert_eq!(note(), "nacp-cli-serve is offline; reconnecting");
    release();
    assert_eq!(note(), "nacp-cli-serve is online again");
    let call = finish(call);
    assert_eq!(call.code, 0, "{call:?}");
    proxy.interrupt();
    call.json_or_last_line()
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_job_goes_on_over_a_cut() {
    let served = Stepped::start();
    let first_item = |call: &mut Child| {
        let mut lines = BufReader::new(call.stdout.as_mut().unwrap()).lines();
        lines.next().unwrap().unwrap();
    };
    let document = call_over_a_cut(&served.peer, "countdown", first_item, || served.advance(5));
    assert_eq!(document["result"], json!({"counted": 5}));
    assert_eq!([&document["item_count"], &document["missed"]], [6, 0]);
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_request_goes_on_over_a_cut() {
    let (began, begins) = std::sync::mpsc::channel();
    let (release, released) = tokio::sync::watch::channel(());
    let peer = NativePeer::start("nacp-cli-serve", |app| {
        app.ability_raw("echo", move |_, payload| {
            began.send(()).unwrap();
            let mut released = released.clone();
            async move {
                released.changed().await?;
                Ok(payload)
            }
        })
    });
    let document = call_over_a_cut(
        &peer,
        "echo",
        |_| begins.recv().unwrap(),
        || release.send(()).unwrap(),
    );
    assert_eq!(document["result"], json!({}));
}

#[test]
fn a_connection_is_cut_at_its_age() {
    let mut proxy = Proxy::start(&server(stay_silent).to_string(), &["--cut-after", "100ms"]);
    let start = Instant::now();
    stay_silent(TcpStream::connect(&proxy.address).unwrap());
    assert!(start.elapsed() >= Duration::from_millis(100));
    assert_eq!(proxy.next()["event"], "opened");
    assert_eq!(proxy.next()["why"], "cut");
}

#[test]
fn a_black_hole_swallows_bytes_only_from_its_start() {
    for (after, passed) in [("1ns", 0), ("1h", 3)] {
        let mut proxy = Proxy::start(
            &server(stay_silent).to_string(),
            &["--blackhole-after", after],
        );
        let mut stream = TcpStream::connect(&proxy.address).unwrap();
        stream.write_all(b"abc").unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        assert_eq!(proxy.next()["event"], "opened");
        assert_eq!(proxy.next()["sent"], passed);
    }
}

#[test]
fn a_target_that_is_not_there_closes_the_connection() {
    let mut proxy = Proxy::start(&closed_port().to_string(), &[]);
    assert_eq!(run(&["ls", &proxy.address]).code, 6);
    assert_eq!(proxy.next()["event"], "opened");
    assert_eq!(proxy.next()["why"], "target-unreachable");
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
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
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_ends_a_proxy_with_130() {
    let served = Served::start();
    let mut proxy = Proxy::start(served.address(), &[]);
    signal(proxy.child.id(), "INT");
    assert_eq!(
        crate::support::wait(&mut proxy.child, Duration::from_secs(5)),
        130
    );
}
