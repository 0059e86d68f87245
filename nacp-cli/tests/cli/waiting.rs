//! Why a job waits, and the commands that end or pause the wait.

use std::io::{BufRead, BufReader};

use serde_json::json;

use crate::support::farm::{Farm, eventually};

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn start_ends_a_delay_and_a_backoff() {
    let farm = Farm::with_config("[hub.jobs.train]\nretries = 1\nretry-delay = '1h'");
    let _worker = farm.worker("", "[ $NACP_ATTEMPT = 2 ] && echo 7");
    farm.ok("call train --job-key k --detach --delay 1h --batch b");
    let would = farm.ok("start --batch b --dry-run");
    assert_eq!(would, "would end the delay of 1 job\n");
    assert_eq!(farm.ok("start k"), "ended the delay of train k\n");
    eventually(|| farm.job()["retry_at_ms"].is_u64());
    assert!(farm.ok("jobs").contains("  delayed  retries in "));
    assert_eq!(
        farm.run("start --batch b --yes --json").json()["applied"],
        1
    );
    assert_eq!(farm.ok("result k"), "7\n");
    assert_eq!(
        farm.run("start k --json").json()["error"]["message"],
        "train k is in the stage succeeded; `start` is for the stage delayed"
    );
}

#[test]
fn retry_and_resume_warn_of_a_job_that_stays_delayed() {
    let farm = Farm::new();
    farm.ok("call train --job-key k --detach --delay 100d");
    let said = "train k stays delayed: starts in 3months 8days; `nacp-cli start` ends the delay";
    assert_eq!(farm.run("retry k --json").json()["error"]["hint"], said);
    for (before, command) in [("pause k", "resume k -q"), ("abort k", "retry k -q")] {
        farm.ok(before);
        let run = farm.run(command);
        assert_eq!((run.code, run.stderr), (0, format!("warning: {said}\n")));
    }
    assert_eq!(farm.run("resume k --json").json()["still_delayed"], said);
    farm.ok("start k");
    assert_eq!(farm.run("resume k").stderr, "");
}

#[test]
fn a_schedule_can_be_paused_across_a_crash_and_run_once() {
    let mut farm = Farm::with_schedule();
    let paused = farm.ok("pause --schedule nightly");
    assert_eq!(paused, "paused the schedule nightly\n");
    farm.restart();
    let schedule = || farm.run("queues --json").json()["schedules"][0].clone();
    assert_eq!(schedule()["is_paused"], true);
    assert!(farm.ok("queues").contains("nightly   train  paused  "));

    let started = farm.run("start --schedule nightly --json").json();
    let key = started["job"]["key"].as_str().unwrap();
    assert!(
        key.starts_with("nightly@") && key.ends_with("+extra"),
        "{key}"
    );
    for (args, code) in [
        ("start --schedule nightly", 1),
        ("start --schedule weekly", 1),
        ("pause --schedule weekly", 1),
        ("start k --schedule nightly", 2),
        ("start --schedule nightly --dry-run", 2),
        ("pause --schedule nightly --queue train", 2),
    ] {
        assert_eq!(farm.run(args).code, code, "{args}");
    }
    let resumed = farm.run("resume --schedule nightly --json").json();
    assert_eq!(
        json!([resumed["schedule"], resumed["is_paused"]]),
        json!(["nightly", false])
    );
    assert!(schedule()["next_at_ms"].is_u64());
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_rate_is_shown_and_holds_across_a_crash() {
    let mut farm = Farm::with_config("[hub.jobs.train]\nrate = '1/h'\nrate-per-key = '2/1day'");
    let _worker = farm.worker("", "echo 7");
    assert_eq!(farm.ok("call train"), "7\n");
    farm.restart();
    farm.submit("k");
    eventually(|| farm.job()["wait_reason"] == "rate");
    assert!(farm.ok("jobs").ends_with("  at the rate limit\n"));
    assert!(farm.ok("queues").ends_with("  1/h, 2/d per key\n"));
    let queue = &farm.run("queues --json").json()["queues"][0];
    assert_eq!([&queue["rate"], &queue["rate_per_key"]], ["1/h", "2/d"]);
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_killed_worker_is_shown_as_unreachable_during_its_lease() {
    let farm = Farm::new();
    let mut worker = farm.worker("", "echo >begun; gate never");
    farm.submit("k");
    farm.read("begun");
    worker.kill();
    eventually(|| farm.job()["wait_reason"] == "unreachable-worker");
    for listing in ["jobs", "jobs --all"] {
        assert!(farm.ok(listing).ends_with("  its worker is unreachable\n"));
    }
    assert!(farm.ok("queues").contains("  1 (1 unreachable)  "));
    let queue = &farm.run("queues --json").json()["queues"][0];
    assert_eq!(queue["workers"][0]["is_unreachable"], true);
}

#[test]
fn a_caller_is_told_why_its_job_stays_queued() {
    let farm = Farm::new();
    farm.ok("pause --queue train");
    let mut call = farm.command("call train").spawn().unwrap();
    let notes = BufReader::new(call.stderr.take().unwrap()).lines().take(2);
    let notes: Vec<_> = notes.map(Result::unwrap).collect();
    call.kill().unwrap();
    call.wait().unwrap();
    assert_eq!(notes, ["queued, position 1", "queued, the queue is paused"]);
}
