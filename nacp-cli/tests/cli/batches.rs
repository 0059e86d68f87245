//! `submit`, `results`, `queues` and selections, against a real hub.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Stdio};

use nacp::auth::{Allowed, Grants};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::fake_peer::FakePeer;
use crate::support::farm::{Farm, eventually};
use crate::support::native::NativePeer;
use crate::support::terminal::Terminal;
use crate::support::{Run, Served, command, finish, run, run_with_input, server};

fn submit(farm: &Farm, text: &str, options: &str) -> Run {
    fs::write(farm.path("in"), text).unwrap();
    farm.run(&format!("submit train in {options}"))
}

/// Starts a `submit` whose pipe stays open.
fn piped(farm: &Farm, text: &str, options: &str) -> Child {
    let mut command = farm.command(&format!("submit train - {options}"));
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    write(&mut child, text);
    child
}

fn write(child: &mut Child, text: &str) {
    let stdin = child.stdin.as_mut().unwrap();
    stdin.write_all(text.as_bytes()).unwrap();
}

fn close(mut child: Child) -> Run {
    drop(child.stdin.take());
    finish(child)
}

fn queue(farm: &Farm) -> Value {
    farm.run("queues --json").json()["queues"][0].clone()
}

fn tally(run: &Run) -> Value {
    let document = run.json();
    json!([run.code, document["created"], document["existing"]])
}

fn error(run: &Run) -> (i32, &str) {
    let line = run.stderr.lines().find_map(|it| it.strip_prefix("error: "));
    (run.code, line.unwrap_or(&run.stderr))
}

fn hint(run: &Run) -> (i32, &str) {
    let line = run.stderr.lines().find_map(|it| it.strip_prefix("hint: "));
    (run.code, line.unwrap_or(&run.stderr))
}

#[test]
fn repeating_creates_only_the_missing_jobs_in_any_order() {
    let farm = Farm::new();
    let first = submit(&farm, "1\n1\n2\n", "--json");
    assert_eq!(tally(&first), json!([0, 3, 0]));
    let again = submit(&farm, "[1,\r\n1, 2]", "--json");
    assert_eq!(tally(&again), json!([0, 0, 3]));
    assert_eq!(again.json()["batch"], first.json()["batch"]);
    let longer = submit(&farm, "2\n1\n3\n1\n1", "--json");
    assert_eq!(tally(&longer), json!([0, 2, 3]));
    let named = submit(&farm, "1", "--batch b -o jsonl");
    assert_eq!(tally(&named), json!([0, 1, 0]));
    assert_eq!(named.stdout.lines().count(), 1);
    assert_eq!(
        submit(&farm, "1", "--batch b --priority 5").stdout,
        "batch b: 0 created, 1 existing\nexisting jobs keep their results and options; \
         `nacp-cli priority 5 --batch b` changes those that wait\n"
    );
}

#[test]
fn the_concurrency_key_is_a_template() {
    let farm = Farm::new();
    for (second, problem) in [
        ("{}", "no field `c`, which --concurrency-key needs"),
        (
            r#"{"c":""}"#,
            "the concurrency key has 0 bytes, and must have 1 to 256",
        ),
    ] {
        let run = submit(
            &farm,
            &format!("{{\"c\":1}}\n{second}"),
            "--concurrency-key {c}",
        );
        let message = format!("in, line 2: {problem}; nothing was submitted");
        assert_eq!(error(&run), (2, &*message));
    }
    submit(
        &farm,
        "{\"c\":\"acme\"}\n{\"c\":7}",
        "--concurrency-key {c}",
    );
    submit(&farm, "1", "--concurrency-key {{c}}");
    let jobs = farm.run("jobs --all --json").json();
    let jobs = jobs["jobs"].as_array().unwrap().iter();
    let keys: Vec<_> = jobs
        .map(|job| job["concurrency_key"].as_str().unwrap())
        .collect();
    assert_eq!(keys, ["{c}", "7", "acme"]);
}

#[test]
fn empty_and_pretty_printed_input_are_explained() {
    let farm = Farm::new();
    for options in ["--lines", "--wait"] {
        let run = close(piped(&farm, "", options));
        let warning = "warning: standard input has no jobs; nothing was submitted\n";
        assert_eq!((run.code, &*run.stderr), (0, warning));
    }
    for text in [
        "{\n  \"a\": 1\n}\n{\n  \"a\": 2\n}\n",
        "[\n  1\n]\n[\n  2\n]\n",
    ] {
        let advice = "each value must be on one line, as `jq -c` writes it";
        assert_eq!(hint(&submit(&farm, text, "")), (2, advice));
    }
}

#[test]
fn a_queue_or_batch_in_place_of_a_job_gets_a_hint() {
    let farm = Farm::new();
    let queue = (1, "for the whole queue, write --queue train");
    assert_eq!(hint(&farm.run("resume train")), queue);
    submit(&farm, "1\n2\n", "--batch b");
    assert_eq!(hint(&farm.run("pause train")), queue);
    for command in ["retry b", "abort b", "delete b", "priority 1 b"] {
        let batch = (1, "for the whole batch, write --batch b");
        assert_eq!(hint(&farm.run(command)), batch, "{command}");
    }
}

#[test]
fn every_table_guards_formulas() {
    let folder = TempDir::new().unwrap();
    let store = JobStore::open(folder.path().join("jobs")).unwrap();
    let hub = NativePeer::start("hub", |app| app.hub(store, HubConfig::new(["=a"])));
    let hub = &hub.target();
    assert_eq!(run_with_input(&["submit", hub, "=a", "-"], b"1").code, 0);
    for (command, column, name) in [("jobs", 1, "'=a"), ("queues", 0, "'=a")] {
        let csv = run(&[command, hub, "-o", "csv"]).stdout;
        let row = csv.lines().nth(1).unwrap();
        assert_eq!(row.split(',').nth(column), Some(name));
    }
}

fn arguments(farm: &Farm, batch: &str) -> Value {
    let lines = farm.ok(&format!("results --batch {batch}"));
    let argument = |line| serde_json::from_str::<Value>(line).unwrap()["argument"].take();
    lines.lines().map(argument).collect()
}

#[test]
fn a_table_is_known_by_its_name_unless_it_is_json_or_lines() {
    let farm = Farm::new();
    for (name, text, options, expected) in [
        ("a.CSV", "id;n\n007;1", "", json!([{"id": "007", "n": "1"}])),
        ("b.tsv", "id\n1,5", "", json!([{"id": "1,5"}])),
        ("c.csv", "\"id\"\n7", "", json!([{"id": "7"}])),
        ("d.csv", "\"id\"\n7", "--input jsonl", json!(["id", 7])),
        ("e.csv", "a,b\n1,2", "--lines", json!(["a,b", "1,2"])),
    ] {
        fs::write(farm.path(name), text).unwrap();
        farm.ok(format!("submit train {name} --batch {name} {options}").trim());
        assert_eq!(arguments(&farm, name), expected);
    }
}

#[test]
fn a_doubtful_table_submits_nothing_until_an_option_settles_it() {
    let farm = Farm::new();
    for (text, doubt, options, expected) in [
        (
            "ann,17\n",
            "line 1: this could be the header",
            "--columns a,b",
            json!([{"a": "ann", "b": "17"}]),
        ),
        (
            "Stadt\nUlm\n",
            "line 1: this could be the header",
            "--header",
            json!([{"Stadt": "Ulm"}]),
        ),
        (
            "Ort\nUlm\n",
            "line 1: this could be the header",
            "--input csv --job-key {Ort}",
            json!([{"Ort": "Ulm"}]),
        ),
        (
            "id,n\nx,1\nSum,1\n",
            "line 3: this could be totals",
            "--all-rows",
            json!([{"id": "x", "n": "1"}, {"id": "Sum", "n": "1"}]),
        ),
    ] {
        let batch = format!("b{}", text.len());
        let refused = submit(&farm, text, &format!("--input csv --batch {batch}"));
        let (code, message) = error(&refused);
        assert!(code == 2 && message.contains(doubt), "{refused:?}");
        let settled = submit(&farm, text, &format!("{options} --batch {batch}"));
        assert_eq!(settled.code, 0, "{settled:?}");
        assert_eq!(arguments(&farm, &batch), expected);
    }
}

#[test]
fn a_row_that_becomes_no_job_is_always_named() {
    let farm = Farm::new();
    let taken = "warning: in: line 1 is taken as the header: pass --header if it names the columns, \
        or --columns NAME,NAME,… if it is data\n";
    for (title, options, said) in [
        (
            "Our files;\n;\n",
            "--input csv -q",
            "warning: in: line 1 is skipped as a title, and line 3 is the header\n",
        ),
        ("", "--input csv -q", taken),
        ("", "--header", "in: line 1 is the header\n"),
    ] {
        let text = format!("{title}path;n\na;1\n");
        let run = submit(&farm, &text, &format!("{options} --batch b"));
        assert_eq!((run.code, &*run.stderr), (0, said));
        assert_eq!(arguments(&farm, "b"), json!([{"path": "a", "n": "1"}]));
    }
}

#[test]
fn a_key_that_no_column_fills_names_the_header() {
    let farm = Farm::new();
    for (text, key, problem) in [
        (
            "Invoices, June\nid,n\n7,1\n",
            "{id}",
            "line 2: no column `id`, which --job-key needs, in the header on line 1: \
             correct the name, or remove any title above the header",
        ),
        (
            "name,No.\nAda,1\nBo,2\n",
            "{name}/{No.}",
            "line 1: the column \"No.\" cannot be a placeholder: \
             a field's name may have only letters, digits, `_` and `-`",
        ),
    ] {
        let run = submit(&farm, text, &format!("--all-rows --job-key {key}"));
        let message = format!("in, {problem}; nothing was submitted");
        assert_eq!(error(&run), (2, &*message));
    }
}

#[test]
fn a_piped_table_with_a_fault_in_its_last_row_submits_nothing() {
    let farm = Farm::new();
    let text = format!("a,b\n{}3", "1,2\n".repeat(3000));
    let run = close(piped(&farm, &text, "--header"));
    let message = "standard input, line 3002: 1 cell, but the header on line 1 has 2: \
        give each row a cell for each column; nothing was submitted";
    assert_eq!(error(&run), (2, message));
    assert_eq!(queue(&farm)["queued"], 0);
    close(piped(&farm, "a,b\n1,2", "--header --batch b"));
    assert_eq!(arguments(&farm, "b"), json!([{"a": "1", "b": "2"}]));
}

#[test]
fn a_list_from_print0_needs_its_option() {
    let (farm, list) = (Farm::new(), ".\0./a.wav\0./b.wav\0");
    let advice = "for a list from `find -print0`, pass -0";
    assert_eq!(hint(&submit(&farm, list, "--lines")), (2, advice));
    close(piped(&farm, list, "-0 --batch b --job-key {line}"));
    assert_eq!(arguments(&farm, "b"), json!([".", "./a.wav", "./b.wav"]));
}

#[test]
fn a_pipe_is_submitted_as_it_arrives_across_a_restart_and_a_kill() {
    let mut farm = Farm::new();
    let mut child = piped(&farm, "1\n2\n", "--batch b");
    eventually(|| queue(&farm)["queued"] == 2);
    farm.restart();
    write(&mut child, "3\n");
    eventually(|| queue(&farm)["queued"] == 3);
    child.kill().unwrap();
    child.wait().unwrap();
    let again = close(piped(&farm, "1\n2\n3\n4\n", "--batch b --json"));
    assert_eq!(tally(&again), json!([0, 1, 3]));
}

#[test]
fn an_invalid_file_submits_nothing_and_a_pipe_says_how_much() {
    let farm = Farm::new();
    let long = format!("{{\"k\":1}}\n{{\"k\":\"{}\"}}", "x".repeat(257));
    for (text, problem) in [
        (
            "{\"k\":1}\n\n{\"k\" 2}",
            "line 3: not JSON: expected `:` at column 6",
        ),
        (
            "{\"k\":1}\n{}",
            "line 2: no field `k`, which --job-key needs",
        ),
        (
            &long,
            "line 2: the key has 257 bytes, and must have 1 to 256",
        ),
        (
            "{\"k\":1,\"a\":1}\n{\"a\":1,\"k\":1}\n{\"k\":1}",
            "lines 1 and 3: the same key with different arguments",
        ),
    ] {
        let message = format!("in, {problem}; nothing was submitted");
        let run = submit(&farm, text, "--job-key {k}");
        assert_eq!(error(&run), (2, &*message));
    }
    assert_eq!(queue(&farm)["queued"], 0);
    let run = close(piped(&farm, "1\n2\n[3 4]\n5\n", "--batch b"));
    let message = "standard input, line 3: not JSON: expected `,` or `]` at column 4\n\
        2 jobs submitted to batch b";
    assert!(
        run.stderr.replace("       ", "").contains(message),
        "{run:?}"
    );
    assert_eq!((run.code, &queue(&farm)["queued"]), (2, &json!(2)));
}

#[test]
fn a_key_in_use_is_named_by_its_line_beyond_the_first_request() {
    let farm = Farm::new();
    farm.submit("1001");
    let lines: String = (0..1003).map(|n| format!("{n}\n\n")).collect();
    let run = submit(&farm, &lines, "--lines --job-key {line} --json");
    assert_eq!(tally(&run), json!([1, 1002, 0]));
    let expected = json!([{"line": 2003, "key": "1001"}]);
    assert_eq!(run.json()["first_conflicts"], expected);
    assert_eq!(farm.ok("results").lines().count(), 1003);
    assert_eq!(farm.ok("abort --name train -y"), "aborted 1003 jobs\n");
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn waiting_shows_the_obstacle_and_ctrl_c_leaves_the_jobs() {
    let farm = Farm::new();
    let file = farm.path("in");
    fs::write(&file, "1\n2\n").unwrap();
    let file = file.to_str().unwrap();
    let mut terminal = Terminal::start(&["submit", &farm.target, "train", file, "--wait"]);
    terminal.wait_for("[--------------------] 0/2, no worker is available");
    assert_eq!(farm.ok("pause --queue train"), "paused the queue train\n");
    terminal.wait_for("0/2, the queue is paused");
    terminal.interrupt();
    let (code, screen) = terminal.finish();
    assert!(screen.contains("repeat the command"), "{screen}");
    assert_eq!((code, &queue(&farm)["queued"]), (130, &json!(2)));
    farm.ok("resume --queue train");
    assert_eq!(queue(&farm)["is_paused"], false);
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn waiting_survives_a_restart_and_notices_a_deleted_outcome() {
    let mut farm = Farm::new();
    let _worker = farm.worker("", "read n; [ $n = 1 ] || gate go");
    let mut child = piped(&farm, "1\n2\n", "--batch b --wait");
    drop(child.stdin.take());
    let mut line = String::new();
    let mut stdout = BufReader::new(child.stdout.as_mut().unwrap());
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "batch b: 2 created, 0 existing\n");
    eventually(|| queue(&farm)["succeeded"] == 1);
    assert_eq!(farm.ok("delete --batch b -y"), "deleted 1 job\n");
    farm.restart();
    farm.open_gate("go");
    let message = "the hub no longer has 1 job: expired, deleted or lost in a restore";
    assert_eq!(error(&finish(child)), (1, message));
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn a_selection_needs_consent_and_changes_only_its_jobs() {
    let farm = Farm::new();
    submit(&farm, "a\nb\n", "--lines --job-key {line} --batch b");
    farm.submit("other");
    assert_eq!(farm.ok("jobs --batch b -o csv").lines().count(), 1 + 2);
    for refused in ["abort --batch b", "delete --yes", "abort --failed --yes"] {
        assert_eq!(farm.run(refused).code, 2, "{refused}");
    }
    let unknown = farm.run("abort --batch c --yes");
    assert_eq!(error(&unknown), (1, "no batch c is visible at hub"));
    for mistyped in ["retry --name trian --yes", "results --name trian"] {
        let message = "no job named trian is visible at hub";
        assert_eq!(error(&farm.run(mistyped)), (1, message));
    }
    assert_eq!(farm.ok("retry --name train --yes"), "queued 0 jobs\n");
    let early = farm.run("delete --batch b --yes");
    let warning = "warning: 2 jobs not finished, and so not deleted; \
        run `nacp-cli abort` with this selection first\n";
    assert_eq!(
        (early.code, &*early.stdout, &*early.stderr),
        (0, "deleted 0 jobs\n", warning)
    );
    assert_eq!(farm.run("delete --batch b --failed --yes").stderr, "");
    assert_eq!(farm.ok("abort --batch b --dry-run"), "would abort 2 jobs\n");
    assert_eq!(farm.ok("abort a --dry-run"), "would abort train a\n");
    assert_eq!(farm.run("delete a").code, 1);
    for (answer, code, queued) in [("\n", 130, 3), ("y\n", 0, 1)] {
        let mut terminal = Terminal::start(&["abort", &farm.target, "--batch", "b"]);
        terminal.wait_for("abort 2 jobs? [y/N]");
        terminal.press(answer);
        assert_eq!(terminal.finish().0, code);
        assert_eq!(queue(&farm)["queued"], queued);
    }
    assert_eq!(farm.ok("delete a"), "deleted train a\n");
    assert_eq!(farm.ok("retry --stage aborted -y"), "queued 1 job\n");
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn consent_covers_only_the_jobs_that_were_counted() {
    let farm = Farm::new();
    submit(&farm, "a\nb\n", "--lines --job-key {line} --batch b");
    farm.ok("abort b");
    let mut terminal = Terminal::start(&["delete", &farm.target, "--batch", "b"]);
    terminal.wait_for("delete 1 job? [y/N]");
    submit(&farm, "c\n", "--lines --job-key {line} --batch b");
    assert_eq!(farm.ok("abort --batch b -y"), "aborted 2 jobs\n");
    terminal.press("y\n");
    assert_eq!(terminal.finish().0, 0);
    assert_eq!(queue(&farm)["aborted"], 2);
}

#[test]
fn a_batch_leaves_its_shared_jobs_to_the_other() {
    let farm = Farm::new();
    submit(&farm, "a\nb\n", "--lines --job-key {line} --batch june");
    submit(&farm, "b\nc\n", "--lines --job-key {line} --batch july");
    assert_eq!(
        farm.ok("abort --batch july -y"),
        "aborted 1 job, 1 left to other batches\n"
    );
    submit(&farm, "b\nc\n", "--lines --job-key {line} --batch july");
    assert_eq!(farm.ok("abort --name train -y"), "aborted 2 jobs\n");
    assert_eq!(
        farm.ok("delete --batch july -y"),
        "deleted 1 job, 1 left to other batches\n"
    );
    assert_eq!(farm.ok("delete --batch june -y"), "deleted 2 jobs\n");
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn priorities_order_a_batch() {
    let farm = Farm::new();
    submit(&farm, "a\nb\nc\n", "--lines --job-key {line} --batch b");
    farm.submit("d");
    farm.ok(&format!("priority {} -5 --batch b -y", farm.target));
    assert_eq!(
        farm.ok("priority -1 c"),
        "set the priority of train c to -1\n"
    );
    submit(&farm, "e", "--lines --job-key {line} --priority 1");
    let _worker = farm.worker("", "printf $NACP_JOB_KEY >>order");
    eventually(|| queue(&farm)["succeeded"] == 5);
    assert_eq!(fs::read_to_string(farm.path("order")).unwrap(), "edcab");
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn results_keep_values_exact_and_formulas_inert() {
    let farm = Farm::new();
    let worker = farm.worker("", "read -r x; [ $x != 0 ] && printf %s $x");
    let lines = "\"=1,\\u001b\"\n-2.0\n\"-2\"\n0\n";
    assert_eq!(submit(&farm, lines, "--batch b --wait").code, 1);
    farm.ok("pause --queue train");
    drop(worker);
    submit(&farm, "9007199254740993", "--batch b");
    let run = farm.run("results --batch b -o csv");
    let rows = run.stdout.lines().map(|it| it.split_once(',').unwrap().1);
    let expected = [
        "name,stage,argument,result,error",
        "train,succeeded,\"'=1,\u{1b}\",\"'=1,\u{1b}\",",
        "train,succeeded,-2.0,-2.0,",
        "train,succeeded,'-2,'-2,",
        "train,failed,0,,the command ended (exit status: 1)",
        "train,queued,9007199254740993,,",
    ];
    assert_eq!(rows.collect::<Vec<_>>(), expected);
    let warning = "warning: 1 of 5 jobs not finished yet\n";
    assert_eq!((run.code, &*run.stderr), (0, warning));
    let failed = farm.run("results --failed").json();
    assert_eq!(failed["error"], "the command ended (exit status: 1)");
    assert_eq!(failed.get("result"), None);
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn results_print_keys_and_dates_as_call_does() {
    let farm = Farm::new();
    let _worker = farm.worker("", "cat");
    let argument = json!({"$map": [[1, {"$tag": 1, "value": 7}]]});
    assert_eq!(
        submit(&farm, &argument.to_string(), "--batch b --wait").code,
        0
    );
    let line = farm.run("results --batch b").json();
    assert_eq!(line["argument"], argument);
    assert_eq!(line["result"], json!({"1": 7000}));
}

#[test]
fn jobs_that_are_withheld_fail_the_command() {
    let folder = TempDir::new().unwrap();
    let store = JobStore::open(folder.path().join("jobs")).unwrap();
    let rights = Grants::new(Allowed::default().run("a"));
    rights.set("operator".parse().unwrap(), Allowed::default().steer("a"));
    let hub = NativePeer::start("hub", |app| {
        app.hub(store, HubConfig::new(["a"])).rights(rights)
    });
    let hub = &hub.target();
    for (app, input) in [("one", "1\n"), ("two", "2\n3\n")] {
        let args = [
            "submit",
            hub,
            "a",
            "-",
            "--batch",
            "b",
            "--as",
            app,
            "--lines",
            "--job-key",
            "{line}",
        ];
        assert_eq!(run_with_input(&args, input.as_bytes()).code, 0);
    }
    let results = run(&["results", hub, "--batch", "b", "--as", "one"]);
    assert_eq!(
        error(&results),
        (1, "no permission to read 2 jobs of the batch")
    );
    assert_eq!(results.json()["argument"], "1");
    let abort = run(&["abort", hub, "--batch", "b", "--yes", "--as", "one"]);
    assert_eq!(
        (abort.code, &*abort.stdout),
        (1, "aborted 1 job, 2 denied\n")
    );
    for jobs in ["1", "--batch=b"] {
        let retry = run(&["retry", hub, jobs, "--yes", "--as", "operator"]);
        let needs = "retrying also needs the permission `run`, besides `control` or the job's key";
        assert_eq!(hint(&retry), (1, needs));
    }
    let delete = run(&["delete", hub, "--batch", "b", "--yes", "--as", "two"]);
    let needs = "only the job's caller, or an app with the permission `control`, may delete it";
    assert_eq!(hint(&delete), (1, needs));
}

#[test]
fn a_credential_that_was_not_sent_is_explained() {
    let address = server(|stream| FakePeer::new(stream, "strict").refuse("unauthorized"));
    let mut command = command();
    command.env("NACP_AUTH", "sesame");
    let run = finish(
        command
            .args(["queues", &address.to_string()])
            .spawn()
            .unwrap(),
    );
    let advice =
        format!("a credential is sent only to a target that names its app: use APP@{address}");
    assert_eq!(hint(&run), (4, &*advice));
}

#[test]
fn an_app_that_is_not_a_hub_refuses_a_batch() {
    let served = Served::start();
    let run = run(&["results", &served.target]);
    assert_eq!(error(&run), (1, "not found: this app is not a hub"));
}

#[test]
fn an_invalid_pipe_makes_no_empty_batch() {
    let farm = Farm::new();
    let mut child = piped(&farm, "{bad\n", "--batch b --allow-empty");
    drop(child.stdin.take());
    assert_eq!(finish(child).code, 2);
    assert_eq!(farm.run("queues --json").json()["batches"], json!([]));
}
