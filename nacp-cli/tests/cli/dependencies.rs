//! `--after` and `--after-any`, and batches that have lost outcomes.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Child;

use serde_json::json;

use crate::input::assert_fails;
use crate::support::farm::{Farm, eventually};
use crate::support::finish;

/// Submits the jobs `a`, `b` and `c` to the batch `june`.
fn submit(farm: &Farm, options: &str) -> i32 {
    fs::write(farm.path("in"), "a\nb\nc\n").unwrap();
    let args = format!("submit train in --lines --job-key {{line}} --batch june {options}");
    farm.run(&args).code
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn one_retry_of_all_failures_repairs_a_pipeline_in_order() {
    let farm = Farm::new();
    assert_eq!(submit(&farm, ""), 0);
    farm.ok("call train {} --job-key merge --after june --batch merged --detach");
    let script =
        "[ $NACP_JOB_KEY != b ] || { [ -e fixed ] && gate go; } && echo $NACP_JOB_KEY >>order";
    let _worker = farm.worker("--at-most 2", script);
    let error = &farm.run("result merge --json").json()["error"];
    assert_eq!(error["payload"]["kind"], "dependency-failed");
    let explained = farm.run("explain dependency-failed --json").json();
    assert_eq!(error["hint"], explained["reasons"][0]["advice"]);

    fs::remove_file(farm.path("order")).unwrap();
    farm.open_gate("fixed");
    let retried = farm.run("retry --failed --yes");
    assert_eq!((retried.code, &*retried.stdout), (0, "queued 2 jobs\n"));
    assert_eq!(
        retried.stderr,
        "warning: 1 job still delayed; `nacp-cli jobs --stage delayed` says why\n"
    );
    farm.open_gate("go");
    farm.ok("result merge");
    assert_eq!(farm.read("order"), "b\nmerge");
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn after_any_starts_a_job_however_the_batch_has_ended() {
    let farm = Farm::new();
    let _worker = farm.worker("", "[ $NACP_JOB_KEY != b ] && echo 7");
    assert_eq!(submit(&farm, "--wait"), 1);
    assert_eq!(farm.ok("call train --after-any june"), "7\n");
    assert_eq!(farm.run("call train --after june").code, 1);
    assert_eq!(farm.run("call train --after a --after-any b").code, 2);
}

#[test]
fn an_unknown_batch_is_refused_without_blaming_the_argument() {
    let farm = Farm::new();
    fs::write(farm.path("in"), "1").unwrap();
    for command in ["call train", "submit train in"] {
        let run = farm.run(&format!("{command} --after may --json"));
        let error = &run.json()["error"];
        let message = error["message"].as_str().unwrap();
        assert!(message.contains("has no batch `may`"), "{run:?}");
        let hint = json!("`nacp-cli queues` lists the batches");
        assert_eq!((run.code, &error["hint"]), (1, &hint));
    }
    assert_eq!(farm.job(), json!(null));
}

#[test]
fn every_command_says_which_batch_a_job_waits_for() {
    let farm = Farm::new();
    assert_eq!(submit(&farm, ""), 0);
    for (args, note) in [
        (
            "call train {} --job-key k --after june",
            "delayed, waits for batch june",
        ),
        ("result k", "delayed, waits for batch june"),
        (
            "submit train in --lines --batch july --after june --wait",
            "3 delayed, waits for batch june",
        ),
    ] {
        let mut child = farm.command(args).spawn().unwrap();
        let first = BufReader::new(child.stderr.take().unwrap()).lines().next();
        child.kill().unwrap();
        child.wait().unwrap();
        let first = first.unwrap().unwrap();
        assert!(first.ends_with(note), "{args}: {first}");
    }
    let fields = |job: &serde_json::Value| json!([job["after"], job["wait_reason"]]);
    for job in [
        &farm.run("jobs --json").json()["jobs"][3],
        &farm.job(),
        &farm.run("results --json").json_lines()[3],
    ] {
        assert_eq!(fields(job), json!(["june", "dependency"]));
    }
    for listing in ["jobs", "jobs --all"] {
        assert!(farm.ok(listing).contains("  waits for batch june\n"));
    }
    assert!(farm.ok("jobs --all -o csv").ends_with(",no-worker,\n"));
    for (args, code, message) in [
        (
            "start k",
            1,
            "cannot end the delay of train k now (waits for batch june)",
        ),
        (
            "result k --no-wait",
            5,
            "train k has not finished: waits for batch june",
        ),
    ] {
        let run = farm.run(&format!("{args} --json"));
        assert_eq!(
            (run.code, &run.json()["error"]["message"]),
            (code, &json!(message))
        );
    }
}

#[test]
fn a_caller_is_still_told_of_the_batch_after_a_restart() {
    let mut farm = Farm::new();
    assert_eq!(submit(&farm, ""), 0);
    let mut call = farm.command("call train --after june").spawn().unwrap();
    let notes = BufReader::new(call.stderr.take().unwrap()).lines();
    let mut statuses = notes
        .map(Result::unwrap)
        .filter(|note| !note.starts_with("hub is "));
    let before = statuses.next();
    farm.restart();
    let after = statuses.next();
    call.kill().unwrap();
    call.wait().unwrap();
    assert_eq!(
        [before.unwrap(), after.unwrap()],
        ["delayed, waits for batch june"; 2]
    );
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn an_export_fails_if_its_batch_has_lost_outcomes_that_it_selects() {
    let farm = Farm::with_config("hub.max-results = 1\n[hub.jobs.train]");
    assert_eq!(submit(&farm, ""), 0);
    let _worker = farm.worker("--at-most 1", "[ $NACP_JOB_KEY != c ]");
    let batch = || farm.run("queues --json").json()["batches"][0].clone();
    eventually(|| batch()["lost"] == 2);
    assert_eq!(batch()["lost_unsuccessful"], 0);
    assert!(
        farm.ok("queues")
            .ends_with("  3/3       1 failed, 2 lost\n")
    );
    for (selection, lines) in [("", 1), ("--stage succeeded", 0)] {
        let run = farm.run(&format!("results --batch june {selection} --json"));
        let printed = run.json_lines();
        let error = &printed[lines]["error"];
        assert_eq!((run.code, &error["reason"]), (1, &json!("outcome-lost")));
        assert_eq!(
            error["message"],
            "the output is incomplete: 2 jobs of the batch expired, or got evicted or deleted"
        );
    }
    assert_eq!(farm.ok("results --batch june --failed").lines().count(), 1);
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn an_evicted_key_runs_again_only_once_it_is_deleted() {
    let farm = Farm::with_config("hub.max-results = 1\n[hub.jobs.train]");
    let _worker = farm.worker("--at-most 1", "echo $NACP_JOB_KEY >>runs");
    let waited = finish(wait_for(&farm, "a\nb\n"));
    let error = &waited.json()["error"];
    assert_eq!((waited.code, &error["reason"]), (1, &json!("outcome-lost")));
    assert_eq!(
        error["message"],
        "1 job succeeded, but the hub has evicted the results"
    );
    farm.ok("call train {} --job-key c");
    for argument in ["\"a\"", "{}"] {
        let repeat = farm.run(&format!("call train {argument} --job-key a"));
        assert_fails(
            &repeat,
            1,
            "an earlier job, perhaps with another argument, whose result has been evicted",
        );
        assert_fails(
            &repeat,
            1,
            "use a new key, or free an evicted one with `nacp-cli delete KEY`",
        );
    }
    assert_eq!(finish(wait_for(&farm, "a\nb\n")).json()["conflicts"], 2);
    assert_eq!(farm.ok("delete a"), "deleted 1 job\n");
    assert_eq!(farm.run("delete a").code, 1);
    assert_eq!(farm.ok("delete --batch june -y"), "deleted 1 job\n");
    assert_eq!(finish(wait_for(&farm, "a\nb\n")).json()["created"], 2);
    assert_eq!(farm.read("runs"), "a\nb\nc\na\nb");
}

/// The job `bad` fails, and `slow` waits for the gate `go`.
const BY_KEY: &str = "case $NACP_JOB_KEY in bad) exit 1;; slow) gate go;; esac";

/// Starts `submit --wait` for the batch `june`, with a key on each line.
fn wait_for(farm: &Farm, keys: &str) -> Child {
    fs::write(farm.path("in"), keys).unwrap();
    let args = "submit train in --lines --job-key {line} --batch june --wait --json";
    farm.command(args).spawn().unwrap()
}

fn newest_batch(farm: &Farm) -> serde_json::Value {
    farm.run("queues --json").json()["batches"][0].clone()
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn waiting_fails_if_another_job_has_taken_the_place_of_its_failure() {
    for (max_results, is_deleted) in [(1, false), (100, true)] {
        let farm = Farm::with_config(&format!(
            "hub.max-results = {max_results}\n[hub.jobs.train]"
        ));
        let _worker = farm.worker("--at-most 2", BY_KEY);
        let waiting = wait_for(&farm, "slow\nbad\n");
        eventually(|| newest_batch(&farm)["failed"] == 1);
        if is_deleted {
            assert_eq!(farm.ok("delete --batch june -y"), "deleted 1 job\n");
        }
        farm.ok("call train {} --job-key other --batch june");
        eventually(|| newest_batch(&farm)["failed"] == 0);
        farm.open_gate("go");
        let run = finish(waiting);
        let message = json!("the hub no longer has 1 job: expired, deleted or lost in a restore");
        assert_eq!((run.code, &run.json()["error"]["message"]), (1, &message));
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn waiting_succeeds_if_only_the_success_of_another_command_is_evicted() {
    let farm = Farm::with_config("hub.max-results = 1\n[hub.jobs.train]");
    let _worker = farm.worker("", BY_KEY);
    farm.ok("call train {} --job-key other --batch june");
    let waiting = wait_for(&farm, "slow\n");
    eventually(|| newest_batch(&farm)["running"] == 1);
    farm.open_gate("go");
    let run = finish(waiting);
    assert_eq!(run.code, 0, "{run:?}");
    assert_eq!(newest_batch(&farm)["lost"], 1);
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn an_empty_batch_exists_only_on_request_and_has_succeeded() {
    let mut farm = Farm::new();
    fs::write(farm.path("in"), "").unwrap();
    farm.ok("submit train in --batch june");
    assert_eq!(newest_batch(&farm), json!(null));
    let run = farm.run("submit train in --batch june --allow-empty --wait");
    assert_eq!((run.code, &*run.stderr), (0, ""));
    farm.restart();
    assert_eq!(farm.ok("results --batch june"), "");
    assert!(farm.ok("queues --batch june").contains("  0/0"));
    let _worker = farm.worker("", "echo 7");
    for option in ["--after", "--after-any"] {
        assert_eq!(farm.ok(&format!("call train {option} june")), "7\n");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn an_empty_batch_fails_and_recovers_with_the_batch_that_it_waits_for() {
    let farm = Farm::new();
    let _worker = farm.worker("", "[ -e fixed ] && gate go");
    assert_eq!(submit(&farm, "--allow-empty"), 0);
    fs::write(farm.path("in"), "").unwrap();
    let empty = "submit train in --batch july --after june --allow-empty --wait";
    let failed = farm.run(empty);
    assert_eq!(failed.code, 1);
    assert!(
        failed
            .stderr
            .ends_with("if batch june has failed, retry it first\n")
    );
    assert_eq!(
        farm.run("call train {} --job-key merge --after july").code,
        1
    );

    farm.open_gate("fixed");
    assert_eq!(farm.run("retry --failed --yes").stdout, "queued 5 jobs\n");
    farm.open_gate("go");
    farm.ok(empty);
    farm.ok("result merge");
    assert_eq!(farm.ok("results --batch july"), "");
}
