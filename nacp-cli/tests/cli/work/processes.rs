//! Which processes belong to a run. Only on Linux can a worker find those outside a group that it knows.

#[cfg(target_os = "linux")]
use super::state;
use super::{stat, wrapped};
use crate::support::farm::{Farm, eventually};
use crate::support::signal;

/// Starts steps that ignore SIGTERM: one in its own group, and one in its own session.
#[cfg(target_os = "linux")]
const STEPS: &str = r#"
    step='trap "" TERM; echo $$ >$0; exec sleep 600'
    echo $PPID >supervisor
    timeout 600 sh -c "$step" group &
    setsid sh -c "$step" session &
    wait"#;

#[cfg(target_os = "linux")]
fn steps_reach(farm: &Farm, expected: Option<char>) {
    for pid in [farm.read("group"), farm.read("session")] {
        eventually(|| state(&pid) == expected);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn pause_resume_and_abort_reach_steps_in_other_groups_and_sessions() {
    let farm = Farm::new();
    let _worker = farm.worker("--kill-after 50ms", STEPS);
    farm.submit("k");
    steps_reach(&farm, Some('S'));
    for (command, expected) in [("pause", Some('T')), ("resume", Some('S')), ("abort", None)] {
        farm.ok(&format!("{command} k"));
        steps_reach(&farm, expected);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn steps_in_other_groups_and_sessions_end_with_a_killed_worker_or_supervisor() {
    for kills_worker in [true, false] {
        let farm = Farm::new();
        let mut worker = farm.worker("", STEPS);
        farm.submit("k");
        steps_reach(&farm, Some('S'));
        if kills_worker {
            worker.kill();
        } else {
            signal(farm.read("supervisor").parse().unwrap(), "KILL");
        }
        steps_reach(&farm, None);
    }
}

/// Each command races with the supervisor's report of its start. Simultaneous starts let some of them win.
#[cfg(target_os = "linux")]
#[test]
fn a_command_whose_supervisor_is_killed_at_its_start_is_stopped_and_fails() {
    let farm = Farm::new();
    let keys = 0..32;
    keys.clone().for_each(|key| farm.submit(&key.to_string()));
    let script = "echo $$ >$NACP_JOB_KEY; kill -KILL $PPID; exec sleep 60";
    let worker = farm.worker("--json --at-most 32", script);
    let events = std::iter::repeat_with(|| worker.json());
    let ends = events.filter(|event| event["event"] == "finished");
    for end in ends.take(keys.len()) {
        assert_eq!(end["outcome"], "failed", "{end}");
        let pid = farm.read(end["key"].as_str().unwrap());
        eventually(|| state(&pid).is_none());
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_daemon_outlives_its_job_but_a_background_step_does_not() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        "timeout 600 sleep 600 & echo $! >step; setsid sh -c 'echo $$ >daemon; exec sleep 60' & gate daemon",
    );
    farm.ok("call train");
    let daemon = farm.read("daemon");
    assert_eq!(state(&farm.read("step")), None);
    eventually(|| state(&daemon) == Some('S'));
    signal(daemon.parse().unwrap(), "KILL");
}

/// A child from before an `exec` is as unknown to the worker as the orphans that process 1 inherits, and needs no namespace.
#[test]
fn a_worker_reaps_children_that_it_did_not_start() {
    let farm = Farm::new();
    let entrypoint = r#"sleep 60 & echo $! >child; exec "$@""#;
    let worker = wrapped(&farm, &["sh", "-c", entrypoint, "sh"], "echo 1");
    worker.line();
    let child = farm.read("child");
    signal(child.parse().unwrap(), "KILL");
    eventually(|| stat(&child, 0).is_none());
    assert_eq!(farm.ok("call train"), "1\n");
}
