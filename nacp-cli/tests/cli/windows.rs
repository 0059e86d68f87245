//! Workers and hubs on Windows. Their other tests need a POSIX shell and signals.

use std::fs;

use crate::input::assert_fails;
use crate::support::command;
use crate::support::farm::{Daemon, Farm, eventually};

fn worker(farm: &Farm, options: &str, lines: &[&str]) -> Daemon {
    let script = format!("@echo off\r\n{}\r\n", lines.join("\r\n"));
    fs::write(farm.path("job.cmd"), script).unwrap();
    let mut command = farm.command(&format!("work train {options} -- cmd /c job.cmd"));
    Daemon::start(command.env("LOCALAPPDATA", farm.path("state")))
}

#[test]
fn a_batch_file_reads_its_argument_and_reports_progress_a_log_and_a_result() {
    let farm = Farm::new();
    let script = [
        "set /p argument=",
        r#"echo {"progress":1}>>"%NACP_FIFO%""#,
        "echo begun>&2",
        "echo %argument%",
    ];
    let _worker = worker(&farm, "", &script);
    assert_eq!(farm.ok("call train 42 --job-key k"), "1\n42\n");
    assert_eq!(farm.ok("logs k"), "begun\n");
}

#[test]
fn a_failed_job_is_retried_from_its_checkpoint_after_a_crash_of_the_hub() {
    let mut farm = Farm::new();
    // The worker is far behind when the command exits.
    fs::write(farm.path("blanks"), (" ".repeat(1023) + "\n").repeat(4096)).unwrap();
    let script = [
        r#"type "%NACP_CHECKPOINT%""#,
        "if %NACP_ATTEMPT%==2 exit 0",
        r#"type blanks>>"%NACP_FIFO%""#,
        r#"echo {"checkpoint":7}>>"%NACP_FIFO%""#,
        "exit 3",
    ];
    let _worker = worker(&farm, "", &script);
    farm.submit("k");
    assert_fails(&farm.run("result k"), 1, "exit code: 3");
    farm.restart();
    farm.ok("retry k");
    assert_eq!(farm.ok("result k"), "7\n");
}

#[test]
fn a_pause_is_reported_as_unsupported_and_an_abort_frees_the_slot() {
    let farm = Farm::new();
    let script = [
        "echo yes>begun",
        ":wait",
        "if not exist %NACP_JOB_KEY% if exist begun goto wait",
        "echo 5",
    ];
    let _worker = worker(&farm, "", &script);
    farm.submit("endless");
    farm.read("begun");
    assert_fails(&farm.run("pause endless"), 1, "not-yet");
    eventually(|| farm.ok("logs endless").contains("cannot pause the command"));
    farm.ok("abort endless");
    farm.open_gate("next");
    assert_eq!(farm.ok("call train 1 --job-key next"), "5\n");
}

#[test]
fn descendants_end_with_an_abort_and_with_a_killed_worker() {
    for kills_worker in [false, true] {
        let farm = Farm::new();
        let serve = format!(
            r#""{}" serve 127.0.0.1:0 >target"#,
            std::path::absolute(command().get_program())
                .unwrap()
                .display()
        );
        let mut worker = worker(&farm, "", &[&serve]);
        farm.submit("k");
        let list = format!("ls -t {}", farm.read("target"));
        farm.ok(&list);
        if kills_worker {
            worker.kill();
        } else {
            farm.ok("abort k");
        }
        eventually(|| farm.run(&list).code == 3);
    }
}

#[test]
fn workers_with_one_prefix_get_different_names() {
    let farm = Farm::new();
    let workers = [(); 2].map(|()| worker(&farm, "--as worker/*", &[]));
    let [first, second] = workers.each_ref().map(Daemon::line);
    assert!(first.starts_with("worker/"), "{first}");
    assert_ne!(first, second);
}

#[test]
fn a_unix_socket_is_refused_with_the_reason() {
    let farm = Farm::new();
    for args in [
        "serve unix:s",
        "hub --store h --job j --listen unix:s --check",
    ] {
        assert_fails(&farm.run(args), 8, "a Unix system");
    }
    assert_fails(&farm.run("call unix:s echo"), 3, "a Unix system");
}

#[test]
fn a_hub_replaces_its_backup_and_another_starts_from_it() {
    let mut farm = Farm::with_config("hub.backup = 'backup'\n[hub.jobs.train]");
    let written = |farm: &Farm| fs::metadata(farm.path("backup")).ok()?.modified().ok();
    eventually(|| written(&farm).is_some());
    let first = written(&farm);
    farm.submit("k");
    farm.restart();
    eventually(|| written(&farm) > first);
    farm.server.kill();
    let restored = farm.spawn("hub --store backup --job train --listen 127.0.0.1:0");
    let listed = farm.run(&format!("jobs -t {} --json", restored.line()));
    assert_eq!(listed.json()["jobs"][0]["key"], "k");
}
