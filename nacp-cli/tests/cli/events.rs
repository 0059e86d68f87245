//! Jobs started by `call`, and events received by `sub`.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use nacp::proto::{Body, MessageType, Native, Outcome, Payload};
use nacp::{HandlerError, JobContext};

use crate::support::fake_peer::{FakePeer, native};
use crate::support::native::NativePeer;
use crate::support::relay::Relay;
use crate::support::stepped::Stepped;
use crate::support::terminal::Terminal;
use crate::support::{Served, closed_port, command, finish, run, server, signal};

/// What is waited for comes within this time.
const PATIENCE: Duration = Duration::from_secs(30);

type Lines = std::io::Lines<BufReader<ChildStdout>>;

fn start(args: &[&str]) -> (Child, Lines) {
    let mut child = command().args(args).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    (child, lines)
}

fn line(lines: &mut Lines) -> String {
    lines.next().unwrap().unwrap()
}

fn document(lines: &mut Lines) -> Value {
    serde_json::from_str(&line(lines)).unwrap()
}

#[test]
fn call_of_a_job_shows_its_items_and_then_its_answer() {
    let served = Served::start();
    let args = [
        "call",
        "-t",
        &served.target,
        "countdown",
        r#"{"from":2,"ms":1}"#,
    ];
    let human = run(&args);
    assert_eq!(human.code, 0, "{human:?}");
    let items = "{\"left\":2}\n{\"left\":1}\n{\"left\":0}\n";
    assert_eq!(human.stdout, format!("{items}{{\n  \"counted\": 2\n}}\n"));
    let json = run(&[&args[..], &["--json"]].concat()).json();
    assert_eq!(
        (&json["kind"], &json["item_count"]),
        (&json!("job"), &json!(3))
    );
    assert_eq!(
        (&json["missed"], &json["result"]),
        (&json!(0), &json!({"counted": 2}))
    );
    let lines = run(&[&args[..], &["-o", "ndjson"]].concat()).json_lines();
    let schemas: Vec<_> = lines
        .iter()
        .map(|line| line["schema"].as_str().unwrap())
        .collect();
    let item = "nacp-cli/call-item/1";
    assert_eq!(schemas, [item, item, item, "nacp-cli/call/1"]);
    assert_eq!(lines[0]["item"], json!({"left": 2}));
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_aborts_a_job_and_ends_with_130_and_what_has_become_of_it() {
    let served = Served::start();
    let argument = r#"{"from":1000000,"ms":1}"#;
    let (child, mut lines) = start(&["call", "-t", &served.target, "countdown", argument]);
    assert_eq!(line(&mut lines), r#"{"left":1000000}"#);
    signal(child.id(), "INT");
    lines.for_each(drop);
    let run = finish(child);
    assert_eq!(run.code, 130, "{run:?}");
    assert!(run.stderr.contains("told to end"), "{run:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_job_with_a_key_goes_on_without_its_caller_and_is_joined_by_the_next() {
    let served = Served::start();
    let call = |from: &str| {
        let argument = format!(r#"{{"from":{from},"ms":600000}}"#);
        let target = served.target.clone();
        move |more: &[&str]| {
            let call = ["call", &target, "countdown", &argument, "--job-key", "c1"];
            start(&[&call[..], more].concat())
        }
    };
    let (first, mut lines) = call("7")(&[]);
    assert_eq!(line(&mut lines), r#"{"left":7}"#);
    signal(first.id(), "INT");
    let left = finish(first);
    assert_eq!(left.code, 130, "{left:?}");
    assert!(left.stderr.contains("the job keeps running"), "{left:?}");

    let (other, lines) = call("8")(&[]);
    lines.for_each(drop);
    let refused = finish(other);
    assert_eq!(refused.code, 1, "{refused:?}");
    let told = "refused: key-in-use: the job with this key has another argument\nhint: to join that job, pass the same";
    assert!(refused.stderr.contains(told), "{refused:?}");

    let (second, mut lines) = call("7")(&["--as", "second"]);
    assert_eq!(line(&mut lines), r#"{"left":7}"#);
    // Without an argument it is joined whatever that is.
    let join = ["call", &served.target, "countdown", "--job-key", "c1"];
    let (third, mut joined) = start(&join);
    assert_eq!(line(&mut joined), r#"{"left":7}"#);
    let told = run(&["signal", &served.target, "c1", "0"]);
    assert_eq!(told.stdout, "signalled countdown c1\n", "{told:?}");
    let ended = run(&["abort", &served.target, "c1"]);
    assert_eq!(ended.stdout, "aborted countdown c1\n", "{ended:?}");
    lines.for_each(drop);
    assert_eq!(finish(second).code, 1);
    joined.for_each(drop);
    assert_eq!(finish(third).code, 1);
}

/// Goes on until it is aborted.
async fn film(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    ctx.progress_and_wait(&"begun").await?;
    loop {
        ctx.pause_point().await?;
        ctx.next_signal().await;
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn call_tells_whenever_its_job_stands_otherwise() {
    let studio = NativePeer::start("studio", |builder| builder.job("film", film).at_most(1));
    let target = studio.target();
    let call = |key| start(&["call", &target, "film", "--job-key", key]);
    let steer = |done, key| assert_eq!(run(&[done, &target, key]).code, 0);
    let (first, mut lines) = call("one");
    assert_eq!(line(&mut lines), r#""begun""#);

    let (mut second, _lines) = call("two");
    let mut told = BufReader::new(second.stderr.take().unwrap()).lines();
    let mut told = || told.next().unwrap().unwrap();
    assert_eq!(told(), "queued, position 1");
    steer("abort", "one");
    assert_eq!(finish(first).code, 1);
    assert_eq!(told(), "running");
    steer("pause", "two");
    assert_eq!(told(), "paused");
    steer("resume", "two");
    assert_eq!(told(), "running");
    steer("pause", "two");
    assert_eq!(told(), "paused");
    signal(second.id(), "INT");
    let left = "the job stays paused; the same call joins it again";
    assert_eq!(told(), left);
    assert_eq!(finish(second).code, 130);
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn call_tells_when_the_app_of_its_job_is_away() {
    let studio = NativePeer::start("studio", |builder| builder.job("film", film));
    let target = studio.target();
    let (mut call, mut lines) = start(&["call", &target, "film", "--job-key", "one"]);
    assert_eq!(line(&mut lines), r#""begun""#);
    studio.node.terminate_now();
    let mut told = BufReader::new(call.stderr.take().unwrap()).lines();
    assert_eq!(
        told.next().unwrap().unwrap(),
        "studio is offline; reconnecting"
    );
    signal(call.id(), "INT");
    let left = "the job may still be running; the same call joins it again";
    assert_eq!(told.next().unwrap().unwrap(), left);
    assert_eq!(finish(call).code, 130);
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn keys_pause_resume_and_abort_a_job_in_a_terminal() {
    let served = Stepped::start();
    let call = ["call", &served.peer.target(), "countdown"];
    for (more, left) in [
        (&[r#"{"from":9}"#][..], r#"{"left":9}"#),
        // It is looked for before it is started.
        (&["--job-key", "c1"], r#"{"left":5}"#),
    ] {
        let mut terminal = Terminal::start(&[&call[..], more].concat());
        terminal.wait_for("p pause, r resume, a abort");
        terminal.wait_for(left);
        terminal.press("p");
        terminal.wait_for("pause requested");
        terminal.wait_for("paused");
        terminal.press("r");
        terminal.wait_for("resume requested");
        terminal.wait_for("running");
        terminal.press("a");
        let (code, screen, all) = terminal.finish_with_bytes();
        assert_eq!(code, 1, "{screen}");
        assert!(screen.contains("told to end"), "{screen}");
        assert_eq!(all.matches("keys: ").count(), 1, "{all}");
    }
}

#[test]
fn sub_prints_what_a_peer_emits_until_it_has_enough() {
    let served = Served::start();
    let args = ["sub", "-t", &served.target, "clock:*", "-n", "2"];
    let template = ["-n", "1", "--format", "{app}/{name} via {pattern}"];
    // They wait for the same ticks.
    let children = [
        command().args(args).spawn(),
        command().args(args).arg("--json").spawn(),
        command().args(&args[..4]).args(template).spawn(),
    ];
    let [human, json, template] = children.map(|child| finish(child.unwrap()));
    assert_eq!(human.code, 0, "{human:?}");
    let names: Vec<_> = human
        .stdout
        .lines()
        .map(|line| line.split(' ').next().unwrap())
        .collect();
    assert_eq!(names, ["clock:tick", "clock:tick"]);
    assert!(human.stderr.contains("2 events, 0 missed"), "{human:?}");
    let lines = json.json_lines();
    assert_eq!(lines.len(), 2);
    assert_eq!(lines[0]["schema"], "nacp-cli/sub-event/1");
    assert_eq!(
        (&lines[0]["app"], &lines[0]["name"]),
        (&json!("nacp-cli-serve"), &json!("clock:tick"))
    );
    assert_eq!(template.stdout, "nacp-cli-serve/clock:tick via clock:*\n");
}

#[test]
fn sub_stops_after_silence() {
    let served = Served::start();
    let run = run(&[
        "sub",
        "-t",
        &served.target,
        "nothing:here",
        "--idle",
        "100ms",
    ]);
    assert_eq!(run.code, 5, "{run:?}");
    let told = "error: no event arrived within 100ms\nhint: increase --idle to wait longer\n";
    assert!(run.stderr.contains(told), "{run:?}");
}

#[test]
fn the_wildcards_of_other_tools_are_warned_of() {
    let served = Served::start();
    let sub = ["sub", "-t", &served.target, "--idle", "1ms", "clock:>"];
    let told = run(&sub).stderr;
    assert!(told.starts_with("warning: > is not a wildcard"), "{told}");
}

#[test]
fn a_pattern_that_may_not_be_heard_is_refused_with_its_reason() {
    let served = Served::start();
    let run = run(&["sub", "-t", &served.target, "nacp:internal:*:*", "--json"]);
    assert_eq!(run.code, 1, "{run:?}");
    assert_eq!(run.json()["error"]["reason"], "not-exposed");
    let hint = "subscribe to the app's own events; for its warnings, read its log on standard error, or try `nacp-cli serve --watch`";
    assert_eq!(run.json()["error"]["hint"], hint);
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn sub_ends_with_6_when_the_peer_unregisters() {
    let mut served = Served::start();
    let (child, mut lines) = start(&["sub", "-t", &served.target, "clock:*", "--json"]);
    assert_eq!(document(&mut lines)["name"], "clock:tick");
    signal(served.child().id(), "INT");
    lines.for_each(drop);
    let run = finish(child);
    assert_eq!(run.code, 6, "{run:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn sub_survives_a_restart_of_the_peer_and_says_so() {
    // It stays reserved during the restart.
    let address = closed_port().to_string();
    let mut served = Served::start_with(&[&address]);
    let mut sub = command();
    sub.args(["sub", "-t", &served.target, "clock:*", "--json"]);
    let mut child = sub.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    document(&mut lines);
    served.child().kill().unwrap();
    served.child().wait().unwrap();
    let mut note = |what: &str| while !notes.next().unwrap().unwrap().contains(what) {};
    note("is offline; reconnecting");
    let _again = Served::start_with(&[&address]);
    note("is online again, with a new session");
    assert_eq!(document(&mut lines)["name"], "clock:tick");
    signal(child.id(), "INT");
    lines.for_each(drop);
    assert_eq!(finish(child).code, 130);
}

#[test]
fn sub_reports_a_cut_that_ends_it_while_its_output_is_blocked() {
    // With another name, a slow answer would make the CLI probe for a gateway on a second connection.
    let (address, next) = FakePeer::listen("gateway");
    let args = ["sub", "-t", &format!("gateway@{address}"), "a:b", "--json"];
    let mut child = command().args(args).spawn().unwrap();
    let info = |link| native(link, 2);
    let mut peer = next();
    let own = peer.accept_as(&info(0)).unwrap();
    let subscribe = peer.expect(MessageType::Subscribe);
    peer.answer(&subscribe, Outcome::Ok, Payload::empty());
    let larger_than_a_pipe = Body::Notify {
        parent_id: subscribe.id,
        target_sub_name: "a:b".into(),
        hit_sub_name: "a:b".into(),
        payload: Payload::new(&"x".repeat(1 << 19)).unwrap(),
        seq: None,
        joined: None,
    };
    peer.send(&own, larger_than_a_pipe);
    let stdout = child.stdout.as_mut().unwrap();
    stdout.read_exact(&mut [0]).unwrap();
    drop(peer);

    let mut peer = next();
    peer.accept_as(&info(1));
    let subscribe = peer.expect(MessageType::Subscribe);
    let why = Some("limit-reached".into());
    peer.answer(&subscribe, Outcome::NotOk { why }, Payload::empty());
    peer.expect(MessageType::Ack);
    std::thread::spawn(move || peer.serve(|_| None));
    let run = finish(child);
    let notes: Vec<_> = run
        .stderr
        .lines()
        .filter(|line| line.starts_with("gateway is"))
        .collect();
    assert_eq!(
        (run.code, &*notes),
        (
            1,
            &[
                "gateway is offline; reconnecting",
                "gateway is online again, with a new session"
            ][..]
        ),
        "{}",
        run.stderr
    );
}

#[test]
fn sub_says_that_it_is_forgotten_where_the_peer_is_the_same_instance() {
    let connections = AtomicU8::new(0);
    let address = server(move |stream| {
        let nth = connections.fetch_add(1, Ordering::SeqCst);
        let mut peer = FakePeer::new(stream, "forgetful");
        peer.accept_as(&native(nth, Native::WIRE));
        if nth > 0 {
            peer.refuse_subscriptions("limit-reached");
            return peer.serve(|_| None);
        }
        while let Some(message) = peer.recv() {
            peer.ack(&message);
            if matches!(message.body, Body::Subscribe { .. }) {
                peer.answer(&message, Outcome::Ok, Payload::empty());
                // The end of the connection must not overtake the answer.
                while peer
                    .recv()
                    .is_some_and(|next| !matches!(next.body, Body::Ack { .. }))
                {}
                return;
            }
        }
    });
    let target = format!("forgetful@{address}");
    let run = run(&["sub", "-t", &target, "clock:*", "--json"]);
    let back = "forgetful is online again, with a new session\n";
    assert!(run.stderr.contains(back), "{run:?}");
    assert_eq!(run.stderr.matches("is online again").count(), 1, "{run:?}");
    assert_eq!(run.code, 1, "{run:?}");
    let error = &run.json()["error"];
    assert_eq!(error["reason"], "limit-reached");
    let message = "clock:* has ended: forgetful refused the resubscription: limit-reached";
    assert_eq!(error["message"], message);
    assert_eq!(run.stderr.matches(message).count(), 1, "{run:?}");
}

#[test]
fn sub_tells_a_pattern_that_is_refused_after_a_restart_and_goes_on_with_the_others() {
    let first = NativePeer::start("narrow", |builder| builder);
    let relay = Relay::to(first.address());
    let target = format!("narrow@{}", relay.address);
    let mut sub = command();
    sub.args(["sub", "-t", &target, "job:done", "job:later"]);
    let mut child = sub
        .args(["-n", "1", "--idle", "30s", "--json"])
        .spawn()
        .unwrap();
    let mut errors = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut told = |what: &str| loop {
        let line = errors.next().unwrap().unwrap();
        if line.contains(what) {
            return line;
        }
    };
    told("listening at narrow");
    let second = NativePeer::start("narrow", |builder| {
        builder.config(|config| config.max_subscriptions(1))
    });
    relay.redirect(second.address());
    first.node.terminate_now();
    drop(first);
    let ended = "job:later has ended: narrow refused the resubscription: limit-reached";
    assert_eq!(told(" has ended"), format!("error: {ended}"));
    assert_eq!(second.node.emit("job:done", &7).unwrap(), 1);
    let run = finish(child);
    assert_eq!(run.code, 1, "{run:?}");
    let lines = run.json_lines();
    assert_eq!(lines.len(), 2, "{run:?}");
    assert_eq!(
        (&lines[0]["name"], &lines[0]["payload"]),
        (&json!("job:done"), &json!(7))
    );
    assert_eq!(
        (&lines[1]["schema"], &lines[1]["exit"]),
        (&json!("nacp-cli/sub/1"), &json!(1))
    );
    assert_eq!(lines[1]["error"]["reason"], "limit-reached");
    assert_eq!(lines[1]["error"]["message"], ended);
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn the_end_of_the_link_is_told_once_however_many_patterns_it_ends() {
    let mut served = Served::start();
    let (child, mut lines) = start(&["sub", "--quiet", "-t", &served.target]);
    assert!(line(&mut lines).starts_with("clock:tick "));
    signal(served.child().id(), "INT");
    lines.for_each(drop);
    let run = finish(child);
    assert_eq!(run.code, 6, "{run:?}");
    let told = "error: the link to nacp-cli-serve is dropped\n";
    assert!(run.stderr.starts_with(told), "{run:?}");
    assert_eq!(run.stderr.matches("error: ").count(), 1, "{run:?}");
}

#[test]
fn a_reader_that_sleeps_slows_the_output_and_not_the_link() {
    let served = Served::start();
    let argument = r#"{"from":3000000,"ms":0}"#;
    let mut call = command();
    call.args([
        "call",
        "-t",
        &served.target,
        "--as",
        "reader",
        "countdown",
        argument,
    ]);
    call.stderr(Stdio::null());
    let mut child = call.spawn().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    stdout.read_exact(&mut [0; 64]).unwrap();
    // Nothing is read any more: its output is stuck, and the peer finds its link as it was.
    let alive = run(&[
        "call",
        "-t",
        &served.target,
        "--as",
        "reader",
        "echo",
        "--json",
    ]);
    assert_eq!(alive.code, 4, "{alive:?}");
    assert_eq!(alive.json()["error"]["reason"], "appId-in-use");
    drop(stdout);
    assert_eq!(finish(child).code, 0);
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_job_that_does_not_answer_an_abort_is_left_by_a_second_ctrl_c_and_ends_with_130() {
    for form in [&[][..], &["--json"]] {
        let (sender, came) = std::sync::mpsc::channel();
        let address = server(move |stream| {
            let mut peer = FakePeer::new(stream, "stubborn");
            peer.accept();
            while let Some(message) = peer.recv_past_heartbeats() {
                peer.ack(&message);
                sender.send(message.message_type()).unwrap();
            }
        });
        let target = format!("stubborn@{address}");
        let mut call = command();
        call.args(["call", "-t", &target, "work", "--job"])
            .args(form);
        let child = call.spawn().unwrap();
        let wait_for = |wanted| while came.recv_timeout(PATIENCE).unwrap() != wanted {};
        wait_for(MessageType::Request);
        signal(child.id(), "INT");
        wait_for(MessageType::Signal);
        signal(child.id(), "INT");
        let run = finish(child);
        assert_eq!(run.code, 130, "{run:?}");
        assert!(run.ended_within(Duration::from_secs(2)), "{run:?}");
        assert!(run.stderr.contains("aborting; press Ctrl-C again to exit"));
        if !form.is_empty() {
            assert_eq!(run.json()["exit"], 130);
        }
    }
}

#[test]
fn what_a_payload_says_does_not_reach_the_terminal_as_a_command() {
    let served = Served::start();
    let data = "\"a\u{9b}2J\u{202e}\"";
    for form in [&[][..], &["--json"]] {
        let args = ["call", "-t", &served.target, "echo", data];
        let run = run(&[&args[..], form].concat());
        assert_eq!(run.code, 0, "{run:?}");
        assert!(run.stdout.contains(r"a\u009b2J\u202e"), "{run:?}");
    }
}

#[test]
fn sub_prints_the_events_of_an_app_that_leaves_before_confirming_every_pattern() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "brief");
        peer.accept();
        while let Some(message) = peer.recv() {
            if message.message_type() != MessageType::Ack {
                peer.ack(&message);
            }
            if let Body::Subscribe { target_sub_name } = &message.body
                && *target_sub_name == "a:b"
            {
                peer.answer(&message, Outcome::Ok, Payload::empty());
                let notify = Body::Notify {
                    parent_id: message.id.clone(),
                    target_sub_name: "a:b".into(),
                    hit_sub_name: "a:b".into(),
                    payload: Payload::new(&1).unwrap(),
                    seq: None,
                    joined: None,
                };
                peer.send(&message.from, notify);
                peer.send(&message.from, Body::Unregister);
            }
        }
    });
    let target = format!("brief@{address}");
    for (options, code) in [(&[][..], 6), (&["-n", "1"], 0)] {
        let run = run(&[&["sub", "-t", &target, "c:d", "a:b"], options].concat());
        assert_eq!((run.code, &*run.stdout), (code, "a:b 1\n"), "{run:?}");
    }
}

#[test]
fn a_job_that_times_out_reports_its_items_so_far() {
    let served = Served::start();
    let call = [
        "call",
        &served.target,
        "countdown",
        r#"{"from":1,"ms":3600000}"#,
    ];
    let call = run(&[&call[..], &["--timeout", "3s", "--json"]].concat());
    assert_eq!(
        (call.code, &call.json()["item_count"]),
        (5, &1.into()),
        "{call:?}"
    );
}
