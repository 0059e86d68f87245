//! Drains, and shutdowns of the whole machine.

use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};

use super::{RESUMES, stat, state, wrapped};
use crate::support::farm::{Daemon, Farm, eventually};
use crate::support::{finish, signal};

/// Undoes a `nohup` around the tests, which only GNU's `env` can.
const WITH_HANGUPS: &[&str] = if cfg!(all(target_os = "linux", target_env = "gnu")) {
    &["env", "--default-signal=HUP"]
} else {
    &["env"]
};

#[test]
fn a_command_that_a_shutdown_reaches_first_is_handed_back_whatever_its_exit_code() {
    for (action, name) in [
        ("exit 0", "TERM"),
        ("exit 1", "TERM"),
        ("exit 0", "HUP"),
        ("-", "TERM"),
    ] {
        let farm = Farm::new();
        let script = format!("trap '{action}' {name}; echo $$ >program; {RESUMES}");
        let worker = wrapped(&farm, WITH_HANGUPS, &script);
        farm.submit("k");
        farm.read("pid");
        let (program, supervisor) = (farm.read("program"), farm.read("supervisor"));
        // The stop keeps a slow test within the time that a supervisor allows between the two signals.
        signal(supervisor.parse().unwrap(), "STOP");
        signal(program.parse().unwrap(), name);
        eventually(|| state(&program).is_none());
        signal(supervisor.parse().unwrap(), name);
        signal(supervisor.parse().unwrap(), "CONT");
        let lines = [worker.line(), worker.line(), worker.line()];
        assert_eq!(lines[2], "train k: attempt 1 stopped", "{action} on {name}");
        eventually(|| farm.job()["attempts"][0]["end"] == "handed-over");
    }
}

#[test]
fn a_command_whose_supervisor_a_shutdown_reaches_first_is_stopped_and_handed_back() {
    let farm = Farm::new();
    let _worker = farm.worker("", &format!("trap 'exit 0' TERM; {RESUMES}"));
    farm.submit("k");
    let pid = farm.read("pid");
    signal(farm.read("supervisor").parse().unwrap(), "TERM");
    eventually(|| farm.job()["attempts"][0]["end"] == "handed-over");
    assert_eq!(state(&pid), None);
}

#[test]
fn a_command_that_is_signalled_alone_fails_its_job() {
    let farm = Farm::new();
    let _worker = farm.worker("", "kill -TERM $$");
    assert_eq!(farm.run("call train").code, 1);
    assert_eq!(farm.job()["attempts"][0]["end"], "failed");
}

/// Lets the stopping command of job `k` save the checkpoint 8, from which the next worker must resume.
fn assert_hands_over_its_checkpoint(farm: &Farm, mut worker: Daemon) {
    farm.open_gate("go");
    assert_eq!(worker.exit_code(), 0);
    let _next = farm.worker("", RESUMES);
    assert_eq!(farm.ok("result k"), "8\n");
}

#[test]
fn a_hangup_drains_and_is_never_the_second_signal() {
    let farm = Farm::new();
    let script = format!(
        r#"save() {{ echo >got; until [ -e go ]; do sleep 0.02; done; echo '{{"checkpoint":8}}' >$NACP_FIFO; exit; }}
        trap save TERM; {RESUMES}"#
    );
    let worker = wrapped(&farm, WITH_HANGUPS, &script);
    farm.submit("k");
    farm.read("pid");
    worker.signal("HUP");
    farm.read("got");
    worker.signal("HUP");
    worker.signal("TERM");
    assert_hands_over_its_checkpoint(&farm, worker);
}

#[test]
fn under_nohup_a_hangup_affects_no_process() {
    let farm = Farm::new();
    let script = "echo $PPID >supervisor; kill -HUP $$ $PPID; until [ -e go ]; do sleep 0.02; done; echo $NACP_ATTEMPT";
    let _worker = wrapped(&farm, &["nohup"], script);
    farm.submit("k");
    signal(
        stat(&farm.read("supervisor"), 1).unwrap().parse().unwrap(),
        "HUP",
    );
    farm.open_gate("go");
    assert_eq!(farm.ok("result k"), "1\n");
    assert_eq!(farm.ok("call train"), "1\n");
}

/// Reports its start, waits for the test, and returns the number of its attempt.
const HELD: &str = "echo $$ >$NACP_JOB_KEY; gate go; echo $NACP_ATTEMPT";

/// Starts a worker, and returns it with the lines of its standard error.
fn with_notes(mut command: Command, script: &str) -> (Child, impl Iterator<Item = String> + use<>) {
    let script = format!("gate() {{ until [ -e $1 ]; do sleep 0.02; done; }}; {script}");
    let mut worker = command.args(["--", "sh", "-c", &script]).spawn().unwrap();
    let notes = BufReader::new(worker.stderr.take().unwrap()).lines();
    (worker, notes.map(Result::unwrap))
}

#[test]
fn finish_within_lets_a_command_finish_and_takes_no_new_job() {
    let farm = Farm::new();
    let (worker, mut notes) = with_notes(
        farm.command("work train --at-most 2 --finish-within 1h"),
        HELD,
    );
    farm.submit("a");
    farm.read("a");
    signal(worker.id(), "TERM");
    assert_eq!(
        notes.next().unwrap(),
        "draining; running commands have 1h to finish, and a second signal stops them"
    );
    farm.submit("b");
    farm.open_gate("go");
    assert_eq!(finish(worker).code, 0);
    assert_eq!(farm.ok("result a"), "1\n");
    assert!(!farm.path("b").exists());
}

#[test]
fn finish_within_stores_the_result_without_a_hub() {
    let farm = Farm::new();
    let listen = format!(
        "work train --listen unix:{} --store own.redb",
        farm.path("own").display()
    );
    let target = format!("-t worker@unix:{}", farm.path("own").display());
    let (worker, mut notes) =
        with_notes(farm.command(&format!("{listen} --finish-within 1h")), HELD);
    eventually(|| UnixStream::connect(farm.path("own")).is_ok());
    farm.ok(&format!("call train {{}} {target} --job-key k --detach"));
    farm.read("k");
    signal(worker.id(), "TERM");
    notes.next();
    farm.open_gate("go");
    assert_eq!(finish(worker).code, 0);
    let next = farm.spawn(&format!("{listen} -- false"));
    next.line();
    assert_eq!(farm.ok(&format!("result k {target}")), "1\n");
}

#[test]
fn the_limit_or_a_second_signal_ends_the_wait_with_a_handover() {
    for (limit, signals) in [("10ms", 1), ("1h", 2)] {
        let farm = Farm::new();
        let (worker, mut notes) = with_notes(
            farm.command(&format!("work train --finish-within {limit}")),
            HELD,
        );
        farm.submit("k");
        farm.read("k");
        for _ in 0..signals {
            signal(worker.id(), "TERM");
            notes.next();
        }
        assert_eq!(finish(worker).code, 0);
        assert_eq!(farm.job()["attempts"][0]["end"], "handed-over");
    }
}

#[test]
fn a_second_signal_after_the_limit_leaves_a_command_its_time_to_stop() {
    let farm = Farm::new();
    // Longer than a command may ignore an interrupt.
    let script = format!(
        r#"save() {{ echo >got; gate go; sleep 1.5; echo '{{"checkpoint":8}}' >$NACP_FIFO; exit; }}
        trap save TERM; {RESUMES}"#
    );
    let worker = farm.worker("--finish-within 1ms --kill-after 1h", &script);
    farm.submit("k");
    farm.read("pid");
    worker.signal("TERM");
    farm.read("got");
    worker.signal("TERM");
    assert_hands_over_its_checkpoint(&farm, worker);
}

#[test]
fn with_finish_within_a_third_signal_kills() {
    let farm = Farm::new();
    let command = farm.command("work train --finish-within 1h --kill-after 1h");
    let (worker, mut notes) = with_notes(command, &format!("trap '' TERM; {HELD}"));
    farm.submit("k");
    let pid = farm.read("k");
    for _ in 0..3 {
        signal(worker.id(), "TERM");
        notes.next();
    }
    assert_eq!(finish(worker).code, 130);
    eventually(|| state(&pid).is_none());
}

#[test]
fn a_worker_that_discards_a_result_says_so_and_fails() {
    let mut farm = Farm::new();
    let mut worker = farm.worker("--json --kill-after 1ms", HELD);
    farm.submit("k");
    farm.read("k");
    farm.server.kill();
    farm.open_gate("go");
    while worker.json()["outcome"] != "succeeded" {}
    worker.signal("TERM");
    assert_eq!(
        worker.json()["error"]["message"],
        "discarded 1 result that the hub has not confirmed; its job may run again"
    );
    assert_eq!(worker.exit_code(), 6);
}
