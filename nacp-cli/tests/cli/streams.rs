//! `call --pipe`, and other calls of jobs with streams.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use nacp::hub::HubConfig;
use nacp::jobs::Interrupted;
use nacp::store::JobStore;
use nacp::stream::{Receiver, Sender, StreamError};
use nacp::{Builder, HandlerError, JobContext};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::support::native::NativePeer;
use crate::support::relay::Relay;
use crate::support::system::unwritable;
use crate::support::terminal::Terminal;
use crate::support::{Run, Served, command, finish, run, signal};

pub(crate) async fn cat(
    _: JobContext,
    (): (),
    input: Receiver<Bytes>,
    output: Sender<Bytes>,
) -> Result<(), StreamError> {
    output.send_from(input).await
}

async fn rows(_: JobContext, fails: bool, mut output: Sender<Value>) -> Result<u8, HandlerError> {
    output.send(json!({"n": 1})).await?;
    output.send(json!("two")).await?;
    if fails {
        Err("no third row".into())
    } else {
        Ok(2)
    }
}

const ROWS: &str = "{\"n\":1}\n\"two\"\n";

/// Reads one item, and reports on it in every way but a stream.
async fn first(ctx: JobContext, (): (), mut input: Receiver<Bytes>) -> Result<bool, HandlerError> {
    let item = input.recv().await?;
    ctx.progress(&"read")?;
    ctx.part(&1).await?;
    Ok(item.is_some())
}

/// Sends some bytes, and then ignores its streams.
async fn hold(
    ends: mpsc::Sender<Interrupted>,
    ctx: JobContext,
    size: usize,
    _input: Receiver<Bytes>,
    mut output: Sender<Bytes>,
) -> Result<(), StreamError> {
    let sent = output.send(vec![b'x'; size].into()).await;
    ends.send(ctx.interrupted().await).unwrap();
    sent
}

struct Worker {
    peer: NativePeer,
    ends: mpsc::Receiver<Interrupted>,
}

impl Worker {
    fn new() -> Self {
        Self::with(|app| app)
    }

    fn with(configure: impl FnOnce(Builder) -> Builder) -> Self {
        let (ended, ends) = mpsc::channel();
        let peer = NativePeer::start("worker", |app| {
            configure(app)
                .job("cat", cat)
                .job("rows", rows)
                .job("first", first)
                .job("hold", (ended, hold))
        });
        Self { peer, ends }
    }

    fn pipe(&self, args: &str) -> Command {
        pipe(&self.peer.target(), args)
    }

    fn assert_aborted(&self) {
        let end = self.ends.recv_timeout(Duration::from_secs(30));
        assert_eq!(end, Ok(Interrupted::Aborted));
    }
}

fn pipe(target: &str, args: &str) -> Command {
    let mut call = command();
    call.args(["call", "--pipe", "-t", target])
        .args(args.split(' '));
    call
}

fn complete(call: &mut Command) -> Run {
    finish(call.spawn().unwrap())
}

fn outcome(run: &Run) -> (i32, &str, &str) {
    (run.code, &run.stdout, &run.stderr)
}

fn file_of(bytes: &[u8]) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    file.rewind().unwrap();
    file
}

fn next_byte(child: &mut Child) -> u8 {
    let mut byte = [0];
    child
        .stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut byte)
        .unwrap();
    byte[0]
}

/// Starts `cat`, and waits until one byte has come back. The input stays open.
fn echoing(target: &str, args: &str) -> Child {
    let mut child = pipe(target, args).stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.as_mut().unwrap().write_all(b"a").unwrap();
    assert_eq!(next_byte(&mut child), b'a');
    child
}

fn assert_copies(call: &mut Command, size: usize) {
    let bytes: Vec<u8> = (0..size).map(|at| (at % 257) as u8).collect();
    let copy = NamedTempFile::new().unwrap();
    let run = complete(call.stdin(file_of(&bytes)).stdout(copy.reopen().unwrap()));
    assert_eq!(outcome(&run), (0, "", ""));
    assert!(fs::read(copy).unwrap() == bytes, "{size} bytes");
}

#[test]
fn cat_returns_any_bytes_whatever_its_argument() {
    let served = Served::start();
    for (args, size) in [("cat", 0), ("cat null", 1), ("cat [1,{}]", 1_000_000)] {
        assert_copies(&mut pipe(&served.target, args), size);
    }
}

#[test]
fn input_is_divided_to_fit_the_limit_of_the_worker() {
    let worker = Worker::with(|app| app.max_message_bytes(64 << 10));
    assert_copies(&mut worker.pipe("cat"), 200_000);
}

#[test]
fn other_items_are_json_lines_and_the_result_is_on_stderr() {
    let worker = Worker::new();
    assert_eq!(
        outcome(&complete(&mut worker.pipe("rows false"))),
        (0, ROWS, "result: 2\n")
    );
    assert_eq!(
        outcome(&complete(&mut worker.pipe("rows false -q"))),
        (0, ROWS, "")
    );
}

#[test]
fn a_failure_follows_the_items_before_it() {
    let worker = Worker::new();
    let run = complete(&mut worker.pipe("rows true"));
    assert_eq!(outcome(&run), (1, ROWS, "error: failed: no third row\n"));
}

#[test]
fn a_job_without_input_leaves_stdin_unread() {
    let (worker, mut stdin) = (Worker::new(), file_of(b"for the script"));
    let run = complete(worker.pipe("rows false").stdin(stdin.try_clone().unwrap()));
    assert_eq!((run.code, stdin.stream_position().unwrap()), (0, 0));
}

#[test]
fn the_command_ends_with_its_job_although_stdin_is_open() {
    let (worker, (stdin, mut writer)) = (Worker::new(), std::io::pipe().unwrap());
    writer.write_all(b"a").unwrap();
    let run = complete(worker.pipe("first").stdin(stdin));
    assert_eq!(outcome(&run), (0, "", "part: 1\nresult: true\n"));
}

#[test]
fn a_closed_or_full_stdout_fails_and_aborts_the_job() {
    let (worker, file) = (Worker::new(), NamedTempFile::new().unwrap());
    let (_, closed) = std::io::pipe().unwrap();
    let read_only = File::open(&file).unwrap();
    for stdout in [closed.into(), unwritable(), read_only.into()] {
        let run = complete(worker.pipe("hold 2000000").stdout(stdout));
        assert_eq!(run.code, 8, "{run:?}");
        assert!(
            run.stderr
                .starts_with("error: output: cannot write the output: "),
            "{run:?}"
        );
        worker.assert_aborted();
    }
}

#[test]
fn an_unreadable_stdin_fails_and_aborts_the_job() {
    let (worker, file) = (Worker::new(), NamedTempFile::new().unwrap());
    let write_only = File::create(&file).unwrap();
    let run = complete(worker.pipe("hold 0").stdin(write_only));
    assert_eq!(run.code, 8, "{run:?}");
    assert!(
        run.stderr
            .starts_with("error: input: cannot read standard input: "),
        "{run:?}"
    );
    worker.assert_aborted();
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_aborts_the_job_while_stdin_and_stdout_block() {
    let worker = Worker::new();
    let mut child = worker
        .pipe("hold 2000000")
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    assert_eq!(next_byte(&mut child), b'x');
    let _blocked = (child.stdin.take(), child.stdout.take());
    signal(child.id(), "INT");
    assert_eq!(outcome(&finish(child)), (130, "", "interrupted\n"));
    worker.assert_aborted();
}

#[test]
fn the_timeout_limits_an_outage_but_no_wait_for_stdin_or_stdout() {
    let (served, doomed) = (Served::start(), Served::start());
    let mut idle = echoing(&served.target, "cat --timeout 4s");
    let mut blocked = pipe(&served.target, "cat --timeout 4s");
    let mut blocked = blocked
        .stdin(file_of(&vec![b'x'; 2_000_001]))
        .spawn()
        .unwrap();
    assert_eq!(next_byte(&mut blocked), b'x');

    let relay = Relay::to(doomed.address().to_owned());
    let mut cut = echoing(&relay.address.to_string(), "cat --timeout 4s -q");
    let _open = cut.stdin.take();
    relay.redirect(String::new());
    drop(doomed);
    let error =
        "error: nacp-cli-serve has been offline for 4s\nhint: increase --timeout to wait longer\n";
    assert_eq!(outcome(&finish(cut)), (6, "", error));

    // Both have waited for longer than that outage.
    idle.stdin.take().unwrap().write_all(b"b").unwrap();
    assert_eq!(outcome(&finish(idle)), (0, "b", ""));
    let blocked = finish(blocked);
    assert_eq!((blocked.code, blocked.stdout.len()), (0, 2_000_000));
}

#[test]
fn a_restart_of_the_worker_is_a_lost_link() {
    let (old, new) = (Served::start(), Served::start());
    let relay = Relay::to(old.address().to_owned());
    let mut child = echoing(&relay.address.to_string(), "cat -q");
    let _open = child.stdin.take();
    relay.redirect(new.address().to_owned());
    drop(old);
    let run = finish(child);
    let error = "error: the app has restarted, or dropped the link after the grace period or at its memory_max (session-lost)";
    assert_eq!((run.code, run.stderr.lines().next()), (6, Some(error)));
}

#[test]
fn a_queued_job_shows_its_position() {
    let worker = Worker::with(|app| app.job("single", cat).at_most(1));
    let mut running = echoing(&worker.peer.target(), "single");
    let mut queued = worker.pipe("single").stdin(file_of(b"b")).spawn().unwrap();
    let mut notes = BufReader::new(queued.stderr.take().unwrap()).lines();
    assert_eq!(notes.next().unwrap().unwrap(), "queued, position 1");
    drop(running.stdin.take());
    assert_eq!(outcome(&finish(running)), (0, "", ""));
    assert_eq!(outcome(&finish(queued)), (0, "b", ""));
}

#[test]
#[cfg_attr(windows, ignore = "needs a pseudo-terminal")]
fn a_terminal_shows_a_progress_line_until_it_gets_output() {
    let (open, gate) = tokio::sync::watch::channel(());
    let gated = async |mut gate: tokio::sync::watch::Receiver<()>,
                       ctx: JobContext,
                       (): (),
                       mut output: Sender<Bytes>| {
        ctx.progress(&"searching").unwrap();
        gate.changed().await.unwrap();
        output.send("found".into()).await
    };
    let peer = NativePeer::start("worker", |app| app.job("find", (gate, gated)));
    let mut terminal = Terminal::start(&["call", &peer.target(), "find", "--pipe"]);
    terminal.wait_for("sent 0 B, received 0 B \"searching\"");
    open.send(()).unwrap();
    assert_eq!(terminal.finish(), (0, "found".to_owned()));
}

#[test]
fn what_cannot_apply_to_a_pipe_is_a_usage_error() {
    let served = Served::start();
    for args in [
        "cat -",
        "cat @-",
        "cat --json",
        "cat -o ndjson",
        "cat --detach",
        "cat --job-key k",
        "cat --batch b",
        "cat --priority 1",
        "cat --delay 1s",
        "cat --start-at 2030-01-31T02:00:00Z",
        "cat --after b",
        "cat --after-any b",
        "cat --concurrency-key k",
        "echo",
    ] {
        let run = complete(&mut pipe(&served.target, args));
        assert_eq!(run.code, 2, "{args}: {run:?}");
        assert!(run.stderr.contains("--pipe"), "{args}: {run:?}");
    }
}

#[test]
fn a_plain_call_prints_the_output_as_parts() {
    let worker = Worker::new();
    let run = run(&["call", &worker.peer.target(), "rows", "false"]);
    assert_eq!(outcome(&run), (0, &*format!("{ROWS}2\n"), ""));
}

#[test]
fn a_plain_call_gets_no_key_for_a_streaming_handler_of_a_hub() {
    let folder = tempfile::tempdir().unwrap();
    let store = JobStore::open(folder.path().join("jobs")).unwrap();
    let hub = Worker::with(|app| app.hub(store, HubConfig::new(["train"])));
    let run = run(&["call", &hub.peer.target(), "rows", "false"]);
    assert_eq!(outcome(&run), (0, &*format!("{ROWS}2\n"), ""));
}

#[test]
fn a_mismatch_is_refused_without_advice_about_hubs() {
    let served = Served::start();
    for (name, flag, reason) in [
        (
            "cat",
            "--job",
            "reads a stream: the caller must open one, as `nacp-cli call --pipe` does",
        ),
        (
            "countdown",
            "--pipe",
            "has no streams: run it without opening any",
        ),
    ] {
        let hint = "nothing was run; `nacp-cli call --help` says when to use --pipe";
        let error = format!("error: refused: the job '{name}' {reason}\nhint: {hint}\n");
        assert_eq!(
            outcome(&run(&["call", &served.target, name, flag])),
            (1, "", &*error)
        );
    }
}
