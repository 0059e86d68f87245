//! Deploys with servers, clients or a gateway of a release. The ledger fails each test in which a request runs twice.

#[path = "../../reconnects/deploys/fleet.rs"]
mod fleet;
#[path = "../../reconnects/deploys/ledger.rs"]
mod ledger;

use std::collections::BTreeMap;

use crate::process::Version::{self, Current, V0_2_4, V0_2_5, V0_2_6};
use fleet::{Fleet, Route, Servers, direct};
use ledger::Ledger;

const DEPLOYS: usize = 9;

#[expect(
    clippy::print_stdout,
    reason = "`--show-output` shows which errors occurred"
)]
fn deploy(client: Version, gateway: Option<Version>, server: Version, servers: Servers) -> Ledger {
    let program = |version: Version| version.path("examples/service_peer").unwrap();
    let (gateway, mut direct) = (gateway.map(program), direct);
    let route = match &gateway {
        Some(gateway) => Route::Gateway(gateway),
        None => Route::Dialled(&mut direct),
    };
    let mut fleet = Fleet::start(&program(client), &program(server), servers, route);
    fleet.deploy(DEPLOYS);
    println!("{}", fleet.ledger.summary());
    fleet.ledger
}

/// Such a server does not say what it has started, so a request that crosses its unregister cannot be sent again.
fn old_servers_fail_only_what_crosses_their_exit(gateway: Option<Version>, servers: Servers) {
    let ledger = deploy(Current, gateway, V0_2_4, servers);
    for (error, _) in ledger.failures().into_keys() {
        // It sends no unregister to a client that has yet to answer its introduction. That client's requests are lost, or
        // replayed. If the successor then refuses one, it cannot move again (specification, 4.9.4).
        let unannounced = ["session-lost", "processor-rejected", "is shutting down"];
        let is_lost = gateway.is_some() && unannounced.iter().any(|it| error.contains(it));
        assert!(error.contains("peer-gone") || is_lost, "{error}");
    }
    ledger.assert_that_every_kind_crossed_every_outage();
}

fn old_clients_get_the_result_of_all_that_starts(gateway: Option<Version>, servers: Servers) {
    let ledger = deploy(V0_2_4, gateway, Current, servers);
    for (error, has_started) in ledger.failures().into_keys() {
        assert!(!has_started, "{error}");
    }
}

macro_rules! with_servers {
    ($name:ident, $servers:expr) => {
        mod $name {
            use super::*;

            #[test]
            fn old_servers() {
                old_servers_fail_only_what_crosses_their_exit(None, $servers);
            }

            #[test]
            fn old_servers_at_a_gateway() {
                old_servers_fail_only_what_crosses_their_exit(Some(Current), $servers);
            }

            #[test]
            fn old_clients() {
                old_clients_get_the_result_of_all_that_starts(None, $servers);
            }

            #[test]
            fn old_clients_at_a_gateway() {
                old_clients_get_the_result_of_all_that_starts(Some(Current), $servers);
            }
        }
    };
}

with_servers!(v0_2_4_by_name, Servers::OneByName);
with_servers!(v0_2_4_any, Servers::AnyOfThree);

fn no_request_fails(client: Version, gateway: Option<Version>, server: Version) {
    for servers in [Servers::OneByName, Servers::AnyOfThree] {
        let ledger = deploy(client, gateway, server, servers);
        assert_eq!(ledger.failures(), BTreeMap::new());
        ledger.assert_that_every_kind_crossed_every_outage();
    }
}

#[test]
fn v0_2_5_servers_fail_no_request() {
    no_request_fails(Current, None, V0_2_5);
    no_request_fails(Current, Some(Current), V0_2_5);
}

#[test]
fn v0_2_5_clients_fail_no_request() {
    no_request_fails(V0_2_5, None, Current);
    no_request_fails(V0_2_5, Some(Current), Current);
}

#[test]
fn a_v0_2_5_gateway_fails_no_request() {
    no_request_fails(Current, Some(V0_2_5), Current);
}

#[test]
fn v0_2_6_servers_fail_no_request() {
    no_request_fails(Current, None, V0_2_6);
    no_request_fails(Current, Some(Current), V0_2_6);
}

#[test]
fn v0_2_6_clients_fail_no_request() {
    no_request_fails(V0_2_6, None, Current);
    no_request_fails(V0_2_6, Some(Current), Current);
}

#[test]
fn a_v0_2_6_gateway_fails_no_request() {
    no_request_fails(Current, Some(V0_2_6), Current);
}

#[test]
fn a_v0_2_4_gateway_fails_no_request() {
    no_request_fails(Current, Some(V0_2_4), Current);
}
