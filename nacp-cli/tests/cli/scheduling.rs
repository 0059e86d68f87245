//! `call` with scheduling options, and how `jobs` shows them.

use std::io::{BufRead, BufReader};

use serde_json::{Value, json};

use crate::support::farm::{Daemon, Farm};
use crate::support::{command, finish};

const OPTIONS: [&str; 5] = [
    "--priority -5",
    "--delay 1h",
    "--start-at 2100-01-01T00:00:00Z",
    "--concurrency-key c",
    "--batch b",
];

#[test]
fn a_record_shows_the_options_that_created_its_job() {
    let farm = Farm::new();
    farm.ok("call train --job-key k --detach --priority -5 --start-at 2100-01-01T02:00:00.25+02:00 --concurrency-key c --batch a");
    let again = farm.run("call train --job-key k --detach --priority 9 --batch b");
    assert!(again.stderr.contains("has kept its own scheduling options"));
    for listing in ["jobs", "jobs --all"] {
        let job = &farm.run(&format!("{listing} --json")).json()["jobs"][0];
        let fields = [
            "priority",
            "start_at_ms",
            "concurrency_key",
            "batches",
            "retry_at_ms",
        ];
        assert_eq!(
            Value::from_iter(fields.map(|field| job[field].clone())),
            json!([-5, 4_102_444_800_250_u64, "c", ["a", "b"], null])
        );
        let table = farm.ok(listing);
        assert!(
            table.contains("  delayed  starts in ")
                && table.ends_with("; priority -5; concurrency key c; batch a, b\n"),
            "{table}"
        );
    }
}

#[test]
fn a_caller_that_joins_a_delayed_job_is_told_so() {
    let farm = Farm::new();
    farm.ok("call train --job-key k --detach --delay 100d");
    let mut joined = farm.command("call train --job-key k").spawn().unwrap();
    let note = BufReader::new(joined.stderr.take().unwrap()).lines().next();
    joined.kill().unwrap();
    joined.wait().unwrap();
    assert_eq!(note.unwrap().unwrap(), "delayed, starts in 3months 8days");
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn the_timeout_of_a_call_counts_from_the_end_of_its_delay() {
    let farm = Farm::new();
    let _worker = farm.worker("", "echo 7");
    let run = farm.run("call train --delay 6s --timeout 5s");
    assert_eq!((run.code, &*run.stdout), (0, "7\n"), "{run:?}");
    assert!(run.stderr.starts_with("delayed, starts in "), "{run:?}");
    let job = farm.job();
    let [submitted, started] = [
        &job["submitted_at_ms"],
        &job["attempts"][0]["started_at_ms"],
    ];
    assert!(started.as_u64().unwrap() >= submitted.as_u64().unwrap() + 6000);
}

#[test]
fn options_fail_the_call_at_a_plain_worker_and_on_an_ability() {
    let server = Daemon::start(command().args(["serve", "127.0.0.1:0"]));
    let target = server.line();
    let run = |args: &str| {
        let mut command = command();
        command.env("NACP_TARGET", &target).args(args.split(' '));
        finish(command.spawn().unwrap())
    };
    let forms = ["", " --detach", " --job-key k", " {} --job-key k", " --job"];
    for (option, form) in OPTIONS.into_iter().zip(forms) {
        let job = run(&format!("call countdown{form} {option} --json"));
        let printed = job.json();
        assert_eq!(
            (job.code, &printed["error"]["payload"]["kind"]),
            (1, &json!("unsupported")),
            "{job:?}"
        );
        assert_eq!(
            printed["error"]["hint"],
            "name a hub with -t, or upgrade it; nothing was done"
        );
        let ability = run(&format!("call echo{form} {option}"));
        assert_eq!((ability.code, &*ability.stdout), (2, ""));
        assert!(ability.stderr.contains("echo is an ability"), "{ability:?}");
    }
    assert_eq!(run("jobs --json").json()["jobs"], json!([]));
}
