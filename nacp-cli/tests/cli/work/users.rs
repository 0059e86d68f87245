//! `work` and the client commands for users who are no operators.

use std::fs;

use nacp::auth::{Admission, Applicant};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use serde_json::json;

use crate::input::assert_fails;
use crate::support::farm::{Daemon, Farm, eventually};
use crate::support::native::NativePeer;

/// Starts a service at which `ann`, `bob`, `hub` and `w` have a secret, and returns it with its address.
fn service(farm: &Farm, kind: &str, more: &str) -> (Daemon, String) {
    let apps = ["ann", "bob", "hub", "w"].map(|it| format!("apps.{it}.secret-file = 'secret'\n"));
    let top = "listen = '127.0.0.1:0'\napps.w.offer = 'train'\n";
    fs::write(farm.path("secret"), "sesame").unwrap();
    fs::write(farm.path("s.toml"), [top, &apps.concat(), more].concat()).unwrap();
    let service = farm.spawn(&format!("{kind} s.toml"));
    let address = service.line().split_once('@').unwrap().1.to_owned();
    (service, address)
}

/// Asserts that `ann` and `bob`, the options of two callers, each have a job `k` of their own at a worker that runs `cat`.
fn assert_apart(farm: &Farm, ann: &str, bob: &str) {
    assert_eq!(farm.ok(&format!("call train 1 --job-key k {ann}")), "1\n");
    assert_eq!(farm.ok(&format!("call train 2 --job-key k {bob}")), "2\n");
    farm.ok(&format!("call train 3 --job-key anns {ann}"));
    assert_eq!(farm.run(&format!("result anns {bob}")).code, 1);
    assert_eq!(farm.ok(&format!("result anns {ann}")), "3\n");
}

#[test]
fn a_worker_behind_a_gateway_takes_a_hubs_jobs_only_if_it_names_it() {
    let farm = Farm::new();
    let (_gateway, address) = service(&farm, "gateway", "");
    let store = JobStore::open(farm.path("embedded.redb")).unwrap();
    let hub = NativePeer::start("hub", |app| {
        app.auth("sesame").hub(store, HubConfig::new(["train"]))
    });
    let connecting = async { hub.node.connect(format!("gateway@{address}")).await };
    hub.runtime.block_on(connecting).unwrap();
    let login = |to: &str, name: &str| format!("-t {to}@{address} --auth-file secret --as {name}");
    let (worker, ann) = (login("gateway", "w"), login("hub", "ann"));
    farm.ok(&format!("call train 7 --job-key k --detach {ann}"));
    let mut other = farm.command(&format!("work train {worker} --hub other -- cat"));
    let log = fs::File::create(farm.path("log")).unwrap();
    let mut other = other.stderr(log).spawn().unwrap();
    let is_logged = || {
        fs::read_to_string(farm.path("log"))
            .unwrap()
            .contains("`--hub`")
    };
    eventually(is_logged);
    let jobs = farm.run(&format!("jobs --all --json {ann}")).json();
    crate::support::signal(other.id(), "TERM");
    other.wait().unwrap();
    assert_eq!(jobs["jobs"][0]["stage"], "queued");
    let _worker = farm.spawn(&format!("work train {worker} --hub other --hub hub -- cat"));
    assert_eq!(farm.ok(&format!("result k {ann}")), "7\n");
}

#[test]
fn a_worker_behind_a_gateway_keeps_its_callers_apart_with_and_without_a_hub() {
    for option in ["", "--hub hub"] {
        let farm = Farm::new();
        let (_gateway, address) = service(&farm, "gateway", "");
        let login = |to: &str| format!("-t {to}@{address} --auth-file secret --as");
        let worker = farm.spawn(&format!(
            "work train {} w {option} -- cat",
            login("gateway")
        ));
        worker.line();
        assert_apart(&farm, &(login("w") + " ann"), &(login("w") + " bob"));
    }
}

#[test]
fn a_listening_worker_keeps_its_certificates_apart() {
    let farm = Farm::new();
    farm.ok("keys");
    farm.ok("keys worker team/* bob");
    let listen = "--listen tls://127.0.0.1:0 --store own.redb --keys .";
    let worker = farm.spawn(&format!("work train {listen} -- cat"));
    let login = format!("-t {} --keys . --as", worker.line());
    let (team, bob) = (format!("{login} team/*"), format!("{login} bob"));
    assert_apart(&farm, &team, &bob);
    let jobs = farm.run(&format!("jobs --all --json {bob}")).json();
    assert_eq!(jobs["jobs"].as_array().map(Vec::len), Some(1));
}

#[test]
fn a_user_lists_and_aborts_only_its_own_jobs() {
    let farm = Farm::new();
    let (_hub, address) = service(&farm, "hub", "hub = { store = 's.redb', jobs.train = {} }");
    let [ann, bob] =
        ["ann", "bob"].map(|it| format!("-t hub@{address} --auth-file secret --as {it}"));
    farm.ok(&format!("call train 4711 --job-key anns --detach {ann}"));
    farm.ok(&format!("call train 1 --job-key bobs --detach {bob}"));
    for command in ["jobs --all", "results", "ls", "queues", "top --once"] {
        let shown = farm.ok(&format!("{command} {bob}"));
        assert!(
            !shown.contains("anns") && !shown.contains("4711"),
            "{shown}"
        );
    }
    assert_eq!(farm.run(&format!("abort anns {bob}")).code, 1);
    farm.ok(&format!("abort --name train --yes {bob}"));
    let stages = [ann, bob].map(|user| {
        let jobs = farm.run(&format!("jobs --all --json {user}")).json();
        json!([jobs["jobs"][0]["stage"], jobs["jobs"][1]])
    });
    assert_eq!(stages, [json!(["queued", null]), json!(["aborted", null])]);
}

#[test]
fn an_operator_deletes_another_users_job_only_by_its_id_or_with_yes() {
    let farm = Farm::new();
    let more =
        "hub = { store = 's.redb', jobs.train = {} }\napps.'*'.run = '*'\napps.bob.control = '*'";
    let (_hub, address) = service(&farm, "hub", more);
    let [ann, bob] =
        ["ann", "bob"].map(|it| format!("-t hub@{address} --auth-file secret --as {it}"));
    for (key, user) in [("own", &bob), ("k", &ann), ("l", &ann)] {
        farm.ok(&format!("call train 1 --job-key {key} --detach {user}"));
        farm.ok(&format!("abort {key} {user}"));
    }
    let refused = farm.run(&format!("delete k {bob}"));
    assert_fails(&refused, 1, "k is another user's job");
    let newest = farm.run(&format!("jobs --all --json {bob}")).json();
    let id = newest["jobs"][0]["id"].as_str().unwrap();
    for (job, key) in [("own", "own"), ("k --yes", "k"), (id, "l")] {
        let deleted = farm.ok(&format!("delete {job} {bob}"));
        assert_eq!(deleted, format!("deleted train {key}\n"));
    }
}

#[test]
fn a_random_id_that_is_its_own_user_runs_jobs_but_leaves_none_under_a_key() {
    let farm = Farm::new();
    let store = JobStore::open(farm.path("embedded.redb")).unwrap();
    let hub = NativePeer::start("hub", |app| {
        let policy = |it: &Applicant| match it.app.as_str() {
            "w" => Admission::local(),
            _ => Admission::admit(),
        };
        app.policy(policy).hub(store, HubConfig::new(["train"]))
    });
    let target = format!("-t {}", hub.target());
    let _worker = farm.spawn(&format!("work train {target} --as w -- cat"));
    assert_eq!(farm.ok(&format!("call train 1 {target}")), "1\n");
    fs::write(farm.path("in.jsonl"), "1\n").unwrap();
    for command in [
        "call train 1 --job-key k",
        "call train 1 --detach",
        "submit train in.jsonl",
    ] {
        let refused = farm.run(&format!("{command} {target}"));
        assert_fails(&refused, 1, "give it a fixed name");
        assert!(refused.stderr.contains("--as"), "{refused:?}");
        farm.ok(&format!("{command} {target} --as ann"));
    }
}
