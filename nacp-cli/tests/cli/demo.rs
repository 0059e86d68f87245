//! The `demo` command.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Child;

use serde_json::json;

use crate::every::{check_fields, folder};
use crate::support::system::BELOW_A_FILE;
use crate::support::terminal::Terminal;
use crate::support::{Run, command, finish, signal};

/// A demo that has started its job.
struct Demo {
    child: Child,
    temp: String,
    worker_pid: u32,
}

impl Demo {
    fn start() -> Self {
        let temp = folder();
        let mut child = command()
            .arg("demo")
            .envs(temporary(&temp))
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        let lines: Vec<_> = lines.take(4).map(Result::unwrap).collect();
        let (_, worker) = lines[1].split_once("process ").unwrap();
        let (pid, _) = worker.split_once(" listens on ").unwrap();
        assert_eq!(fs::read_dir(&temp).unwrap().count(), 1);
        Self {
            child,
            temp,
            worker_pid: pid.parse().unwrap(),
        }
    }

    /// The worker shares standard error, so this also waits for the worker's exit.
    fn finish_clean(self) -> Run {
        let run = finish(self.child);
        assert_eq!(fs::read_dir(&self.temp).unwrap().count(), 0, "{run:?}");
        run
    }
}

/// Returns the variables that select the temporary folder, on Unix and on Windows.
fn temporary(folder: &str) -> [(&str, &str); 2] {
    [("TMPDIR", folder), ("TMP", folder)]
}

#[test]
fn the_job_survives_a_disconnect_and_a_kill_whatever_the_environment() {
    let temp = folder();
    let mut demo = command();
    demo.args(["demo", "--json"]).envs(temporary(&temp));
    demo.env("NACP_CONTEXT", "missing")
        .env("NACP_OUTPUT", "csv");
    let run = finish(demo.spawn().unwrap());
    assert_eq!((run.code, &*run.stderr), (0, ""), "{run:?}");
    let found = run.json();
    assert_eq!(found["schema"], "nacp-cli/demo/1");
    assert_eq!(found["primes"], 78_498);
    assert_eq!(
        found["link_states"],
        json!(["online", "offline", "online", "offline", "online"])
    );
    assert_eq!(found["caller_backlog"], 3);
    assert_eq!(found["replayed_steps"].as_array().unwrap().len(), 12);
    assert_ne!(
        found["worker_pids"][0].as_u64().unwrap(),
        found["worker_pids"][1].as_u64().unwrap()
    );
    check_fields(include_str!("../../docs/json.md"), "demo", &found);
    assert_eq!(fs::read_dir(temp).unwrap().count(), 0);
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_terminal_shows_a_progress_bar_and_the_whole_run_fits_one_screen() {
    let mut terminal = Terminal::start_sized((24, 80), &["demo"], &[]);
    terminal.wait_for("/50  offline, backlog: caller 3");
    let (code, screen) = terminal.finish();
    assert_eq!(code, 0, "{screen}");
    assert!(screen.starts_with("1. Start a worker"), "{screen}");
    assert_eq!(
        screen.matches("link     online → offline").count(),
        2,
        "{screen}"
    );
    assert!(!screen.contains("/50"), "{screen}");
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_signal_leaves_no_process_and_no_file() {
    // SIGUSR1 is not caught: the worker must notice the death of its parent.
    for name in ["INT", "TERM", "USR1"] {
        let demo = Demo::start();
        signal(demo.child.id(), name);
        let run = demo.finish_clean();
        assert_eq!(run.code == 130, name != "USR1", "{run:?}");
    }
}

#[test]
fn a_closed_pipe_ends_the_demo_cleanly() {
    let mut demo = Demo::start();
    drop(demo.child.stdout.take());
    let run = demo.finish_clean();
    assert_eq!((run.code, &*run.stderr), (0, ""));
}

#[test]
fn an_unplanned_crash_fails_the_demo() {
    let demo = Demo::start();
    signal(demo.worker_pid, "KILL");
    let run = demo.finish_clean();
    assert_eq!(
        (run.code, &*run.stderr),
        (1, "error: the worker exited unexpectedly\n")
    );
}

#[test]
fn an_unusable_temporary_folder_is_a_local_problem() {
    let run = finish(
        command()
            .arg("demo")
            .envs(temporary(BELOW_A_FILE))
            .spawn()
            .unwrap(),
    );
    assert_eq!(run.code, 8, "{run:?}");
    assert!(
        run.stderr.contains("cannot create ")
            && run.stderr.replace('\\', "/").contains("/below/nacp-demo-"),
        "{run:?}"
    );
}
