//! Drains, and shutdowns of the whole machine.

use super::{RESUMES, stat, state, wrapped};
use crate::support::farm::{Farm, eventually};
use crate::support::signal;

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
        let worker = wrapped(&farm, &["env", "--default-signal=HUP"], &script);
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
fn a_command_that_is_signalled_alone_fails_its_job() {
    let farm = Farm::new();
    let _worker = farm.worker("", "kill -TERM $$");
    assert_eq!(farm.run("call train").code, 1);
    assert_eq!(farm.job()["attempts"][0]["end"], "failed");
}

#[test]
fn a_hangup_drains_and_is_never_the_second_signal() {
    let farm = Farm::new();
    let script = format!(
        r#"save() {{ echo >got; until [ -e go ]; do sleep 0.02; done; echo '{{"checkpoint":8}}' >$NACP_FIFO; exit; }}
        trap save TERM; {RESUMES}"#
    );
    let mut worker = wrapped(&farm, &["env", "--default-signal=HUP"], &script);
    farm.submit("k");
    farm.read("pid");
    worker.signal("HUP");
    farm.read("got");
    worker.signal("HUP");
    worker.signal("TERM");
    farm.open_gate("go");
    assert_eq!(worker.exit_code(), 0);
    let _next = farm.worker("", RESUMES);
    assert_eq!(farm.ok("result k"), "8\n");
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
