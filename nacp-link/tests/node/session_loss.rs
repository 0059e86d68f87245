//! Detection of session loss (specification, section 11).

use nacp_link::{Event, Undelivered};
use nacp_proto::{Body, RequestKind};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Hand, Intake, World, payload, quiet, secs};

/// `b` with a native `a` that ACKs everything, and with everything that can wait for it: labels and
/// tokens. Of what `a` has not ACKed, the first half was accepted by a transport.
fn full() -> (World, Hand, Vec<(&'static str, nacp_link::Token)>) {
    let mut world = World::with([quiet("b")]);
    let hand = world.native(0, "a");
    hand.ack_all(&mut world, true);
    hand.subscribe(&mut world, "x");
    let body = Body::Request {
        kind: RequestKind::Event,
        target: Some("work".into()),
        payload: payload("theirs"),
        options: None,
    };
    hand.say(&mut world, body);
    world.subscribe(0, "a", "old");
    let (acked, request) = world.start(0, "a", "acked");
    world.run();
    hand.respond(&mut world, "subscribe old", "fine");
    world.run();
    hand.ack_all(&mut world, false);
    let accepted = [
        world.signal(0, "a", "s1"),
        world.request_idempotent(0, "a", "r1"),
    ];
    world.run();
    world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
    let now = world.now();
    let (to, pause) = (hand.app.clone(), nacp_proto::Signal::Pause);
    let for_acked = world.token();
    let sent = (world.node(0)).signal(now, &to, &request, &pause, Some(for_acked));
    assert!(sent.is_ok());
    let tokens = vec![
        ("acked call", acked),
        ("accepted signal", accepted[0]),
        ("accepted call", accepted[1]),
        ("signal for the acked call", for_acked),
        ("signal", world.signal(0, "a", "s2")),
        ("call", world.request_idempotent(0, "a", "r2")),
        ("answer", world.answer(0, "theirs")),
    ];
    world.run();
    hand.hang_up(&mut world);
    world.run();
    (world, hand, tokens)
}

/// How what waited ends, and what the app is sent, if it comes back changed like this.
fn returns(change: impl Fn(&mut Hand)) -> (World, Vec<String>, Vec<&'static str>) {
    let (mut world, _, tokens) = full();
    let mut back = world.hand(0, "a");
    change(&mut back);
    back.ack_all(&mut world, true);
    back.come(&mut world);
    let heard = back.heard(&world).into_iter().skip(2);
    let heard = heard.map(str::to_owned).collect();
    let lost = |(_, token): &&(&str, nacp_link::Token)| world.outcome(0, *token) == "session-lost";
    let lost = tokens.iter().filter(lost).map(|(name, _)| *name).collect();
    (world, heard, lost)
}

#[test]
fn an_app_that_still_knows_us_gets_everything_and_everything_lives_on() {
    let (mut world, heard, lost) = returns(|_| {});
    assert_eq!(lost, Vec::<&str>::new());
    assert_eq!(
        heard,
        [
            "signal s1",
            "request r1",
            "signal pause",
            "signal s2",
            "request r2",
            "answer theirs"
        ]
    );
    assert_eq!(
        world.app_reports(0, "a").last(),
        Some(&(0, "bound", Some(true)))
    );
    let info = world.node(0).info();
    assert_eq!((info.subscriptions, info.streams), (1, 1));
}

#[test]
fn an_app_that_was_started_anew_gets_what_was_never_acked() {
    let (mut world, heard, lost) = returns(Hand::restart);
    assert_eq!(lost, ["acked call", "signal for the acked call", "answer"]);
    assert_eq!(
        heard,
        [
            "signal s1",
            "request r1",
            "signal s2",
            "request r2",
            "subscribe old"
        ]
    );
    assert_eq!(
        world.app_reports(0, "a").last(),
        Some(&(0, "bound", Some(false)))
    );
    assert_eq!(world.register_warnings(0), [(0, "session-lost")]);
    assert_eq!(world.node(0).info().subscriptions, 0);
}

#[test]
fn an_app_that_had_dropped_us_gets_only_what_no_transport_had_accepted() {
    let (_, heard, lost) = returns(Hand::forget);
    assert_eq!(
        lost,
        [
            "acked call",
            "accepted signal",
            "accepted call",
            "signal for the acked call",
            "answer"
        ]
    );
    assert_eq!(heard, ["signal s2", "request r2", "subscribe old"]);
}

#[test]
fn both_sides_find_out_whoever_dials() {
    for dialler in [0, 1] {
        let mut world = World::with([quiet("a"), quiet("b")]);
        let wire = world.link(0, 1);
        let calls = [world.request(0, "b", "r1"), world.request(1, "a", "q1")];
        world.run();
        world.notice(wire, DIALLER, None);
        world.disconnect(0, "b");
        world.run();
        // `a` has dropped `b`, and `b` has not noticed anything.
        world.notice(wire, ACCEPTOR, None);
        world.link(dialler, 1 - dialler);
        assert_eq!(world.outcome(0, calls[0]), "peer-gone");
        assert_eq!(world.outcome(1, calls[1]), "session-lost");
        let resumed = |site: usize, of: &str| world.app_reports(site, of).last().unwrap().2;
        assert_eq!(
            (resumed(0, "b"), resumed(1, "a")),
            (Some(false), Some(false))
        );
    }
}

#[test]
fn a_record_of_a_link_keeps_its_name_until_the_link_is_dropped() {
    let mut world = World::with([quiet("b").reconnect_grace(secs(5))]);
    let mut names = Vec::new();
    for pause in [1, 6, 1] {
        let hand = world.native(0, "a");
        names.push(hand.registered(&world).unwrap().native.unwrap().link);
        hand.hang_up(&mut world);
        world.advance(secs(pause));
    }
    assert_eq!(names[0], names[1]);
    assert_ne!(names[1], names[2]);
}

#[test]
fn what_a_forgetful_app_ran_and_subscribed_here_ends() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    world.link(0, 1);
    world.request(0, "b", "r1");
    world.subscribe(0, "b", "x");
    world.run();
    world.restart(0, quiet("a"), [7; 32]);
    world.run();
    world.link(0, 1);
    let ended = world.sites[1]
        .events
        .iter()
        .find_map(|(_, event)| match event {
            Event::Cancelled { reason, .. } => Some(*reason),
            _ => None,
        });
    assert_eq!(ended, Some(Undelivered::SessionLost));
    let info = world.node(1).info();
    assert_eq!((info.running, info.subscriptions), (0, 0));
}
