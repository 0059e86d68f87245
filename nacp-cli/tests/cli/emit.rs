//! What `emit` counts as delivered, and the order in which `sub` prints it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Stdio};

use futures_util::StreamExt as _;
use nacp::Builder;
use nacp::connection::{ConnectStage, Reconnect, Stages};
use nacp::events::Subscription;
use nacp::monitor::LinkState;
use nacp::proto::{AppId, Body, MessageType};
use nacp::transport::Close;

use crate::support::fake_peer::FakePeer;
use crate::support::farm::eventually;
use crate::support::native::NativePeer;
use crate::support::{Run, command, finish, run, server};

/// Starts a command, and returns it with its first note.
fn start(args: &[&str]) -> (Child, String) {
    let mut child = command().args(args).stdin(Stdio::piped()).spawn().unwrap();
    let note = BufReader::new(child.stderr.as_mut().unwrap())
        .lines()
        .next();
    (child, note.unwrap().unwrap())
}

/// Returns `emit --listen` and its target.
fn listen() -> (Child, String) {
    let (child, note) = start(&["emit", "--listen", "127.0.0.1:0"]);
    (child, note.replace("listening on ", ""))
}

fn subscribe(
    name: &str,
    target: &str,
    configure: fn(Builder) -> Builder,
) -> (NativePeer, Subscription) {
    let peer = NativePeer::start(name, configure);
    let events = peer.runtime.block_on(async {
        let app = peer.node.connect(target).await.unwrap();
        peer.node.subscribe(app, "a:*").await.unwrap()
    });
    (peer, events)
}

fn feed(mut emit: Child, input: &str) -> Run {
    emit.stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    finish(emit)
}

/// Emits one event to an app that subscribes, receives it and then does this.
fn emit_to(timeout: &str, then: fn(FakePeer, AppId)) -> Run {
    let address = server(move |stream| {
        let mut peer = FakePeer::new(stream, "gateway");
        let app = peer.accept().unwrap();
        let target_sub_name = "a:b".into();
        peer.send(&app, Body::Subscribe { target_sub_name });
        peer.expect(MessageType::Notify);
        then(peer, app);
    });
    run(&[
        "emit",
        "-t",
        &format!("gateway@{address}"),
        "a:b",
        "--timeout",
        timeout,
    ])
}

const UNCONFIRMED: &str = "1 emitted, 0 delivered, 1 unconfirmed\n";

#[test]
fn an_event_is_unconfirmed_if_the_connection_breaks() {
    let run = emit_to("1m", |peer, _| drop(peer));
    assert_eq!((run.code, &*run.stdout), (6, UNCONFIRMED), "{run:?}");
}

#[test]
fn an_event_is_unconfirmed_if_the_subscriber_stays_silent() {
    let run = emit_to("3s", |peer, _| peer.serve(|_| None));
    assert_eq!((run.code, &*run.stdout), (5, UNCONFIRMED), "{run:?}");
}

#[test]
fn a_subscriber_may_unregister_without_confirming() {
    let run = emit_to("1m", |mut peer, app| {
        peer.send(&app, Body::Unregister);
        while peer.recv().is_some() {}
    });
    assert_eq!((run.code, &*run.stdout), (0, UNCONFIRMED), "{run:?}");
}

#[test]
fn an_event_that_one_subscriber_cannot_take_is_an_error_and_reaches_the_others() {
    let (emit, target) = listen();
    let _narrow = subscribe("narrow", &target, |app| app.max_message_bytes(64 << 10));
    let _wide = subscribe("wide", &target, |app| app);
    let run = feed(emit, &format!("a:b \"{}\"\na:c 1\n", "x".repeat(100_000)));
    let counts = "2 emitted; of 4 copies for subscribers, 3 delivered, 1 unconfirmed\n";
    assert_eq!((run.code, &*run.stdout), (6, counts), "{run:?}");
}

#[test]
fn a_burst_beyond_the_window_is_delivered_whole() {
    let (emit, target) = listen();
    let (peer, events) = subscribe("reader", &target, |app| app);
    let run = feed(emit, &format!("a:b \"{}\"\n", "x".repeat(8000)).repeat(200));
    assert_eq!(
        (run.code, &*run.stdout),
        (0, "200 emitted, 200 delivered\n")
    );
    assert_eq!(peer.runtime.block_on(events.take(200).count()), 200);
}

#[test]
fn emit_waits_for_an_offline_subscriber_and_does_not_delay_the_others() {
    let (mut emit, target) = listen();
    let (app, address) = target.split_once('@').unwrap();
    let peer = NativePeer::start("reader", |app| app.reconnect(Reconnect::OFF));
    let (sender, connections) = std::sync::mpsc::channel();
    let stages = Stages::new(move |stage| {
        if let ConnectStage::Connected {
            sender: connection, ..
        } = stage
        {
            sender.send(connection).unwrap();
        }
    });
    let mut events = peer.runtime.block_on(async {
        peer.node.connect(&*target).stages(stages).await.unwrap();
        peer.node.subscribe(app, "a:*").await.unwrap()
    });
    let mut changes = peer.node.watch_links();
    connections.recv().unwrap().close(Close::Abort);
    peer.wait_for(&mut changes, LinkState::Offline);
    let links = || run(&["call", "-t", address, "NApp.links"]).stdout;
    eventually(|| links().contains("offline"));

    let (other, prompt) = subscribe("other", &target, |app| app);
    let input = Vec::from_iter((0..50).map(|number| format!("a:b {number}"))).join("\n");
    write!(emit.stdin.take().unwrap(), "{input}").unwrap();
    assert_eq!(other.runtime.block_on(prompt.take(50).count()), 50);
    assert!(links().contains("offline"));
    peer.runtime.block_on(async {
        peer.node.connect(&*target).await.unwrap();
        for number in 0..50 {
            assert_eq!(
                events.next().await.unwrap().decode::<u32>().unwrap(),
                number
            );
        }
    });
    let run = finish(emit);
    assert_eq!((run.code, &*run.stdout), (0, "50 emitted, 100 delivered\n"));
}

#[test]
fn sub_prints_the_events_of_several_patterns_in_the_order_of_their_emits() {
    let peer = NativePeer::start("shop", |app| app);
    let (sub, _) = start(&[
        "sub",
        "-t",
        &peer.target(),
        "-n",
        "600",
        "--format",
        "{payload}",
    ]);
    for (number, name) in (0..600).zip(["a:b:c", "a:b:c", "a:b", "a"].iter().cycle()) {
        peer.node.emit(name, &number).unwrap();
    }
    let printed = finish(sub).stdout;
    let numbers: Vec<u32> = printed.lines().map(|it| it.parse().unwrap()).collect();
    assert_eq!(numbers, Vec::from_iter(0..600));
}
