//! Apps and gateways that behave like the TypeScript implementation.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};

use nacp::monitor::{Decl, Entry};
use nacp::proto::{Body, Outcome, Payload, PeerInfo};
use serde_json::{Value, json};

use crate::support::fake_peer::FakePeer;
use crate::support::native::NativePeer;
use crate::support::{Served, command, finish, run, server};

/// Starts the app `w`, or under another name a gateway with `w` behind it. Messages for other apps and registers for
/// `w` at the gateway are dropped silently. Returns the address and the patterns that were subscribed to.
fn typescript(name: &'static str) -> (SocketAddr, Receiver<String>) {
    let (subscribed, patterns) = channel();
    let address = server(move |stream| {
        let mut peer = FakePeer::new(stream, name);
        while let Some(message) = peer.recv() {
            let to = message.to.as_str();
            let is_relayed = to == "w" && !matches!(message.body, Body::Register(_));
            if (to != name && !is_relayed) || matches!(message.body, Body::Ack { .. }) {
                continue;
            }
            peer.speak_as(&message.to);
            peer.ack(&message);
            let Body::Subscribe {
                target_sub_name: pattern,
            } = &message.body
            else {
                peer.answer(&message, Outcome::Ok, response(&message.body, name));
                continue;
            };
            let _ = subscribed.send(pattern.to_string());
            peer.answer(&message, Outcome::Ok, Payload::empty());
            if *pattern == "*:*" {
                let notify = Body::Notify {
                    parent_id: message.id.clone(),
                    target_sub_name: pattern.clone(),
                    hit_sub_name: "a:b".into(),
                    payload: Payload::new(&1).unwrap(),
                    seq: None,
                    joined: Default::default(),
                };
                peer.send(&message.from, notify);
            }
        }
    });
    (address, patterns)
}

fn response(body: &Body, name: &str) -> Payload {
    let Body::Request {
        target, payload, ..
    } = body
    else {
        return PeerInfo::new(name != "w", Decl::default(), None).to_payload();
    };
    if target.as_deref() != Some("NApp.introduce") {
        return payload.clone();
    }
    let abilities = vec![Entry {
        name: "echo".into(),
        ..Entry::default()
    }];
    Payload::new(&Decl {
        abilities,
        ..Decl::default()
    })
    .unwrap()
}

/// Returns the name of the first tool that `mcp` lists.
fn first_tool(target: &str) -> Value {
    let mut child = command()
        .args(["mcp", target])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let hello = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}});
    for message in [
        json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": hello}),
        json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
        json!({"jsonrpc": "2.0", "id": 2, "method": "tools/list"}),
    ] {
        writeln!(stdin, "{message}").unwrap();
    }
    let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    let mut messages = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let list = messages.find(|message| message["id"] == 2).unwrap();
    drop(stdin);
    assert_eq!(finish(child).code, 0);
    list["result"]["tools"][0]["name"].clone()
}

fn assert_commands_reach_w(target: &str) {
    let call = run(&["call", "-t", target, "echo", "7"]);
    assert_eq!((call.code, &*call.stdout, &*call.stderr), (0, "7\n", ""));
    for (args, pointer, value) in [
        (&["ls"][..], "/abilities/0/name", json!("echo")),
        (&["probe", "--resume"], "/peer/gateway", json!(false)),
        (&["check", "--ability", "echo"], "/app", json!("w")),
        (&["watch", "-n1"], "/app", json!("w")),
    ] {
        let run = run(&[args, &["-t", target, "--json"]].concat());
        assert_eq!(
            (run.code, run.json().pointer(pointer)),
            (0, Some(&value)),
            "{run:?}"
        );
    }
    assert_eq!(first_tool(target), "echo");
}

#[test]
fn commands_work_through_a_typescript_gateway_with_the_default_name() {
    assert_commands_reach_w(&format!("w@{}", typescript("gateway").0));
}

#[test]
fn commands_work_through_a_named_typescript_gateway() {
    assert_commands_reach_w(&format!("w@hub@{}", typescript("hub").0));
}

#[test]
fn commands_work_through_a_native_gateway_named_or_not() {
    let gateway = Served::gateway("hub");
    let w = NativePeer::start("w", |app| {
        app.ability_raw("echo", async |_, payload| Ok(payload))
    });
    w.runtime
        .block_on(async { w.node.connect(&*gateway.target).await.unwrap() });
    assert_commands_reach_w(&format!("w@{}", gateway.address()));
    assert_commands_reach_w(&format!("w@{}", gateway.target));
}

#[test]
fn a_self_triggering_pattern_is_never_sent() {
    for name in ["w", "gateway"] {
        let (address, patterns) = typescript(name);
        for (args, code) in [
            (&["sub", "-n1"][..], 0),
            (&["watch", "-n1"], 0),
            (&["top", "--once"], 0),
            (&["sub", "-n1", "*:*", "*:*:*"], 2),
            (&["sub", "-n1", "*:*", "nacp:*:notify"], 2),
        ] {
            let run = run(&[args, &["-t", &format!("w@{address}")]].concat());
            let sent: Vec<_> = patterns.try_iter().collect();
            assert_eq!(
                (run.code, sent.contains(&"*:*:*".to_owned())),
                (code, false),
                "{args:?}: {run:?}"
            );
        }
    }
}

#[test]
fn no_default_pattern_matches_an_event_that_a_notify_can_cause() {
    for name in ["w", "gateway"] {
        let (address, patterns) = typescript(name);
        let run = run(&["sub", "-n1", "-t", &format!("w@{address}")]);
        assert_eq!(wildcard_lengths(&patterns), [1, 2, 5, 6, 7, 8], "{run:?}");
        assert_eq!(
            warnings(&run.stderr),
            [
                "warning: events with three or four segments are not shown: at w, their default \
                 patterns would also match events that its notifies cause, which freezes or \
                 overloads a NASDK app; name the first segment, as in 'order:*:*'"
            ]
        );
    }
}

#[test]
fn a_typed_pattern_that_matches_the_loss_of_a_notify_is_refused() {
    let (address, patterns) = typescript("w");
    let target = format!("w@{address}");
    for (pattern, expected) in [
        ("*:*:*:*", (2, false)),
        ("nacp:*:*:warning", (2, false)),
        ("nacp:internal:*:error", (2, false)),
        ("nacp:internal:napp:*", (0, true)),
        ("order:*:*:*", (0, true)),
    ] {
        let run = run(&["sub", "-n1", "*:*", pattern, "-t", &target]);
        let is_sent = patterns.try_iter().any(|sent| sent == pattern);
        assert_eq!((run.code, is_sent), expected, "{run:?}");
    }
}

/// Returns the number of segments of each subscribed pattern that has only wildcards.
fn wildcard_lengths(patterns: &Receiver<String>) -> Vec<usize> {
    let wildcards = patterns.try_iter().filter(|it| it.starts_with('*'));
    let mut lengths: Vec<_> = wildcards.map(|it| it.split(':').count()).collect();
    lengths.sort_unstable();
    lengths
}

fn warnings(stderr: &str) -> Vec<&str> {
    let lines = stderr.lines();
    lines.filter(|line| line.starts_with("warning")).collect()
}

#[test]
fn an_unknown_missed_count_is_never_shown_as_zero() {
    let target = format!("w@{}", typescript("w").0);
    let sub = |form: &[&str]| run(&[&["sub", "-n1", "*:*", "-t", &target], form].concat());
    assert_eq!(
        sub(&[]).stderr,
        "listening at w\n1 event, an unknown number missed\n"
    );
    assert_eq!(
        sub(&["-o", "csv"]).stdout,
        "name,missed,payload\na:b,unknown,1\n"
    );
    assert_eq!(sub(&["--format", "{missed}"]).stdout, "unknown\n");
    assert_eq!(sub(&["--json"]).json().get("missed"), Some(&Value::Null));
}

#[test]
fn a_job_key_is_reported_as_ignored() {
    let target = format!("w@{}", typescript("w").0);
    let run = run(&["call", &target, "work", "7", "--job-key", "k", "-q"]);
    assert_eq!((run.code, &*run.stdout), (0, "7\n"), "{run:?}");
    assert!(
        run.stderr.starts_with("warning: w ignores job keys"),
        "{run:?}"
    );
}
