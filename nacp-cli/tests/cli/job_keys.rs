//! A caller learns the key of a job that may exist, and whether it has created the job.

use std::io::{BufRead, BufReader};
use std::process::Child;

use nacp::AppId;
use nacp::auth::{JobAccess, JobAction, Rights, Wish};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use serde_json::json;
use tempfile::TempDir;

use crate::support::farm::{Daemon, Farm, eventually};
use crate::support::native::NativePeer;
use crate::support::system::unwritable;
use crate::support::{Run, Served, command, finish, run, signal};

/// Starts a call without a key, and waits until the hub has queued its job.
fn queued(farm: &Farm, options: &str) -> Child {
    let child = farm.command(&format!("call train 1 {options}")).spawn();
    eventually(|| farm.job()["stage"] == "queued");
    child.unwrap()
}

#[track_caller]
fn assert_names_key(run: &Run, code: i32, key: &serde_json::Value) {
    let key = key.as_str().unwrap();
    let line = format!("the job's key is {key}; `nacp-cli result {key}` returns its outcome\n");
    assert_eq!(
        (run.code, run.stderr.matches(&line).count()),
        (code, 1),
        "{run:?}"
    );
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_call_without_a_key_survives_a_restart_of_the_hub() {
    let mut farm = Farm::new();
    let call = queued(&farm, "--json");
    farm.restart();
    let _worker = farm.worker("", "echo ran >>runs; cat");
    let call = finish(call);
    assert_eq!(
        [&call.json()["result"], &call.json()["key"]],
        [&json!(1), &farm.job()["key"]]
    );
    assert!(!call.stderr.contains("key"), "{call:?}");
    assert_eq!(farm.read("runs"), "ran");
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_call_does_not_name_the_key_of_a_job_that_the_hub_has_lost() {
    let mut farm = Farm::new();
    let mut call = queued(&farm, "");
    let _worker = farm.worker(
        "",
        r#"echo '{"progress":"started"}' >"$NACP_FIFO"; gate go"#,
    );
    // Progress proves that the caller knows of the acceptance. Otherwise it would submit the job again.
    let mut lines = BufReader::new(call.stdout.as_mut().unwrap()).lines();
    lines
        .find(|line| line.as_ref().unwrap().contains("started"))
        .unwrap()
        .unwrap();
    std::fs::remove_file(farm.path("jobs.redb")).unwrap();
    farm.restart();
    let call = finish(call);
    assert_eq!(call.code, 1, "{call:?}");
    assert!(call.stderr.contains("no longer has this job"), "{call:?}");
    assert!(!call.stderr.contains("nacp-cli result"), "{call:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs POSIX tools")]
fn a_call_without_a_key_survives_a_restart_of_a_hub_behind_a_gateway() {
    let (gateway, folder) = (Served::gateway("gateway"), TempDir::new().unwrap());
    let start = || {
        let store = JobStore::open(folder.path().join("jobs")).unwrap();
        let hub = NativePeer::start("hub", |app| app.hub(store, HubConfig::new(["train"])));
        let connect = async { hub.node.connect(&*gateway.target).await };
        hub.runtime.block_on(connect).unwrap();
        hub
    };
    let hub = start();
    let target = format!("hub@{}", gateway.address());
    let mut call = command()
        .args(["call", &target, "train", "1"])
        .spawn()
        .unwrap();
    let mut notes = BufReader::new(call.stderr.take().unwrap()).lines();
    assert_eq!(notes.next().unwrap().unwrap(), "queued, position 1");
    hub.runtime.block_on(hub.node.terminate());
    drop(hub);
    let hub = start();
    let _worker =
        Daemon::start(command().args(["work", "train", "-t", &hub.target(), "--", "cat"]));
    let call = finish(call);
    assert_eq!((call.code, &*call.stdout), (0, "1\n"));
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_aborts_a_job_with_a_generated_key() {
    let farm = Farm::new();
    let call = queued(&farm, "");
    signal(call.id(), "INT");
    assert_names_key(&finish(call), 130, &farm.job()["key"]);
    assert_eq!(farm.job()["stage"], "aborted");
}

#[test]
#[cfg_attr(windows, ignore = "needs POSIX tools")]
fn a_call_that_times_out_or_fails_names_its_key_even_if_quiet() {
    let farm = Farm::new();
    let late = farm.run("call train 1 --timeout 2s --quiet --json");
    assert_names_key(&late, 5, &farm.job()["key"]);
    assert_eq!(late.json()["key"], farm.job()["key"]);
    let _worker = farm.spawn("work train -- false");
    assert_names_key(&farm.run("call train 2"), 1, &farm.job()["key"]);
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_call_that_is_terminated_while_the_hub_is_down_names_its_key() {
    let mut farm = Farm::new();
    let call = queued(&farm, "");
    let key = farm.job()["key"].take();
    farm.server.kill();
    signal(call.id(), "TERM");
    assert_names_key(&finish(call), 130, &key);
}

#[test]
fn a_detached_call_that_cannot_print_its_key_names_it_on_standard_error() {
    let farm = Farm::new();
    let full = unwritable();
    let call = farm.command("call train 1 --detach").stdout(full).spawn();
    assert_names_key(&finish(call.unwrap()), 8, &farm.job()["key"]);
}

#[test]
fn a_refused_call_and_a_call_to_a_plain_worker_have_no_key() {
    let (farm, served) = (Farm::new(), Served::start());
    let plain = run(&["call", &served.target, "countdown", r#"{"ms":1}"#, "--json"]);
    for (call, code) in [
        (farm.run("call other --job --json"), 1),
        (farm.run("call other --detach --json"), 1),
        (plain, 0),
    ] {
        assert_eq!((call.code, call.json().get("key")), (code, None));
        assert!(!call.stderr.contains("key"), "{call:?}");
    }
}

struct NoKeys;

impl Rights for NoKeys {
    fn allow(&self, _: &AppId, _: Wish<'_>) -> bool {
        true
    }

    fn allow_job(&self, _: &AppId, access: JobAccess<'_>) -> Option<bool> {
        Some(access.action != JobAction::Start || access.key.is_none())
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs POSIX tools")]
fn a_hub_that_forbids_keys_still_runs_a_call_without_one() {
    let folder = TempDir::new().unwrap();
    let store = JobStore::open(folder.path().join("jobs")).unwrap();
    let hub = NativePeer::start("hub", |app| {
        app.hub(store, HubConfig::new(["train"])).rights(NoKeys)
    });
    let target = hub.target();
    let _worker =
        Daemon::start(command().args(["work", "train", "-t", &target, "--", "expr", "{n}"]));
    let failed = run(&["call", &target, "train", r#"{"n":0}"#]);
    let jobs = run(&["jobs", &target, "--all", "--json"]).json();
    assert_names_key(&failed, 1, &jobs["jobs"][0]["key"]);
    assert_eq!(run(&["call", &target, "train", r#"{"n":1}"#]).stdout, "1\n");
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_submission_says_whether_it_has_created_the_job() {
    let (farm, served) = (Farm::new(), Served::start());
    let _worker = farm.spawn("work train -- cat");
    for job in [
        "train".to_owned(),
        format!("countdown -t {}", served.target),
    ] {
        let call = |options: &str| farm.run(&format!(r#"call {job} {options}"#));
        let created = |options: &str| call(&format!("{options} --json")).json()["created"].take();
        let detach = r#"{"ms":1} --detach --job-key k"#;
        assert_eq!([created(detach), created(detach)], [true, false]);
        assert_eq!(created(r#"{"ms":1} --job-key k"#), false);
        assert_eq!([created(detach), created("--job-key k")], [false, false]);
        assert_eq!(created(r#"{"ms":1} --job-key new"#), true);
        for note in [
            "created the job\n",
            "a job with this key exists; nothing was started\n",
        ] {
            let call = call(r#"{"ms":1} --detach --job-key human"#);
            assert_eq!((&*call.stdout, &*call.stderr), ("human\n", note));
        }
    }
}

#[test]
fn one_of_several_simultaneous_submissions_creates_the_job() {
    let farm = Farm::new();
    let submit = |()| {
        farm.command("call train 1 --detach --job-key k --json")
            .spawn()
            .unwrap()
    };
    let mut created = [(); 4]
        .map(submit)
        .map(|call| finish(call).json()["created"].as_bool());
    created.sort();
    assert_eq!(created, [false, false, false, true].map(Some));
}
