//! The operator's commands against a hub.

use std::io::Write;

use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use nacp::{HandlerError, JobContext};
use serde_json::{Value, json};

use crate::input::assert_fails;
use crate::support::farm::{Daemon, Farm, eventually};
use crate::support::native::NativePeer;
use crate::support::terminal::Terminal;
use crate::support::{Served, run};

const TWO_STEPS: &str = r#"for n in 1 2; do echo '{"progress":{"done":'$n',"total":4}}' >$NACP_FIFO; gate $n; done; echo 42"#;

fn keys(farm: &Farm, options: &str) -> Vec<String> {
    let listing = farm.run(&format!("jobs --json {options}")).json();
    listing["jobs"]
        .as_array()
        .unwrap()
        .iter()
        .map(|job| job["key"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_detached_job_is_durable_before_any_worker_exists() {
    let mut farm = Farm::new();
    let key = farm.ok("call train 5 --detach");
    farm.restart();
    assert_eq!(
        farm.ok(&format!("call train 5 --detach --job-key {key}")),
        key
    );
    assert_eq!(
        farm.run(&format!("call train 6 --detach --json --job-key {key}"))
            .json()["error"]["reason"],
        "key-in-use"
    );
    assert_fails(&farm.run("call trian --detach"), 1, "trian");
    assert_fails(
        &farm.run(&format!("result --no-wait {key}")),
        5,
        "has not finished",
    );
    let _worker = farm.spawn("work train -- cat");
    for job in [&key, "train", &farm.job()["id"].as_str().unwrap()[28..]] {
        assert_eq!(farm.ok(&format!("result {job}")), "5\n");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn result_never_starts_a_job_and_retry_does() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        r#"cat $NACP_CHECKPOINT >&2; echo '{"checkpoint":7}' >$NACP_FIFO; [ $NACP_ATTEMPT = 3 ]"#,
    );
    assert_fails(&farm.run("result k"), 1, "no job k");
    assert_eq!(farm.job(), json!(null));
    farm.submit("k");
    for _ in 0..2 {
        assert_fails(&farm.run("result k"), 1, "(exit status: 1): null");
    }
    assert_eq!(farm.ok("retry k"), "queued train k\n");
    assert_fails(&farm.run("result k"), 1, "(exit status: 1): 7");
    farm.ok("retry k --from-start");
    assert_eq!(farm.ok("logs -f k"), "null\n7\nnull\n");
    assert_eq!(farm.run("retry k").code, 1);
}

#[test]
#[cfg_attr(windows, ignore = "needs POSIX tools")]
fn result_reads_the_chosen_job_when_keys_are_private() {
    let folder = tempfile::tempdir().unwrap();
    let store = JobStore::open(folder.path().join("jobs.redb")).unwrap();
    let rights = Grants::new(Allowed::everything());
    let hub = NativePeer::start("hub", |app| {
        let app = app.policy(|_: &Applicant| Admission::admit());
        app.hub(store, HubConfig::new(["train"])).rights(rights)
    });
    let target = hub.target();
    let _worker = Daemon::start(
        crate::support::command().args(["work", "train", "-t", &target, "--", "cat"]),
    );
    let cli = |args: &str| run(&args.split(' ').chain(["-t", &target]).collect::<Vec<_>>());
    assert_eq!(cli("call train 1 --job-key k --as user").stdout, "1\n");
    assert_eq!(cli("call train 2 --job-key k --as admin").stdout, "2\n");
    let listing = cli("jobs --all --json --as admin").json();
    let id = listing["jobs"][1]["id"].as_str().unwrap();
    let result = cli(&format!("result {id} --as admin --json")).json();
    assert_eq!(
        [&result["key"], &result["result"]],
        [&json!("k"), &json!(1)]
    );
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn jobs_are_filtered_by_stage_name_and_age() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        "case $NACP_JOB_KEY in bad) exit 1;; slow) echo >started; gate never;; esac",
    );
    ["good", "bad", "slow", "late"]
        .into_iter()
        .for_each(|key| farm.submit(key));
    farm.read("started");
    for (options, expected) in [
        ("", "slow late"),
        ("--all", "late slow bad good"),
        ("--since 1h -n 3", "late slow bad"),
        ("--failed", "bad"),
        ("--failed --since 1ms", ""),
        ("--stage queued,succeeded", "late good"),
        ("--name train", "slow late"),
        ("--all --name other", ""),
    ] {
        assert_eq!(keys(&farm, options).join(" "), expected, "{options}");
    }
    assert_fails(&farm.run("logs train"), 1, "several jobs match train");
}

#[test]
fn jobs_beyond_the_first_page_can_be_listed_and_controlled() {
    let farm = Farm::new();
    std::fs::write(farm.path("in"), "1\n".repeat(1000)).unwrap();
    farm.ok("submit train in");
    farm.submit("last");
    assert_eq!(keys(&farm, "--all --limit 2000").len(), 1001);
    assert_eq!(farm.run("jobs --all --json").json()["truncated"], true);
    assert_eq!(farm.run("jobs --json").json()["truncated"], true);
    assert_eq!(
        farm.run("jobs").stderr,
        "warning: only the oldest 1000 jobs are listed; --limit lists more\n"
    );
    for (command, stage) in [
        ("pause", "paused"),
        ("resume", "queued"),
        ("abort", "aborted"),
    ] {
        farm.ok(&format!("{command} last"));
        assert_eq!(farm.job()["stage"], stage);
    }
}

#[test]
fn watch_prints_a_document_for_each_change_across_a_restart() {
    let mut farm = Farm::new();
    farm.submit("k");
    let watch = farm.spawn("jobs --watch --json");
    assert_eq!(watch.json()["jobs"][0]["stage"], "queued");
    farm.restart();
    farm.ok("abort k");
    let mut jobs = watch.json()["jobs"].take();
    // A poll can fall between the abort and its commit.
    if jobs[0]["aborted_by"].is_string() {
        jobs = watch.json()["jobs"].take();
    }
    assert_eq!(jobs, json!([]));
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_terminal_gets_a_progress_bar_with_an_eta_and_a_pipe_gets_lines() {
    let farm = Farm::new();
    let _worker = farm.worker("", TWO_STEPS);
    let piped = farm.spawn("call train {} --job-key k");
    assert_eq!(piped.json(), json!({"done": 1, "total": 4}));
    let result = farm.spawn("result k");
    let mut call = Terminal::start(&["call", &farm.target, "train", "--job-key", "k"]);
    let mut watch = Terminal::start(&["jobs", &farm.target, "--watch"]);
    call.wait_for("[######------------------] 1/4");
    watch.wait_for("[##--------] 1/4");
    farm.open_gate("1");
    call.wait_for("[############------------] 2/4 ETA ");
    watch.wait_for("[#####-----] 2/4 ETA ");
    assert!(!watch.screen().contains("1/4"));
    farm.open_gate("2");
    let (code, screen) = call.finish();
    assert_eq!(
        (code, screen.trim_end()),
        (0, "keys: p pause, r resume, a abort\n42")
    );
    assert_eq!(result.line(), "42");
    watch.interrupt();
    assert_eq!(watch.finish().0, 130);
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_redrawn_line_ends_the_log_and_is_replaced_in_a_terminal_and_held_back_from_a_pipe() {
    let farm = Farm::new();
    let (step, steps) = tokio::sync::watch::channel(0);
    let train = move |ctx: JobContext, _: Value| {
        let mut steps = steps.clone();
        async move {
            ctx.log("start\n");
            for (number, line) in [(1, "\u{1b}[1m10%"), (2, "90%")] {
                ctx.redraw_log(line);
                steps.wait_for(|step| *step >= number).await?;
            }
            Ok::<_, HandlerError>(())
        }
    };
    let worker = NativePeer::start("worker", |app| app.job("train", train));
    let connect = async { worker.node.connect(&*farm.target).await };
    worker.runtime.block_on(connect).unwrap();
    farm.submit("k");
    let mut terminal = Terminal::start(&["logs", "-f", &farm.target, "k"]);
    let mut wait_for = |line: &str| {
        terminal.wait_until(line, |screen| screen.trim_end() == format!("start\n{line}"));
    };
    wait_for("10%");
    assert_eq!(farm.ok("logs k"), "start\n10%\n");
    assert_eq!(
        farm.run("logs k --json").json()["text"],
        "start\n\u{1b}[1m10%"
    );
    let (pipe, json) = (farm.spawn("logs -f k"), farm.spawn("logs -f k --json"));
    let next = || {
        let document = json.json();
        json!([document["text"], document["redrawn"]])
    };
    assert_eq!(pipe.line(), "start");
    assert_eq!(next(), json!(["start\n", "\u{1b}[1m10%"]));
    step.send(1).unwrap();
    wait_for("90%");
    assert_eq!(next(), json!(["", "90%"]));
    step.send(2).unwrap();
    assert_eq!(pipe.line(), "90%");
    assert_eq!(next(), json!(["90%\n", null]));
    let (code, screen) = terminal.finish();
    assert_eq!((code, screen.trim_end()), (0, "start\n90%"));
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_job_with_a_generated_key_keeps_the_table_layout_in_a_narrow_terminal() {
    let farm = Farm::new();
    let _worker = farm.spawn("work train -- false");
    assert_eq!(farm.run("call train").code, 1);
    let (_, screen) =
        Terminal::start_sized((24, 80), &["jobs", &farm.target, "--all"], &[]).finish();
    let head: Vec<_> = screen.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(
        head,
        ["JOB", "NAME", "KEY", "AGE", "STAGE", "TRY", "DETAIL"]
    );
}

#[test]
fn an_ordinary_worker_has_results_but_no_history() {
    let served = Served::start();
    let cli = |args: &str| {
        run(&args
            .split(' ')
            .chain(["-t", &served.target])
            .collect::<Vec<_>>())
    };
    assert_eq!(
        cli(r#"call countdown {"from":2,"ms":1} --job-key k --detach"#).stdout,
        "k\n"
    );
    let result = cli("result k");
    assert_eq!(
        (result.code, result.stdout),
        (0, cli("call countdown --job-key k").stdout)
    );
    assert_fails(&cli("result other"), 1, "no job other");
    cli(r#"call countdown {"ms":3600000} --job-key slow --detach"#);
    assert_fails(&cli("result slow --no-wait"), 5, "has not finished");
    assert_eq!(
        cli("jobs --name countdown --json").json()["jobs"][0]["stage"],
        "running"
    );
    for args in ["logs k", "retry k", "jobs --all"] {
        assert_fails(&cli(args), 1, "is not a hub");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs POSIX tools")]
fn mcp_offers_and_runs_the_jobs_of_a_hub() {
    let farm = Farm::new();
    let (stdin, mut requests) = std::io::pipe().unwrap();
    let mcp = Daemon::start(farm.command("mcp").stdin(stdin));
    let mut request = |method: &str, params| {
        writeln!(
            requests,
            "{}",
            json!({"jsonrpc": "2.0", "id": method, "method": method, "params": params})
        )
        .unwrap();
        let mut response = std::iter::repeat_with(|| mcp.json())
            .find(|message| message["id"] == method)
            .unwrap();
        response["result"].take()
    };
    request(
        "initialize",
        json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}),
    );
    let tools = request("tools/list", json!({}));
    assert_eq!(tools["tools"].as_array().unwrap().len(), 1);
    let _worker = farm.spawn("work train -- expr {epochs} + 1");
    let result = request(
        "tools/call",
        json!({"name": tools["tools"][0]["name"], "arguments": {"epochs": 3}}),
    );
    assert_eq!(result["content"][0]["text"], "4");
    assert_eq!(farm.job()["stage"], "succeeded");
}

#[test]
#[cfg_attr(windows, ignore = "needs POSIX tools")]
fn an_mcp_call_survives_a_restart_of_the_hub_and_a_failure_names_its_key() {
    let mut farm = Farm::new();
    let (stdin, mut requests) = std::io::pipe().unwrap();
    let mcp = Daemon::start(farm.command("mcp").stdin(stdin));
    let mut send = |id: u32, method: &str, params| {
        let request = json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params});
        writeln!(requests, "{request}").unwrap();
    };
    let text = |id: u32| {
        let response = std::iter::repeat_with(|| mcp.json()).find(|message| message["id"] == id);
        response.unwrap()["result"]["content"][0]["text"].clone()
    };
    let client = json!({"name": "test", "version": "1"});
    send(
        0,
        "initialize",
        json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client}),
    );
    text(0);
    send(
        1,
        "tools/call",
        json!({"name": "train", "arguments": {"n": 7}}),
    );
    eventually(|| farm.job()["stage"] == "queued");
    farm.restart();
    let _worker = farm.spawn("work train -- expr {n}");
    assert_eq!(text(1), "7");
    send(
        2,
        "tools/call",
        json!({"name": "train", "arguments": {"n": 0}}),
    );
    let (error, job) = (text(2), farm.job());
    let reminder = format!("the job's key is {};", job["key"].as_str().unwrap());
    assert!(error.as_str().unwrap().contains(&reminder), "{error}");
}

#[test]
fn a_worker_without_a_hub_runs_a_key_again_once_it_is_deleted() {
    let served = Served::start();
    let cli = |args: &[&str]| run(&[args, &["-t", &served.target]].concat());
    let call = |argument| cli(&["call", "countdown", argument, "--job-key", "k"]).code;
    let (first, second) = (r#"{"from":1,"ms":1}"#, r#"{"from":2,"ms":1}"#);
    assert_eq!([call(first), call(second)], [0, 1]);
    assert_eq!(cli(&["delete", "k"]).stdout, "deleted 1 job\n");
    let again = cli(&["delete", "k", "--json"]).json();
    assert_eq!(again["error"]["reason"], "no-such-job");
    assert_eq!(call(second), 0);
}
