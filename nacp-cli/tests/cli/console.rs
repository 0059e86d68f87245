//! Where the console listens. `js/test/console.test.js` tests its page.

use std::fs;

use crate::support::farm::Daemon;
use crate::support::{Served, command};

#[test]
fn the_console_listens_on_loopback_only() {
    let served = Served::start();
    let console = Daemon::start(command().args(["console", "--no-open", served.address()]));
    let url = console.line();
    let authority = url.split('/').nth(2).unwrap();
    let port: u16 = authority.rsplit(':').next().unwrap().parse().unwrap();

    // The kernel's tables show the bound address, whatever the command prints.
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/net/{name}")));
    let tables = String::from_iter(tables.into_iter().flatten());
    let listening = tables.lines().filter_map(|line| {
        let fields: Vec<_> = line.split_whitespace().collect();
        let host = fields[1].strip_suffix(&format!(":{port:04X}"))?;
        (fields[3] == "0A").then_some(host)
    });
    let loopback = format!("{:08X}", u32::from_ne_bytes([127, 0, 0, 1]));
    assert_eq!(Vec::from_iter(listening), [loopback]);
}
