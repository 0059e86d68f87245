//! `abort` and its relatives: which job they find, and what they report.

use std::sync::mpsc::channel;

use nacp::auth::{Allowed, Grants};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use nacp::{HandlerError, JobContext};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::input::assert_fails;
use crate::support::farm::Farm;
use crate::support::native::NativePeer;
use crate::support::{Run, finish, run, run_with_input};

fn cli(target: &str, args: &str) -> Run {
    run(&args.split(' ').chain(["-t", target]).collect::<Vec<_>>())
}

/// Returns the exit code, the reported stage and the reason.
fn report(run: &Run) -> Value {
    let document = run.json();
    json!([run.code, document["stage"], document["error"]["reason"]])
}

#[test]
fn abort_succeeds_only_if_the_job_ends_as_aborted() {
    let (started, starts) = channel();
    let train = move |ctx: JobContext, finishes: bool| {
        let started = started.clone();
        async move {
            started.send(())?;
            let interrupted = ctx.interrupted().await;
            if finishes {
                Ok(())
            } else {
                Err(HandlerError::from(interrupted))
            }
        }
    };
    let (farm, worker) = (
        Farm::new(),
        NativePeer::start("worker", |app| app.job("train", train)),
    );
    let connect = async { worker.node.connect(&*farm.target).await };
    worker.runtime.block_on(connect).unwrap();
    for target in [&worker.target(), &farm.target] {
        for (finishes, expected) in [
            (true, json!([1, "succeeded", "already-finished"])),
            (false, json!([0, "aborted", null])),
        ] {
            cli(
                target,
                &format!("call train {finishes} --detach --job-key {finishes}"),
            );
            starts.recv().unwrap();
            assert_eq!(
                report(&cli(target, &format!("abort {finishes} --json"))),
                expected
            );
            assert_eq!(
                cli(target, &format!("result {finishes}")).code == 0,
                finishes
            );
        }
    }
}

#[test]
fn a_finished_job_cannot_be_controlled_and_its_outcome_is_reported() {
    let farm = Farm::with_history();
    for command in ["abort", "pause", "resume", "signal"] {
        for (key, stage) in [("run-7", "succeeded"), ("run-8", "failed")] {
            let late = farm.run(&format!("{command} {key} --json"));
            assert_eq!(report(&late), json!([1, stage, "already-finished"]));
            assert_fails(&late, 1, &format!("train {key} has already {stage}"));
        }
    }
    let id = farm.job()["id"].as_str().unwrap().to_owned();
    assert_fails(
        &farm.run(&format!("abort {id}")),
        1,
        "run-9 has already failed",
    );
    assert_fails(&farm.run("abort train"), 1, "no unfinished job train");
}

#[test]
fn simultaneous_aborts_of_one_job_all_succeed() {
    let farm = Farm::new();
    farm.submit("k");
    let aborts = [(); 4].map(|()| farm.command("abort k --json").spawn().unwrap());
    for abort in aborts {
        assert_eq!(report(&finish(abort)), json!([0, "aborted", null]));
    }
    assert_fails(&farm.run("resume k"), 1, "train k has already been aborted");
}

#[test]
fn a_record_names_the_apps_that_aborted_and_retried_its_job() {
    let farm = Farm::new();
    farm.submit("k");
    farm.ok("abort k --as alice");
    assert!(farm.ok("jobs --all").ends_with("  aborted by alice\n"));
    farm.ok("retry k --as bob");
    let job = farm.job();
    assert_eq!([&job["aborted_by"], &job["retried_by"]], ["alice", "bob"]);
    assert!(
        farm.ok("jobs --all")
            .ends_with("  position 1; retried by bob; no worker is available\n")
    );
    assert!(
        farm.ok("jobs --all -o csv")
            .ends_with(",alice,bob,no-worker,\n")
    );
}

#[test]
fn a_key_and_the_permission_to_run_suffice_behind_another_team_s_backlog() {
    let folder = TempDir::new().unwrap();
    let store = JobStore::open(folder.path().join("jobs")).unwrap();
    let rights = Grants::new(Allowed::default().run("a").run("b"));
    let hub = NativePeer::start("hub", |app| {
        app.hub(store, HubConfig::new(["a", "b"])).rights(rights)
    });
    let backlog = |hub: &NativePeer, range: std::ops::Range<u32>| {
        let lines: String = range.map(|n| format!("{n}\n")).collect();
        let args = ["submit", &hub.target(), "b", "-", "--batch", "backlog"];
        assert_eq!(run_with_input(&args, lines.as_bytes()).code, 0);
    };
    let cli = |args: &str| cli(&hub.target(), args);
    backlog(&hub, 0..1001);
    for name in ["a", "b"] {
        assert_eq!(
            cli(&format!("call {name} 1 --detach --job-key k --as owner")).code,
            0
        );
    }
    // More than a hub examines for one page.
    backlog(&hub, 1001..11_002);
    for options in ["", " --all", " --stage queued"] {
        let listing = cli(&format!("jobs --json --as owner{options}")).json();
        assert_eq!(listing["jobs"].as_array().unwrap().len(), 2, "{options}");
    }
    assert_fails(&cli("abort k"), 1, "several jobs match k");
    for (command, stage) in [
        ("pause", "paused"),
        ("resume", "queued"),
        ("signal", "queued"),
        ("logs", "queued"),
        ("abort", "aborted"),
        ("retry", "queued"),
    ] {
        assert_eq!(cli(&format!("{command} k --name a")).code, 0, "{command}");
        assert_eq!(
            cli("jobs --all --name a --as owner --json").json()["jobs"][0]["stage"],
            stage
        );
    }
    assert_fails(&cli("result k --name a --no-wait"), 5, "has not finished");
    assert_fails(&cli("abort a"), 1, "no unfinished job a");
}
