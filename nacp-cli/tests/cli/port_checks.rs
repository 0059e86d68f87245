//! A load balancer's checks, which connect and leave.

use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;
use socket2::SockRef;

use crate::support::{command, finish, signal};

const CONFIG: &str =
    "listen = ['tcp://127.0.0.1:0', 'tls://127.0.0.1:0', 'ws://127.0.0.1:0', 'wss://127.0.0.1:0']
    metrics = '127.0.0.1:0'
    everybody = true
    tls.keys = '.'";

#[test]
fn closed_and_reset_port_checks_are_not_logged_on_any_listener() {
    let folder = tempfile::tempdir().unwrap();
    let start = |args: &str| {
        command()
            .current_dir(&folder)
            .args(args.split(' '))
            .spawn()
            .unwrap()
    };
    std::fs::write(folder.path().join("gateway.toml"), CONFIG).unwrap();
    for args in ["keys", "keys gateway client"] {
        assert_eq!(finish(start(args)).code, 0);
    }
    let mut gateway = start("gateway gateway.toml --json");
    let line = BufReader::new(gateway.stdout.as_mut().unwrap())
        .lines()
        .next();
    let started: Value = serde_json::from_str(&line.unwrap().unwrap()).unwrap();
    let listeners = started["addresses"].as_array().unwrap();
    for url in listeners.iter().chain([&started["metrics"]]) {
        let address = url
            .as_str()
            .unwrap()
            .split('/')
            .find(|it| it.starts_with("127."));
        for linger in [None, Some(Duration::ZERO)] {
            let check = TcpStream::connect(address.unwrap()).unwrap();
            SockRef::from(&check).set_linger(linger).unwrap();
        }
    }
    // A listener that serves a client has accepted the checks before it.
    let check = |url: &Value| {
        let url = url.as_str().unwrap();
        let is_encrypted = url.starts_with("tls:") || url.starts_with("wss:");
        let keys = if is_encrypted { " --keys ." } else { "" };
        finish(start(&format!("check gateway@{url} --as client{keys}"))).code
    };
    let codes: Vec<_> = listeners.iter().map(check).collect();
    signal(gateway.id(), "TERM");
    let log = finish(gateway).stderr;
    assert_eq!(codes, [0; 4]);
    assert_eq!(log.matches("WARN").count(), 0, "{log}");
}
