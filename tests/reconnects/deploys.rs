//! Deploys of real processes fail no request, and repeat none. `NACP_DEPLOYS` sets their number.
//!
//! Only Linux keeps a port reserved between one server and the next.
#![cfg(target_os = "linux")]

mod fleet;
mod ledger;

use std::collections::BTreeMap;
use std::env;

use nacp_test_support::nginx::Nginx;
use nacp_test_support::port::closed_port;
use nacp_test_support::process::example;

use fleet::{Fleet, Route, Servers, direct};

const PROGRAM: &str = "service_peer";

#[expect(
    clippy::print_stdout,
    reason = "the release step shows what was covered"
)]
fn deploy(servers: Servers, route: Route<'_>) {
    let program = example(PROGRAM);
    let mut fleet = Fleet::start(&program, &program, servers, route);
    fleet.deploy(env::var("NACP_DEPLOYS").map_or(2, |times| times.parse().unwrap()));
    println!("{}", fleet.ledger.summary());
    assert_eq!(fleet.ledger.failures(), BTreeMap::new());
    fleet.ledger.assert_that_every_kind_crossed_every_outage();
}

fn deploy_behind_nginx(servers: Servers) {
    let mut proxies = Vec::new();
    let mut addresses = || {
        let upstream = closed_port();
        let nginx = proxies.push_mut(Nginx::start(upstream));
        [upstream, nginx.address].map(|address| format!("ws://{address}/nacp"))
    };
    deploy(servers, Route::Dialled(&mut addresses));
}

#[test]
fn each_request_by_name_runs_once() {
    deploy(Servers::OneByName, Route::Dialled(&mut direct));
}

#[test]
fn each_request_by_name_runs_once_through_a_gateway() {
    deploy(Servers::OneByName, Route::Gateway(&example(PROGRAM)));
}

#[test]
#[ignore = "needs nginx"]
fn each_request_by_name_runs_once_behind_nginx() {
    deploy_behind_nginx(Servers::OneByName);
}

#[test]
fn each_request_to_any_server_runs_once() {
    deploy(Servers::AnyOfThree, Route::Dialled(&mut direct));
}

#[test]
fn each_request_to_any_server_runs_once_through_a_gateway() {
    deploy(Servers::AnyOfThree, Route::Gateway(&example(PROGRAM)));
}

#[test]
#[ignore = "needs nginx"]
fn each_request_to_any_server_runs_once_behind_nginx() {
    deploy_behind_nginx(Servers::AnyOfThree);
}
