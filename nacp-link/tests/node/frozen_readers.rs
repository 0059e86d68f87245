//! Frozen readers never make `memory_max` harm an app that sends and reads normally (specification, section 6.2).

use std::net::IpAddr;

use nacp_link::{Answer, Config, Source};
use nacp_proto::{Body, Payload, RequestKind};
use nacp_test_support::link::{ACCEPTOR, Hand, Intake, World, app, ms, payload, quiet};

const MIB: u64 = 1 << 20;

/// Eviction begins at 16 MiB.
fn hub() -> Config {
    quiet("hub").memory_max(32 * MIB)
}

/// Apps with accounts of their own, and apps that share one.
fn sources() -> [Source; 2] {
    [[127, 0, 0, 1], [192, 0, 2, 1]].map(|ip| Source::address(IpAddr::from(ip)))
}

fn come(world: &mut World, source: Source, name: &str) -> Hand {
    let hand = world.hand_from(source, 0, name);
    hand.come(world);
    hand.ack_all(world, true);
    hand
}

fn ask(world: &mut World, hand: &Hand, kind: RequestKind, label: &str) {
    let body = Body::Request {
        kind,
        target: Some("work".into()),
        payload: payload(label),
        options: None,
    };
    hand.say(world, body);
    world.run();
}

/// Starts apps that follow a job and subscribe to `tick`, and then stop reading. Returns the labels of their requests.
fn freeze(world: &mut World, source: Source, count: usize) -> Vec<String> {
    let labels: Vec<_> = (0..count).map(|number| format!("f{number}")).collect();
    for label in &labels {
        let hand = come(world, source, label);
        ask(world, &hand, RequestKind::Event, label);
        hand.subscribe(world, "tick");
        world.run();
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    }
    labels
}

/// Sends the followers as much progress as they are allowed, in copies of their own.
fn fill(world: &mut World, followers: &[String]) {
    let update = "p".repeat(8000);
    for _ in 0..24 * MIB as usize / update.len() / followers.len() {
        for follower in followers {
            world.progress(0, follower, &update);
        }
        world.run();
    }
}

#[test]
fn a_large_result_evicts_frozen_followers_and_not_its_worker() {
    for source in sources() {
        for (count, wait) in [(100, 0), (100, 2000), (300, 0)] {
            let mut world = World::with([hub()]);
            let worker = come(&mut world, source, "worker");
            let followers = freeze(&mut world, source, count);
            fill(&mut world, &followers);
            world.advance(ms(wait));
            let (now, peer) = (world.now(), world.wires[worker.wire].peer(ACCEPTOR));
            let _result = world.node(0).account(peer).unwrap().charge(4 * MIB);
            world.node(0).handle_progress(now, peer);
            ask(&mut world, &worker, RequestKind::Ability, "report");
            let case = format!("{count} followers of {source:?} after {wait} ms");
            assert_eq!(world.changes(0, "worker"), [(0, "online")], "{case}");
            assert_eq!(world.handled(0).last(), Some(&"report"), "{case}");
            assert!(world.node(0).info().memory <= 17 * MIB, "{case}");
        }
    }
}

#[test]
fn frozen_subscribers_leave_room_for_a_burst_to_one_that_reads() {
    for source in sources() {
        let mut world = World::with([hub()]);
        let followers = freeze(&mut world, source, 20);
        fill(&mut world, &followers);
        come(&mut world, source, "reader").subscribe(&mut world, "tock");
        world.run();
        // Too large to be joined.
        let event = "e".repeat(17_000);
        let tokens: Vec<_> = (0..8).flat_map(|_| world.emit(0, "tock", &event)).collect();
        world.run();
        assert_eq!(world.outcomes(0, &tokens), ["delivered"; 8], "{source:?}");
    }
}

#[test]
fn a_result_for_many_followers_is_charged_once_and_reaches_the_one_that_reads() {
    let mut world = World::with([hub()]);
    let [source, _] = sources();
    let reader = come(&mut world, source, "reader");
    ask(&mut world, &reader, RequestKind::Event, "reader");
    let mut followers = freeze(&mut world, source, 100);
    followers.push("reader".to_owned());
    let (result, now) = (Payload::byte_string(vec![7; 4 << 20]), world.now());
    let before = world.node(0).info().memory;
    for follower in &followers {
        let (_, running) = world.sites[0].running[follower].clone();
        let answer = Answer::ok(result.clone());
        world.node(0).respond(now, &running, answer, None);
    }
    // The first outbox is charged as if it were alone.
    assert_eq!((world.node(0).info().memory - before) / MIB, 8);
    world.run();
    assert_eq!(reader.heard(&world).last(), Some(&"answer reader"));
    assert_eq!(world.peer_errors(0), []);
}

#[test]
fn shared_payloads_that_nobody_reads_are_still_evicted() {
    let mut world = World::with([hub()]);
    let [source, _] = sources();
    let worker = come(&mut world, source, "worker");
    let first = come(&mut world, source, "first");
    let frozen: Vec<_> = (0..3)
        .map(|number| come(&mut world, source, &format!("f{number}")))
        .collect();
    for hand in &frozen {
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    }
    for _ in 0..20 {
        let result = Payload::byte_string(vec![7; 1 << 20]);
        let mut requests = Vec::new();
        for hand in std::iter::once(&first).chain(&frozen) {
            if hand.is_open(&world) {
                ask(&mut world, hand, RequestKind::Ability, "get");
                requests.push(world.sites[0].running["get"].1.clone());
            }
        }
        for running in requests {
            let now = world.now();
            let answer = Answer::ok(result.clone());
            world.node(0).respond(now, &running, answer, None);
        }
        world.advance(ms(100));
        assert!(world.node(0).info().memory <= 17 * MIB);
    }
    assert!(frozen.iter().all(|hand| !hand.is_open(&world)));
    assert!(worker.is_open(&world) && first.is_open(&world));
}

#[test]
fn a_small_offline_link_is_not_evicted_with_frozen_followers() {
    let mut world = World::with([hub()]);
    let [source, _] = sources();
    come(&mut world, source, "away").hang_up(&mut world);
    world.run();
    let token = world.signal(0, "away", "m1");
    let worker = come(&mut world, source, "worker");
    let followers = freeze(&mut world, source, 100);
    fill(&mut world, &followers);
    let (now, peer) = (world.now(), world.wires[worker.wire].peer(ACCEPTOR));
    let _result = world.node(0).account(peer).unwrap().charge(4 * MIB);
    world.node(0).handle_progress(now, peer);
    world.run();
    assert_eq!(world.outcome(0, token), "pending");
    assert_eq!(world.node(0).link(&app("away")).unwrap().backlog.count, 1);
}
