//! A large message among small ones (specification, sections 4.3, 4.6 and 7).

use nacp_link::{Config, LinkState};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Intake, World, app, ms, secs};

fn heartbeating(name: &str) -> Config {
    Config::new(app(name)).heartbeat_interval(Some(secs(5)))
}

#[test]
fn control_messages_pass_a_large_message_and_its_limit_starts_with_its_last_byte() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    // 64 MiB at a MiB a second, both ways.
    for way in &mut world.wires[wire].ways {
        way.speed = 1024;
    }
    let large = "l".repeat(64 << 20);
    let tokens = [world.signal(0, "b", &large), world.signal(1, "a", &large)];
    world.advance_to(secs(1));
    let small = world.signal(0, "b", "s1");
    world.advance_to(secs(60));
    assert_eq!(world.handled(1), Vec::<&str>::new());
    let (_, control) = (world.timed(wire, DIALLER).into_iter())
        .filter(|(_, line)| *line == "answer heartbeat")
        .fold((0, 0), |(last, count), (at, _)| {
            assert!(at - last <= 5000, "a heartbeat waited from {last} to {at}");
            (at, count + 1)
        });
    assert!(control >= 11, "{control} heartbeats were answered");
    world.advance_to(secs(90));
    assert_eq!(world.outcome(0, tokens[0]), "delivered");
    assert_eq!(world.outcome(1, tokens[1]), "delivered");
    assert_eq!(world.outcome(0, small), "delivered");
    assert_eq!(world.handled(1), [large.as_str(), "s1"]);
    assert_eq!(world.changes(0, "b"), [(0, "online")]);
    assert_eq!(world.changes(1, "a"), [(0, "online")]);
}

/// The other side writes the whole message in one frame, so that no ACK passes it.
#[test]
fn parts_of_an_unfinished_message_are_a_sign_of_life() {
    let mut world = World::with([heartbeating("b")]);
    let hand = world.native(0, "a");
    let token = world.signal(0, "a", "m1");
    let peer = world.wires[hand.wire].peer(ACCEPTOR);
    for second in 1..=60 {
        world.advance_to(secs(second));
        let now = world.now();
        world.node(0).handle_progress(now, peer);
    }
    assert_eq!(world.changes(0, "a"), [(0, "online")]);
    hand.ack_line(&mut world, "signal m1");
    world.run();
    assert_eq!(world.outcome(0, token), "delivered");
    // Its heartbeats are long overdue, and get one more ACK timeout.
    world.advance_to(secs(69));
    assert_eq!(world.state(0, "a"), Some(LinkState::Online));
    world.advance_to(secs(71));
    assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
}

#[test]
fn a_message_larger_than_the_window_goes_alone_and_in_its_place() {
    let mut world = World::with([heartbeating("a"), heartbeating("b")]);
    let wire = world.link(0, 1);
    world.advance(ms(1));
    world.set_intake(wire, DIALLER, Intake::Stalled);
    world.signal(0, "b", "m1");
    let large = "l".repeat(5 << 20);
    world.signal(0, "b", &large);
    world.signal(0, "b", "m2");
    world.run();
    assert_eq!(world.waiting(wire, DIALLER).len(), 1);
    world.set_intake(wire, DIALLER, Intake::Open);
    world.run();
    assert_eq!(world.handled(1), ["m1", large.as_str(), "m2"]);
}

#[test]
fn a_slow_app_does_not_hold_up_the_answers_to_another() {
    let mut world = World::with([heartbeating("a"), heartbeating("b"), heartbeating("c")]);
    let wire = world.link(0, 1);
    world.link(0, 2);
    world.set_intake(wire, DIALLER, Intake::Stalled);
    world.request(0, "b", &"l".repeat(8 << 20));
    let token = world.request(0, "c", "r1");
    world.run();
    world.answer(2, "r1");
    world.run();
    assert_eq!(world.outcome(0, token), "ok r1");
}
