//! Every command in every form: for people, as JSON, as lines, as a table; in a pipe, in a closed one, and
//! on a full disk. A command that is not in the table fails the first test.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};

use flate2::read::GzDecoder;
use insta::{Settings, assert_snapshot};
use nacp::proto::Body;
use serde_json::Value;
use tempfile::TempDir;

use crate::help;
use crate::support::fake_peer::FakePeer;
use crate::support::farm::Farm;
use crate::support::spooler::Spooler;
use crate::support::system::unwritable;
use crate::support::{
    NEVER_SLOW, Run, Served, closed_port, command, counting, finish, linked, run, server, signal,
};

/// One way to use a command.
struct Case {
    /// The command, and what is special about this use of it.
    name: &'static str,
    /// SERVED, LISTENER, CLOSED and USED are addresses; FOLDER is a new one.
    args: &'static [&'static str],
    input: &'static [u8],
    /// It goes on until Ctrl-C: what happens to it, after how many lines of JSON it is enough.
    goes_on: Option<(Meets, usize)>,
    /// The exit code, but for what goes on.
    code: i32,
    /// Whether its results have the form of a table.
    has_table: bool,
}

/// What happens to what listens at an address.
type Meets = fn(&str);

impl Case {
    const fn new(name: &'static str, args: &'static [&'static str]) -> Self {
        Self {
            name,
            args,
            input: b"",
            goes_on: None,
            code: 0,
            has_table: false,
        }
    }

    const fn input(mut self, input: &'static [u8]) -> Self {
        self.input = input;
        self
    }

    const fn goes_on(mut self, meets: Meets, lines: usize) -> Self {
        self.goes_on = Some((meets, lines));
        self
    }

    const fn fails(mut self, code: i32) -> Self {
        self.code = code;
        self
    }

    const fn table(mut self) -> Self {
        self.has_table = true;
        self
    }

    /// Returns the arguments that must follow all options.
    fn program(&self) -> &'static [&'static str] {
        if self.command() == "work" {
            &["--", "cat"]
        } else {
            &[]
        }
    }

    /// Returns whether it outlives its output; see `service_output`.
    fn is_service(&self) -> bool {
        self.goes_on.is_some() && matches!(self.command(), "gateway" | "hub" | "serve" | "work")
    }

    fn command(&self) -> &'static str {
        self.args[0]
    }
}

const CASES: &[Case] = &[
    Case::new("probe", &["probe", "SERVED", "-n", "2"]).table(),
    Case::new(
        "probe, all of it",
        &[
            "probe",
            "SERVED",
            "-n",
            "2",
            "--resume",
            "--ability",
            "echo",
        ],
    )
    .table(),
    Case::new("probe, failed", &["probe", "CLOSED"])
        .fails(3)
        .table(),
    Case::new("call", &["call", "-t", "SERVED", "add", r#"{"a":1,"b":2}"#]),
    Case::new(
        "call, a job",
        &["call", "-t", "SERVED", "countdown", r#"{"from":1,"ms":1}"#],
    ),
    Case::new(
        "call, a job with a key",
        &[
            "call",
            "SERVED",
            "countdown",
            r#"{"ms":1}"#,
            "--job-key",
            "c1",
        ],
    ),
    Case::new("call, failed", &["call", "-t", "SERVED", "fail"]).fails(1),
    Case::new(
        "call, with what does not fit",
        &["call", "-t", "SERVED", "add", r#"{"a":"x"}"#],
    )
    .fails(1),
    Case::new("jobs", &["jobs", "SERVED"]).table(),
    Case::new("jobs, failed", &["jobs", "CLOSED"])
        .fails(3)
        .table(),
    Case::new(
        "call, detached",
        &["call", "FARM", "train", "--job-key", "run-7", "--detach"],
    ),
    Case::new("jobs, of a hub", &["jobs", "FARM", "--stage", "succeeded"]).table(),
    Case::new("result", &["result", "FARM", "run-7"]),
    Case::new("result, failed", &["result", "FARM", "FAILED"]).fails(1),
    Case::new("logs", &["logs", "FARM", "run-7"]),
    Case::new("logs, failed", &["logs", "SERVED", "run-7"]).fails(1),
    Case::new("retry", &["retry", "FARM", "FAILED"]),
    Case::new("retry, failed", &["retry", "FARM", "run-7"]).fails(1),
    Case::new(
        "submit",
        &["submit", "HUB", "train", "-", "--lines", "--batch", "june"],
    )
    .input(b"a\nb\n"),
    Case::new(
        "submit, failed",
        &["submit", "HUB", "nothing", "-", "--batch", "june"],
    )
    .input(b"1\n")
    .fails(1),
    Case::new("queues", &["queues", "HUB"]).table(),
    Case::new("queues, failed", &["queues", "SERVED"])
        .fails(1)
        .table(),
    Case::new("results", &["results", "HUB", "--batch", "june"]).table(),
    Case::new("results, failed", &["results", "HUB", "--batch", "may"])
        .fails(1)
        .table(),
    Case::new(
        "priority",
        &["priority", "HUB", "-1", "--batch", "june", "--yes"],
    ),
    Case::new("priority, failed", &["priority", "FARM", "1", "run-7"]).fails(1),
    Case::new("start", &["start", "HUB", "--batch", "june", "--yes"]),
    Case::new("start, failed", &["start", "FARM", "run-7"]).fails(1),
    Case::new("delete", &["delete", "FARM", "run-7", "--dry-run"]),
    Case::new("delete, failed", &["delete", "HUB", "--batch", "june"]).fails(2),
    Case::new("pause, a queue", &["pause", "HUB", "--queue", "train"]),
    Case::new(
        "work",
        &[
            "work",
            "echo",
            "--listen",
            "127.0.0.1:0",
            "--store",
            "NEW_STORE",
        ],
    )
    .goes_on(submit, 3),
    Case::new(
        "work, failed",
        &["work", "echo", "--listen", "USED", "--store", "NEW_STORE"],
    )
    .fails(8),
    Case::new("pause", &["pause", "request-1", "-t", "LISTENER"]),
    Case::new("pause, failed", &["pause", "cat-1", "-t", "SERVED"]).fails(1),
    Case::new("resume", &["resume", "LISTENER", "request-1"]),
    Case::new("resume, failed", &["resume", "cat-1", "-t", "SERVED"]).fails(1),
    Case::new("abort", &["abort", "request-1", "-t", "LISTENER"]),
    Case::new("abort, failed", &["abort", "cat-1", "-t", "SERVED"]).fails(1),
    Case::new("signal", &["signal", "LISTENER", "request-1", "7"]),
    Case::new("signal, failed", &["signal", "request-1", "-t", "CLOSED"]).fails(3),
    Case::new("sub", &["sub", "-t", "SERVED", "clock:*", "-n", "1"]).table(),
    Case::new("sub, failed", &["sub", "-t", "SERVED", "nacp:internal:*:*"])
        .fails(1)
        .table(),
    Case::new("emit", &["emit", "-t", "LISTENER"]).input(b"a:b 1\na:c {\"x\":2}\n"),
    Case::new("emit, failed", &["emit", "-t", "CLOSED", "a:b"]).fails(3),
    Case::new("serve", &["serve", "127.0.0.1:0"]).goes_on(visit, 3),
    Case::new("serve, failed", &["serve", "USED"]).fails(8),
    Case::new(
        "serve, with a store that cannot be",
        &["serve", "127.0.0.1:0", "--store", "/dev/null/jobs"],
    )
    .fails(8),
    Case::new("gateway", &["gateway", "CONFIG"]).goes_on(|_| (), 1),
    Case::new(
        "hub",
        &["hub", "CONFIG", "--store", "NEW_STORE", "--job", "train"],
    )
    .goes_on(|_| (), 1),
    Case::new("hub, failed", &["hub", "CONFIG"]).fails(2),
    Case::new("gateway, a look", &["gateway", "CONFIG", "--check"]),
    Case::new("gateway, failed", &["gateway", "/dev/null"]).fails(2),
    Case::new("ls", &["ls", "GATEWAY"]).table(),
    Case::new("ls, of an app", &["ls", "SERVED"]).table(),
    Case::new("ls, failed", &["ls", "CLOSED"]).fails(3).table(),
    Case::new("bench", &["bench", "rtt", "SERVED", "-d", "5ms"]).table(),
    Case::new("bench, failed", &["bench", "rtt", "CLOSED"])
        .fails(3)
        .table(),
    Case::new("proxy", &["proxy", "127.0.0.1:0", "SERVED"]).goes_on(pass, 3),
    Case::new("proxy, failed", &["proxy", "USED", "127.0.0.1:1"]).fails(8),
    Case::new("console", &["console", "SERVED"]).goes_on(|_| (), 1),
    Case::new(
        "console, failed",
        &["console", "SERVED", "--auth-file", "/dev/null/secret"],
    )
    .fails(8),
    Case::new("explain", &["explain", "appId-in-use"]).table(),
    Case::new("explain, a code", &["explain", "4"]).table(),
    Case::new("explain, failed", &["explain", "appid-in-us"])
        .fails(2)
        .table(),
    Case::new("spool", &["spool", "SPOOL"]).table(),
    Case::new("spool, letters", &["spool", "SPOOL", "--dead-letters"]).table(),
    Case::new("spool, failed", &["spool", "FOLDER"])
        .fails(8)
        .table(),
    Case::new("keys", &["keys", "--dir", "FOLDER"]),
    Case::new("keys, failed", &["keys", "worker", "--dir", "/dev/null"]).fails(8),
    Case::new("completions", &["completions", "bash"]),
    Case::new("completions, failed", &["completions", "tcsh"]).fails(2),
    Case::new("ping", &["ping", "SERVED", "-n", "2", "-i", "1ms"]).table(),
    Case::new("ping, failed", &["ping", "CLOSED"])
        .fails(3)
        .table(),
    Case::new("check", &["check", "SERVED", "-w", "1h", "-c", "2h"]),
    Case::new("check, warning", &["check", "SERVED", "-w", "1ns"]),
    Case::new("check, failed", &["check", "CLOSED"]).fails(3),
    Case::new("watch", &["watch", "SERVED", "-n", "1"]).table(),
    Case::new("watch, failed", &["watch", "CLOSED"])
        .fails(3)
        .table(),
    Case::new("top", &["top", "SERVED", "--once"]).table(),
    Case::new("top, failed", &["top", "CLOSED", "--once"])
        .fails(3)
        .table(),
    Case::new("decode", &["decode", "-x", "a1616101 01"]),
    Case::new("decode, failed", &["decode", "-x", "a161"]).fails(7),
    Case::new("upgrade-store", &["upgrade-store", "OLD_STORE"]),
    Case::new("upgrade-store, failed", &["upgrade-store", "NEW_STORE"]).fails(8),
    Case::new("man", &["man"]),
    Case::new("man, failed", &["man", "--dir", "/dev/null/man"]).fails(8),
];

/// On Windows, a test cannot send Ctrl-C to one process, and there is neither `/dev/null` nor `cat`.
fn runnable() -> impl Iterator<Item = &'static Case> {
    CASES.iter().filter(|case| {
        let has_device = case.args.iter().any(|arg| arg.starts_with("/dev/"));
        cfg!(unix) || case.goes_on.is_none() && case.program().is_empty() && !has_device
    })
}

/// The peers that the cases meet.
struct World {
    /// It does a job all the time.
    served: Served,
    gateway: Served,
    farm: Farm,
    /// It has no worker.
    hub: Farm,
    /// One at each of them.
    apps: [Child; 2],
    spool: String,
    listener: String,
    closed: String,
}

impl World {
    fn new() -> Self {
        let listener = server(|stream| {
            let mut peer = FakePeer::new(stream, "listener");
            let Some(app) = peer.accept() else { return };
            for pattern in ["a:b", "a:c"] {
                let target_sub_name = pattern.into();
                peer.send(&app, Body::Subscribe { target_sub_name });
            }
            peer.serve_heartbeats();
        });
        let hub = Farm::new();
        std::fs::write(hub.path("in"), "a").unwrap();
        hub.ok("submit train in --lines --batch june");
        let served = Served::start();
        let gateway = Served::gateway("gateway");
        let apps = [
            counting(&served.target, "studio", 3_600_000),
            linked(&gateway.target, "studio"),
        ];
        let spool = folder();
        Spooler::example(&spool);
        Self {
            spool,
            served,
            gateway,
            farm: Farm::with_history(),
            hub,
            apps,
            listener: format!("listener@{listener}"),
            closed: closed_port().to_string(),
        }
    }

    fn args(&self, case: &Case) -> Vec<String> {
        let arg = |arg: &&str| match *arg {
            // The proxy is asked for an address, the others for a target.
            "SERVED" if case.command() == "proxy" => self.served.address().to_owned(),
            "SERVED" => self.served.target.clone(),
            "USED" => self.served.address().to_owned(),
            "LISTENER" => self.listener.clone(),
            "CLOSED" => self.closed.clone(),
            "GATEWAY" => self.gateway.target.clone(),
            "FARM" => self.farm.target.clone(),
            "HUB" => self.hub.target.clone(),
            "FAILED" => {
                // Waits for the end of an earlier retry.
                self.farm.ok("logs -f run-8");
                "run-8".to_owned()
            }
            "SPOOL" => self.spool.clone(),
            "FOLDER" => folder(),
            "NEW_STORE" => folder() + "/jobs.redb",
            "OLD_STORE" => old_store(),
            "CONFIG" => config(),
            other => other.to_owned(),
        };
        let extra = (case.command() == "probe").then_some(&NEVER_SLOW);
        case.args.iter().chain(extra).map(arg).collect()
    }

    /// Runs a case to its end, or until it has printed enough.
    fn run(&self, case: &Case, form: &[&str]) -> Run {
        let mut command = command();
        command
            .args(self.args(case))
            .args(form)
            .args(case.program());
        if !case.input.is_empty() {
            command.stdin(Stdio::piped());
        }
        let mut child = command.spawn().unwrap();
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(case.input).unwrap();
        }
        let Some((meets, lines)) = case.goes_on else {
            return finish(child);
        };
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut text = String::new();
        stdout.read_line(&mut text).unwrap();
        let begins_with = text.clone();
        if !begins_with.is_empty() {
            meets(&address_in(&begins_with));
            let lines = if form.is_empty() { 1 } else { lines };
            for _ in 1..lines {
                stdout.read_line(&mut text).unwrap();
            }
            signal(child.id(), "INT");
        }
        std::io::Read::read_to_string(&mut stdout, &mut text).unwrap();
        let run = finish(child);
        Run {
            stdout: text,
            ..run
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for app in &mut self.apps {
            app.kill().unwrap();
            app.wait().unwrap();
        }
    }
}

/// Returns a new directory, which is removed when the calling thread ends.
pub(crate) fn folder() -> String {
    thread_local!(static MADE: RefCell<Vec<TempDir>> = const { RefCell::new(Vec::new()) });
    let folder = TempDir::with_prefix("nacp-cli-folder-").unwrap();
    let path = folder.path().display().to_string();
    MADE.with_borrow_mut(|made| made.push(folder));
    path
}

/// A worker's store of 0.2.0.
fn old_store() -> String {
    let path = format!("{}/jobs.redb", folder());
    let packed = File::open("../tests/compat/store/0.2.0/killed.redb.gz").unwrap();
    std::io::copy(
        &mut GzDecoder::new(packed),
        &mut File::create(&path).unwrap(),
    )
    .unwrap();
    path
}

/// The file of a gateway.
fn config() -> String {
    let path = format!("{}/gateway.toml", folder());
    std::fs::write(&path, "listen = [\"127.0.0.1:0\"]\neverybody = true\n").unwrap();
    path
}

/// Where something listens, by the first line that it printed in whatever form.
fn address_in(line: &str) -> String {
    let port = line.split("127.0.0.1:").nth(1).unwrap();
    let digits: String = port.chars().take_while(char::is_ascii_digit).collect();
    format!("127.0.0.1:{digits}")
}

/// A visitor that comes and goes.
fn visit(address: &str) {
    let visit = run(&["probe", "--as", "visitor", address]);
    assert_eq!(visit.code, 0, "{visit:?}");
}

/// A connection through a proxy.
fn pass(address: &str) {
    // Without the app's name it would take two.
    visit(&format!("nacp-cli-serve@{address}"));
}

fn submit(address: &str) {
    assert_eq!(
        run(&["call", address, "echo", "--job-key", "k"]).stdout,
        "{}\n"
    );
}

fn expected(case: &Case) -> i32 {
    if matches!(case.command(), "gateway" | "hub" | "work") {
        // A service that was told to end has ended well.
        case.code
    } else if case.goes_on.is_some() {
        130
    } else {
        case.code
    }
}

#[test]
fn every_command_is_in_the_table_going_well_and_failing() {
    for command in commands() {
        let of_it = || CASES.iter().filter(|case| case.command() == command);
        assert!(of_it().any(|case| case.code == 0), "{command} is missing");
        assert!(of_it().any(|case| case.code != 0), "{command} never fails");
    }
}

#[test]
fn for_people_results_are_on_standard_output_words_on_standard_error_and_nothing_is_coloured() {
    let world = World::new();
    for case in runnable() {
        let run = world.run(case, &[]);
        assert_eq!(run.code, expected(case), "{}: {run:?}", case.name);
        if case.code == 0 {
            assert!(!run.stdout.is_empty(), "{}: {run:?}", case.name);
            assert!(!run.stderr.contains("error:"), "{}: {run:?}", case.name);
        } else {
            assert!(run.stderr.contains("error: "), "{}: {run:?}", case.name);
            assert!(!run.stdout.contains("error: "), "{}: {run:?}", case.name);
        }
        for text in [&run.stdout, &run.stderr] {
            assert!(!text.contains('\u{1b}'), "{}: {run:?}", case.name);
            assert!(!text.contains("panicked"), "{}: {run:?}", case.name);
        }
    }
}

/// All but `mcp`, whose output is a protocol of its own: that is tested in `js`, by a client of it. `demo` takes ten
/// seconds, and has its own tests.
fn commands() -> impl Iterator<Item = String> {
    let all = help::commands()
        .into_iter()
        .chain(help::UNLISTED.map(str::to_owned));
    all.filter(|name| name != "mcp" && name != "demo")
}

/// What differs from run to run, made alike.
pub(crate) const FILTERS: [(&str, &str); 21] = [
    // Linux and macOS number this error differently.
    (r"in use \(os error \d+\)", "in use (os error NUMBER)"),
    (r#"("resumed": ?true,\s*"replayed": ?)\d+"#, "${1}NUMBER"),
    (r#"/[^ "]*nacp-cli-folder-[0-9A-Za-z]+"#, "FOLDER"),
    (r#"("id": ?)"[0-9a-f-]{36}""#, r#"$1"ID""#),
    (r"127\.0\.0\.1:\d+", "127.0.0.1:PORT"),
    ("PORT/[0-9a-f]{32}/", "PORT/TOKEN/"),
    (r"nacp-cli-[0-9a-f]{12}\b", "nacp-cli-RANDOM"),
    (r"\d\d\d\d-\d\d-\d\dT[0-9:.]+Z", "TIME"),
    (r"median \d+\.\d+", "median TIME"),
    (r"\d+\.\d+ ?(ms|µs)\b", "TIME ms"),
    // A whole number has no fraction.
    (r"took \d+ ms", "took TIME ms"),
    (r"took \d+(\.\d+)?(ns|µs|ms|s)", "took TIME"),
    (r#"("(?:[a-z0-9]+_)*ms": ?)\d+(\.\d+)?(e-\d+)?"#, "${1}TIME"),
    (
        r#"("(?:seconds|(?:mib_|in_|out_)?per_second)": ?)\d+(\.\d+)?"#,
        "${1}NUMBER",
    ),
    (r#"("messages_(?:in|out)": ?)\d+"#, "${1}NUMBER"),
    // It follows from the memory of the machine.
    (r#"("max_message_bytes": ?)\d+"#, "${1}NUMBER"),
    (r#"("(?:sent|received)": ?)\d{3,}"#, "${1}NUMBER"),
    (r#"("count": ?)\d+(,\s*"per_second)"#, "${1}NUMBER$2"),
    (
        r#"("app": ?"nacp-cli-serve",\s*"name": ?"clock:tick",\s*"payload": ?)\d+"#,
        "${1}NUMBER",
    ),
    (r#"("script": ?)".*""#, r#"$1"SCRIPT""#),
    (r#"("page": ?)".*""#, r#"$1"PAGE""#),
];

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn as_json_every_command_prints_documents_that_are_described_and_stay_as_they_are() {
    let page = include_str!("../../docs/json.md");
    // These are printed in the tests of their commands.
    let elsewhere = ["demo", "top-frame", "watch-message"];
    let mut met = BTreeSet::from(elsewhere.map(|name| format!("nacp-cli/{name}/1")));
    let world = World::new();
    // Compiling the filters takes longer than running a command, so it is done once.
    let mut settings = Settings::clone_current();
    settings.set_filters(FILTERS.to_vec());
    settings.set_omit_expression(true);
    for command in commands() {
        let mut shown = String::new();
        for case in CASES.iter().filter(|case| case.command() == command) {
            for form in [&["--json"][..], &["-o", "ndjson"]] {
                let run = world.run(case, form);
                assert_eq!(run.code, expected(case), "{}: {run:?}", case.name);
                for document in documents_of(case, form, &run) {
                    let schema = document["schema"].as_str().unwrap();
                    check_fields(page, schema, &document);
                    met.insert(schema.to_owned());
                }
                let (args, form) = (case.args.join(" "), form.join(" "));
                shown += &format!("$ nacp-cli {args} {form}\n{}\n", run.stdout);
            }
        }
        settings.bind(|| assert_snapshot!(command, shown));
    }
    assert_eq!(met, schemas(page));
}

/// The documents of a run, which are well-formed and tell its exit code.
fn documents_of(case: &Case, form: &[&str], run: &Run) -> Vec<Value> {
    let name = case.name;
    let documents = if form == ["--json"] && case.goes_on.is_none() && !is_stream(case) {
        vec![run.json()]
    } else {
        run.json_lines()
    };
    assert!(!documents.is_empty(), "{name}: {run:?}");
    for document in &documents {
        let schema = document["schema"].as_str().unwrap();
        assert!(schema.starts_with("nacp-cli/"), "{name}: {schema}");
    }
    let last = documents.last().unwrap();
    if !is_stream(case) || run.code != 0 {
        assert_eq!(last["exit"], run.code, "{name}: {run:?}");
        assert_eq!(last["ok"], run.code == 0, "{name}: {run:?}");
        assert_eq!(last["error"].is_object(), run.code != 0, "{name}: {run:?}");
    }
    documents
}

/// Whether it prints a document for each thing that happens.
fn is_stream(case: &Case) -> bool {
    let streams = [
        "work", "console", "sub", "serve", "proxy", "gateway", "hub", "watch", "results",
    ];
    streams.contains(&case.command()) && !case.args.contains(&"--check")
        || case.args.contains(&"--dead-letters")
}

#[test]
fn a_table_has_a_head_and_rows_and_who_has_none_refuses_it() {
    let world = World::new();
    for case in runnable() {
        if case.has_table {
            let run = world.run(case, &["-o", "csv"]);
            assert_eq!(run.code, expected(case), "{}: {run:?}", case.name);
            let columns: Vec<_> = run.stdout.lines().map(columns).collect();
            assert!(columns.iter().all(|count| *count == columns[0]), "{run:?}");
            assert!(
                columns.len() > 1 || case.code != 0,
                "{}: {run:?}",
                case.name
            );
        } else if case.code == 0 {
            let refused = run(&with(
                &world.args(case),
                &[&["-o", "csv"], case.program()].concat(),
            ));
            assert_eq!(refused.code, 2, "{}: {refused:?}", case.name);
            assert_eq!(refused.stdout, "", "{}", case.name);
            let said = format!("error: {} does not support csv output\n", case.command());
            assert!(refused.stderr.starts_with(&said), "{refused:?}");
        }
    }
}

/// How many cells a row has; a comma inside of quotes is none.
fn columns(row: &str) -> usize {
    let outside = row.split('"').step_by(2);
    1 + outside.map(|part| part.matches(',').count()).sum::<usize>()
}

fn with<'a>(args: &'a [String], more: &[&'a str]) -> Vec<&'a str> {
    let args = args.iter().map(String::as_str);
    args.chain(more.iter().copied()).collect()
}

/// A command only passes the error on, and one place decides what it means. So each format meets one kind of error.
#[test]
fn a_closed_pipe_is_success_and_a_full_disk_an_error_for_every_client() {
    let world = World::new();
    let clients = runnable().filter(|case| case.code == 0 && !case.is_service());
    for case in clients {
        let forms: [&[&str]; 3] = [&[], &["--json"], &["-o", "csv"]];
        for form in &forms[..if case.has_table { 3 } else { 2 }] {
            let full = unwritable();
            let run = world.run_into(case, form, full);
            assert_eq!(run.code, 8, "{} {form:?}: {run:?}", case.name);
            assert!(run.stderr.contains("cannot write the output"), "{run:?}");
        }
        let (reader, closed) = std::io::pipe().unwrap();
        drop(reader);
        let run = world.run_into(case, &["-o", "ndjson"], closed);
        assert_eq!(run.code, 0, "{}: {run:?}", case.name);
        assert!(!run.stderr.contains("panicked"), "{}: {run:?}", case.name);
        assert!(!run.stderr.contains("error:"), "{}: {run:?}", case.name);
    }
}

#[test]
fn a_closed_pipe_hides_no_failure() {
    let world = World::new();
    for case in runnable().filter(|case| case.code != 0 && !case.is_service()) {
        for form in [&[][..], &["--json"]] {
            let run = world.run_into(
                case,
                form,
                std::io::pipe().map(|(_, closed)| closed).unwrap(),
            );
            assert_eq!(run.code, case.code, "{} {form:?}: {run:?}", case.name);
        }
    }
}

impl World {
    /// Runs a case whose output goes where nothing can be written.
    fn run_into(&self, case: &Case, form: &[&str], into: impl Into<Stdio>) -> Run {
        let mut command = command();
        command
            .args(self.args(case))
            .args(form)
            .args(case.program())
            .stdout(into);
        if !case.input.is_empty() {
            command.stdin(Stdio::piped());
        }
        let mut child = command.spawn().unwrap();
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(case.input).unwrap();
        }
        finish(child)
    }
}

/// Returns the schemas that the page about JSON describes.
fn schemas(page: &str) -> BTreeSet<String> {
    let words = page.split(|c: char| !c.is_ascii_alphanumeric() && !"-/".contains(c));
    let schemas = words.filter(|word| word.starts_with("nacp-cli/") && word.ends_with("/1"));
    schemas.map(str::to_owned).collect()
}

/// Names from elsewhere are no fields: what a call answers, and what an app is called.
pub(crate) fn check_fields(page: &str, schema: &str, value: &Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let is_told = page.contains(&format!("`{name}`"));
                assert!(is_told, "{name} of {schema} is not in the page");
                let is_theirs = matches!(
                    name.as_str(),
                    "result" | "payload" | "item" | "value" | "progress" | "argument"
                );
                if !is_theirs && !matches!(name.as_str(), "abilities" | "jobs") {
                    check_fields(page, schema, value);
                }
            }
        }
        Value::Array(items) => items
            .iter()
            .for_each(|item| check_fields(page, schema, item)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
