//! `work`: commands as workers.

mod hub;
mod output;
mod processes;
mod shutdown;
mod users;
mod values;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::input::assert_fails;
use crate::support::farm::{Daemon, Farm, eventually};
use crate::support::{Served, finish, run, signal, through};

/// Commits a checkpoint and blocks with a grandchild. A later attempt returns the checkpoint.
///
/// The grandchild reports its own id: until its first `exec` it has the script's traps, which would swallow a signal.
const RESUMES: &str = r#"
    [ $NACP_ATTEMPT = 1 ] || exec cat $NACP_CHECKPOINT
    echo '{"checkpoint":7}' >$NACP_FIFO
    until grep -q 7 $NACP_CHECKPOINT; do sleep 0.02; done
    echo $NACP_FIFO >fifo; echo $PPID >supervisor
    sh -c 'echo $$ >pid; exec sleep 600' & wait"#;

/// Returns the state letter of a live process.
fn state(pid: &str) -> Option<char> {
    let letter = stat(pid, 0)?.chars().next();
    letter.filter(|state| *state != 'Z')
}

/// Returns a field that follows the name of a process: 0 is its state, and 1 its parent.
fn stat(pid: &str, field: usize) -> Option<String> {
    if !cfg!(target_os = "linux") {
        let mut ps = Command::new("ps");
        let listed = ps.args(["-o", "state=", "-o", "ppid=", "-p", pid]).output();
        // A long sleep is shown as idle.
        let fields = String::from_utf8_lossy(&listed.unwrap().stdout).replace('I', "S");
        return fields.split_whitespace().nth(field).map(str::to_owned);
    }
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, fields) = stat.rsplit_once(") ")?;
    fields.split(' ').nth(field).map(str::to_owned)
}

/// Returns a worker for `script`, started through another program such as `env`.
fn wrapped(farm: &Farm, wrapper: &[&str], script: &str) -> Daemon {
    let mut inner = farm.command("work train -- sh -c");
    start_through(farm, wrapper, inner.arg(script))
}

/// Starts `inner` in the farm's directory, as the arguments of `wrapper`.
pub(crate) fn start_through(farm: &Farm, wrapper: &[&str], inner: &Command) -> Daemon {
    Daemon::start(through(wrapper, inner).current_dir(farm.path("")))
}

#[test]
fn an_argument_larger_than_a_pipe_passes_through_an_unmodified_program() {
    let farm = Farm::new();
    let _worker = farm.spawn("work train -- cat");
    let argument = json!({"text": "é".repeat(200_000)});
    fs::write(farm.path("in"), argument.to_string()).unwrap();
    assert_eq!(farm.run("call train @in --json").json()["result"], argument);
}

#[test]
fn a_value_stays_one_argument_and_cannot_become_an_option() {
    let farm = Farm::new();
    let _worker = farm.spawn("work train -- printf <%s> {a} --n={n}");
    let call = finish(
        farm.command("call train")
            .arg(r#"{"a":"x *; $HOME","n":-1}"#)
            .spawn()
            .unwrap(),
    );
    assert_eq!(call.stdout, "\"<x *; $HOME><--n=-1>\"\n");
    assert_fails(
        &farm.run(r#"call train {"a":"-v","n":1}"#),
        1,
        "`a` would start an argument with `-`, which the command could read as an option; for a file, write ./{a}",
    );
    assert_fails(&farm.run(r#"call train {"a":1}"#), 1, "no field `n`");
}

#[test]
fn a_program_in_the_current_folder_gets_a_hint_with_its_path() {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("job.sh");
    fs::write(&script, "").unwrap();
    crate::support::system::set_mode(script, 0o700);
    let mut work = crate::support::command();
    work.current_dir(&folder)
        .args(["work", "--target=unix:absent", "train", "--", "job.sh"]);
    assert_fails(&finish(work.spawn().unwrap()), 2, "as `./job.sh`");
}

#[test]
fn a_misconfigured_worker_exits_without_taking_a_job() {
    let farm = Farm::new();
    farm.submit("k");
    for (args, code, error) in [
        (
            "train -- ./missing",
            2,
            "cannot find an executable `./missing`",
        ),
        ("train -- {program}", 2, "must not contain a placeholder"),
        (
            "train -- cat --{flag}",
            2,
            "would let callers choose an option",
        ),
        ("trian -- cat", 1, "hub has no queue for `trian`"),
        (
            "train --listen 0.0.0.0:0 --store own -- cat",
            2,
            "without authentication",
        ),
        (
            "train -t unix:absent --idle-exit 1ms -- cat",
            3,
            "error: connect",
        ),
    ] {
        assert_fails(&farm.run(&format!("work {args}")), code, error);
    }
    assert_eq!(farm.job()["attempts"], json!([]));
}

#[test]
fn a_broken_machine_hands_jobs_back_but_an_oversized_argument_fails() {
    let farm = Farm::new();
    fs::create_dir(farm.path("tmp")).unwrap();
    let broken = Daemon::start(
        farm.command("work train --json -- cat")
            .env("TMPDIR", farm.path("tmp")),
    );
    assert_eq!(broken.json()["event"], "connected");
    fs::remove_dir(farm.path("tmp")).unwrap();
    farm.ok(r#"call train {"a":5} --job-key k --detach"#);
    assert_eq!(broken.json()["event"], "started");
    assert_eq!(broken.json()["outcome"], "declined");
    let _working = farm.spawn("work train -- echo {a}");
    assert_eq!(farm.ok("result k"), "5\n");
    fs::write(
        farm.path("in"),
        json!({"a": "x".repeat(3 << 20)}).to_string(),
    )
    .unwrap();
    assert_fails(&farm.run("call train @in"), 1, "Argument list too long");
}

#[test]
fn the_exit_code_decides_the_outcome_and_standard_error_is_the_log() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        r"echo 1; printf '\033[31mred\033[0m\t\377\nno disk' >&2; exit 3",
    );
    farm.submit("k");
    assert_fails(
        &farm.run("result k"),
        1,
        "error: failed: the command ended (exit status: 3): no disk",
    );
    assert_eq!(
        farm.ok("logs k"),
        "red\t\u{fffd}\nno disk\nnacp-cli: standard output:\n1\n"
    );
}

#[test]
fn the_log_keeps_its_end_and_counts_what_was_dropped() {
    let farm = Farm::new();
    let _worker = farm.worker("--stdout log", "seq 100000 119999");
    assert_eq!(farm.ok("call train {} --job-key k"), "null\n");
    let log = farm.run("logs k --json").json();
    let text = log["text"].as_str().unwrap();
    assert!(text.ends_with("119998\n119999\n"));
    assert_eq!(text.len(), 65_536);
    assert_eq!(log["skipped_bytes"], 140_000 - 65_536);
}

#[test]
fn endless_output_fails_the_job() {
    let farm = Farm::new();
    let _worker = farm.spawn("work train -- yes");
    assert_fails(&farm.run("call train"), 1, "standard output exceeds 16 MiB");
}

#[test]
fn invalid_fifo_lines_are_logged_and_do_not_affect_valid_ones() {
    let farm = Farm::new();
    let _worker = farm.worker("", r#"head -c 1048577 /dev/zero >$NACP_FIFO; printf '\r\n{"done":1}\n\n{"progress":2}' >$NACP_FIFO"#);
    assert_eq!(farm.ok("call train {} --job-key k"), "2\nnull\n");
    assert_eq!(
        farm.ok("logs k"),
        "nacp-cli: ignored line 1 of NACP_FIFO: it exceeds 1048576 bytes\n\
         nacp-cli: ignored line 2 of NACP_FIFO: unknown field `done`, expected `progress` or `checkpoint`\n"
    );
}

#[test]
fn the_command_does_not_inherit_credentials() {
    let farm = Farm::new();
    let mut command = farm.command("work train -- sh -c");
    command.arg("echo $NACP_AUTH,$NACP_KEYS,$TOKEN,$OTHER,$NACP_JOB_NAME,$NACP_JOB_KEY");
    let _worker = Daemon::start(command.envs([
        ("NACP_AUTH", "sesame"),
        ("TOKEN", "sesame"),
        ("NACP_KEYS", "keys"),
        ("OTHER", "kept"),
    ]));
    assert_eq!(
        farm.ok("call train {} --job-key k"),
        "\",,,kept,train,k\"\n"
    );
}

#[test]
fn pause_resume_and_abort_reach_the_whole_group() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "--kill-after 1h",
        &format!("trap 'echo TERM >got; exit 0' TERM; {RESUMES}"),
    );
    farm.submit("k");
    let pid = farm.read("pid");
    for (command, expected) in [
        ("pause", Some('T')),
        ("resume", Some('S')),
        ("pause", Some('T')),
        ("abort", None),
    ] {
        farm.ok(&format!("{command} k"));
        eventually(|| state(&pid) == expected);
    }
    assert_eq!(farm.read("got"), "TERM");
    assert_eq!(farm.job()["stage"], "aborted");
}

#[test]
fn a_group_that_ignores_sigterm_is_killed() {
    let farm = Farm::new();
    let _worker = farm.worker("--kill-after 50ms", &format!("trap '' TERM; {RESUMES}"));
    farm.submit("k");
    let pid = farm.read("pid");
    farm.ok("abort k");
    eventually(|| state(&pid).is_none());
}

#[test]
fn background_processes_end_with_the_job() {
    let farm = Farm::new();
    let _worker = farm.worker("", "sleep 600 & echo $!");
    assert_eq!(state(farm.ok("call train").trim()), None);
}

#[test]
fn a_killed_worker_leaves_nothing_behind_and_its_job_resumes_elsewhere() {
    let farm = Farm::with_lease("3s");
    let worker = farm.worker("", RESUMES);
    farm.submit("k");
    let (pid, fifo, supervisor) = (farm.read("pid"), farm.read("fifo"), farm.read("supervisor"));
    farm.ok("pause k");
    drop(worker);
    eventually(|| state(&pid).or_else(|| state(&supervisor)).is_none());
    assert!(!Path::new(&fifo).parent().unwrap().exists());
    farm.ok("resume k");
    let _next = farm.worker("", RESUMES);
    assert_eq!(farm.ok("result k"), "7\n");
    assert_eq!(farm.job()["attempts"][0]["end"], "lost");
}

#[test]
fn the_group_does_not_outlive_a_killed_supervisor() {
    let farm = Farm::new();
    let _worker = farm.worker("", &format!("trap '' TERM; {RESUMES}"));
    farm.submit("k");
    let pid = farm.read("pid");
    signal(farm.read("supervisor").parse().unwrap(), "KILL");
    assert_fails(
        &farm.run("result k"),
        1,
        "its supervisor process ended unexpectedly",
    );
    eventually(|| state(&pid).is_none());
}

#[test]
fn a_drain_waits_for_a_slow_last_checkpoint_and_is_not_a_success() {
    let farm = Farm::new();
    // Longer than other commands get after SIGTERM.
    let script = format!(
        r#"save() {{ sleep 1; echo '{{"checkpoint":8}}' >$NACP_FIFO; exit 0; }}; trap save TERM; {RESUMES}"#
    );
    let mut worker = farm.worker("", &script);
    farm.submit("k");
    farm.read("pid");
    worker.signal("TERM");
    assert_eq!(worker.exit_code(), 0);
    assert_eq!(farm.job()["attempts"][0]["end"], "handed-over");
    let _next = farm.worker("", RESUMES);
    assert_eq!(farm.ok("result k"), "8\n");
}

#[test]
fn a_second_signal_ends_a_drain() {
    let farm = Farm::new();
    let mut worker = farm.worker(
        "--kill-after 1h",
        "trap 'echo >got' TERM; echo $$ >pid; gate never",
    );
    farm.submit("k");
    let pid = farm.read("pid");
    worker.signal("TERM");
    farm.read("got");
    worker.signal("TERM");
    assert_eq!(worker.exit_code(), 130);
    eventually(|| state(&pid).is_none());
}

#[test]
fn an_idle_worker_exits_but_a_busy_one_does_not() {
    let farm = Farm::new();
    farm.submit("k");
    let run = farm.run("work train --as w --idle-exit 2s -- sleep 2.5");
    assert_eq!(
        (run.code, &*run.stdout),
        (
            0,
            "w is connected to hub\ntrain k: attempt 1 started\ntrain k: attempt 1 succeeded\n"
        )
    );
}

#[test]
fn a_worker_that_cannot_start_its_command_is_idle() {
    // The hub offers the job again after an eighth of the lease.
    let farm = Farm::with_lease("3s");
    farm.submit("k");
    fs::write(farm.path("broken"), "#!./no-such-interpreter\n").unwrap();
    fs::set_permissions(farm.path("broken"), PermissionsExt::from_mode(0o755)).unwrap();
    let run = farm.run("work train --json --idle-exit 2s -- ./broken");
    assert_eq!(run.code, 0);
    assert_eq!(run.json_lines()[2]["outcome"], "declined");
}

#[test]
fn at_most_limits_the_concurrent_commands() {
    let farm = Farm::new();
    ["a", "b", "c"].into_iter().for_each(|key| farm.submit(key));
    let _worker = farm.worker("--at-most 2", "echo >$NACP_JOB_KEY; gate go");
    farm.read("a");
    farm.read("b");
    assert_eq!(farm.job()["stage"], "queued");
    farm.open_gate("go");
    assert_eq!(farm.ok("result c"), "null\n");
}

#[test]
fn a_worker_waits_for_its_hub_and_survives_its_restarts() {
    let mut farm = Farm::new();
    farm.submit("k");
    farm.server.kill();
    let _worker = farm.worker(
        "",
        "for step in a b; do echo $step >&2; gate $step; done; echo c >&2; echo $NACP_ATTEMPT",
    );
    farm.restart();
    let mut logs = farm.spawn("logs -f k");
    assert_eq!(logs.line(), "a");
    farm.server.kill();
    farm.open_gate("a");
    farm.restart();
    assert_eq!(logs.line(), "b");
    farm.server.signal("TERM");
    assert_eq!(farm.server.exit_code(), 0);
    farm.open_gate("b");
    farm.restart();
    assert_eq!((&*logs.line(), logs.exit_code()), ("c", 0));
    assert_eq!(farm.ok("result k"), "1\n");
}

#[test]
fn without_a_hub_a_job_and_its_log_survive_a_crash() {
    let mut farm = Farm::standalone(&format!("echo $NACP_ATTEMPT >&2; gate logged; {RESUMES}"));
    farm.submit("k");
    assert_eq!(farm.spawn("logs -f k").line(), "1");
    // Log text is committed with the next checkpoint.
    farm.open_gate("logged");
    farm.read("pid");
    farm.restart();
    assert_eq!(farm.ok("result k"), "7\n");
    assert_eq!(farm.ok("logs k"), "1\n2\n");
}

#[test]
fn without_a_hub_certificates_authenticate_callers() {
    let farm = Farm::new();
    farm.ok("keys");
    farm.ok("keys worker client");
    let worker = farm.spawn("work echo --listen tls://127.0.0.1:0 --store own --keys . -- cat");
    let call = format!("call {} echo 5 --as client", worker.line());
    assert_eq!(farm.ok(&format!("{call} --keys .")), "5\n");
    assert_eq!(farm.run(&format!("{call} --ca ca.pem")).code, 4);
}

#[test]
fn callers_that_come_and_go_are_not_reported_as_reconnects() {
    let (farm, gateway) = (Farm::new(), Served::gateway("gateway"));
    let work = farm.command(&format!("work echo -t {} --as w -- cat", gateway.target));
    let mut worker = start_through(&farm, &["sh", "-c", r#"exec "$0" "$@" 2>notes"#], &work);
    assert_eq!(worker.line(), "w is connected to gateway");
    let target = format!("w@{}", gateway.address());
    for caller in ["a", "b", "b"] {
        let called = run(&["call", &target, "echo", "5", "--as", caller]);
        assert_eq!(called.stdout, "5\n");
    }
    worker.signal("TERM");
    assert_eq!(worker.exit_code(), 0);
    let notes = fs::read_to_string(farm.path("notes")).unwrap();
    assert_eq!(notes, "draining; a second signal kills running commands\n");
}

#[test]
fn a_worker_can_be_called_through_a_gateway() {
    let gateway = Served::gateway("gateway");
    let worker = Daemon::start(crate::support::command().args([
        "work",
        "echo",
        "-t",
        &gateway.target,
        "--as",
        "w",
        "--",
        "cat",
    ]));
    assert_eq!(worker.line(), "w is connected to gateway");
    assert_eq!(
        run(&["call", &format!("w@{}", gateway.address()), "echo", "5"]).stdout,
        "5\n"
    );
}
