//! Registering, the dialling side (specification, section 4.1).

use nacp_link::{DialError, LinkState, MessageReport, Settlement, Token};
use nacp_proto::{AppId, Body, Close, Entry, Register, Response, Version};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Hand, World, app, ms, payload, quiet, secs};

fn register_of(world: &World, hand: &Hand) -> Register {
    match &hand.last(world, "register").body {
        Body::Register(register) => (**register).clone(),
        other => panic!("not a register: {other:?}"),
    }
}

/// Answers the register before it is ACKed.
fn admit_first(world: &mut World, hand: &Hand) {
    let register = hand.last_id(world, "register");
    let response = Response::ok(register.clone(), hand.info().to_payload());
    hand.say(world, Body::Response(response));
    hand.ack(world, &register);
}

#[test]
fn an_answer_of_another_app_fails_expect_mismatch() {
    let mut world = World::with([quiet("a")]);
    let (hand, token) = world.dialled_by(0, "b");
    world.run();
    let mut other = hand.clone();
    other.app = app("c");
    other.admit(&mut world);
    world.run();
    let (_, settlement) = &world.sites[0].settled[&token];
    let found = app("c");
    assert_eq!(
        *settlement,
        Settlement::DialFailed(DialError::ExpectMismatch { found })
    );
    assert_eq!(world.node(0).info().links, 0);
    assert!(!hand.is_open(&world));
    assert_eq!(
        world.register_errors(0),
        [(0, "expect-mismatch".to_owned())]
    );
}

#[test]
fn a_connection_that_cannot_be_made_or_ends_before_the_answer_fails_transport_closed() {
    let mut world = World::with([quiet("a")]);
    let (dial, unmade) = world.connect(0, Some(app("b")));
    let now = world.now();
    world.node(0).handle_dial_failed(now, dial);
    let (hand, ended) = world.dialled_by(0, "c");
    hand.hang_up(&mut world);
    world.run();
    assert_eq!(world.outcomes(0, &[unmade, ended]), ["transport-closed"; 2]);
    assert_eq!(world.register_errors(0).len(), 2);
}

#[test]
fn a_refusal_fails_with_the_other_sides_reason() {
    for why in ["unauthorized", "dual-gateway", "because"] {
        let mut world = World::with([quiet("a")]);
        let (hand, token) = world.dialled_by(0, "b");
        world.run();
        hand.refuse(&mut world, why);
        world.run();
        assert_eq!(world.outcome(0, token), why);
        assert_eq!(world.register_errors(0), [(0, why.to_owned())]);
        assert!(!hand.is_open(&world));
        assert_eq!(world.state(0, "b"), None);
    }
}

/// Refuses the attempt as `appId-in-use`, again and again. When it dialled, in milliseconds.
fn refuse_in_use(world: &mut World, until: u64) -> Vec<u128> {
    let mut dials = Vec::new();
    while world.at() < secs(until) {
        if let Some(dial) = world.next_dial(0) {
            dials.push(world.at().as_millis());
            let hand = world.dialled_for(0, dial, "b");
            world.run();
            hand.refuse(world, "appId-in-use");
        }
        world.advance(ms(50));
    }
    dials
}

#[test]
fn an_attempt_that_finds_its_name_in_use_dials_again_until_it_ends() {
    let mut world = World::with([quiet("a")]);
    let (hand, token) = world.dialled_by(0, "b");
    world.run();
    hand.refuse(&mut world, "appId-in-use");
    world.run();
    assert_eq!(world.outcome(0, token), "pending");
    let dials = refuse_in_use(&mut world, 20);
    let expected = [
        250, 750, 1750, 2750, 3750, 4750, 5750, 6750, 7750, 8750, 9750,
    ];
    assert_eq!(dials, expected);
    assert_eq!(world.outcome(0, token), "appId-in-use");
    assert_eq!(world.settled_at(0, token), Some(secs(10)));
}

#[test]
fn an_attempt_that_finds_its_name_in_use_succeeds_when_the_app_registers() {
    let mut world = World::with([quiet("a")]);
    let (hand, token) = world.dialled_by(0, "b");
    world.run();
    hand.refuse(&mut world, "appId-in-use");
    world.advance_to(ms(100));
    world.native(0, "b");
    assert_eq!(world.outcome(0, token), "connected b");
    world.advance_to(secs(20));
    assert_eq!(world.next_dial(0), None);
}

#[test]
fn a_failed_attempt_leaves_an_offline_link_as_it_was() {
    let mut world = World::with([quiet("a")]);
    let hand = world.chosen(0, "b", false);
    hand.hang_up(&mut world);
    world.run();
    let token = world.signal(0, "b", "m1");
    for (second, end) in [(1, "limit"), (20, "refusal"), (21, "close"), (22, "other")] {
        world.advance_to(secs(second));
        let (hand, dial) = world.dialled_by(0, "b");
        world.run();
        match end {
            "limit" => world.advance(secs(10)),
            "refusal" => hand.refuse(&mut world, "unauthorized"),
            "close" => hand.hang_up(&mut world),
            _ => {
                let mut other = hand.clone();
                other.app = app("c");
                other.admit(&mut world);
            }
        }
        world.run();
        assert!(world.outcome(0, dial) != "pending", "{end}");
        assert_eq!(world.state(0, "b"), Some(LinkState::Offline));
        assert_eq!(world.node(0).info().backlog.count, 1);
    }
    world.advance_to(ms(119_999));
    assert_eq!(world.outcome(0, token), "pending");
    world.advance_to(secs(120));
    assert_eq!(world.outcome(0, token), "peer-gone");
    assert_eq!(
        world.changes(0, "b"),
        [(0, "online"), (0, "offline"), (120_000, "dropped")]
    );
}

#[test]
fn connecting_to_an_app_that_has_a_connection_settles_at_once() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    world.link(0, 1);
    let (now, token) = (world.now(), world.token());
    let dial = (world.node(0)).connect(now, Some(app("b")), None, Some(token));
    world.run();
    assert_eq!(dial, None);
    assert_eq!(world.outcome(0, token), "connected b");
}

#[test]
fn there_is_one_attempt_an_app_at_a_time_and_all_callers_share_its_end() {
    let mut world = World::with([quiet("a")]);
    let (hand, first) = world.dialled_by(0, "b");
    world.run();
    let (now, second) = (world.now(), world.token());
    let dial = (world.node(0)).connect(now, Some(app("b")), None, Some(second));
    assert_eq!(dial, None);
    hand.admit(&mut world);
    world.run();
    assert_eq!(world.outcomes(0, &[first, second]), ["connected b"; 2]);
}

#[test]
fn attempts_end_in_success_when_the_app_comes_by_itself() {
    let mut world = World::with([quiet("a")]);
    let (dialled, asked) = world.dialled_by(0, "b");
    let (late, unmade) = world.connect(0, Some(app("c")));
    world.advance_to(secs(3));
    world.foreign(0, "b");
    world.native(0, "c");
    assert_eq!(
        world.outcomes(0, &[asked, unmade]),
        ["connected b", "connected c"]
    );
    assert!(!dialled.is_open(&world));
    // The connection comes late: nobody needs it.
    let hand = world.dialled_for(0, late, "c");
    world.run();
    assert_eq!(hand.heard(&world), Vec::<&str>::new());
    assert!(!hand.is_open(&world));
}

#[test]
fn whoever_answers_is_asked_for_its_name_and_dialled_again_by_it() {
    let mut world = World::with([quiet("a"), quiet("b")]);
    let (now, token) = (world.now(), world.token());
    let auth = Some(payload("secret"));
    world.node(0).connect(now, None, auth.clone(), Some(token));
    let mut registers = Vec::new();
    while let Some(dial) = world.next_dial(0) {
        let wire = world.lay(0, dial, 1);
        world.run();
        let said = world.crossings_since(0, wire, DIALLER).next().unwrap();
        registers.push(said.message().clone());
    }
    assert_eq!(world.outcome(0, token), "connected b");
    let [unnamed, named] = &registers[..] else {
        panic!("{registers:?}");
    };
    assert_eq!((&unnamed.to, &named.to), (&AppId::any(), &app("b")));
    // A stranger learns neither the credential nor the record.
    let (Body::Register(unnamed), Body::Register(named)) = (&unnamed.body, &named.body) else {
        panic!("{registers:?}");
    };
    assert_eq!((&unnamed.auth, &unnamed.info.native), (&None, &None));
    assert_eq!(named.auth, auth);
    assert!(named.info.native.is_some());
}

/// Starts an attempt at `b`, and a second later two unnamed ones that both find `b`. Returns the first's peer and all tokens.
fn two_unnamed_behind_a_named_attempt(world: &mut World) -> (Hand, [Token; 3]) {
    let (elsewhere, named) = world.dialled_by(0, "b");
    world.advance_to(secs(1));
    let [first, second] = [(); 2].map(|()| {
        let (hand, token) = world.dialled_unnamed(0, "b");
        world.run();
        hand.refuse(world, "expect-mismatch");
        world.run();
        token
    });
    assert_eq!(world.next_dial(0), None);
    (elsewhere, [named, first, second])
}

#[test]
fn unnamed_attempts_share_one_of_their_own_after_the_named_one_has_failed() {
    for (answers, outcome) in [(true, "connected b"), (false, "response-timeout")] {
        let mut world = World::with([quiet("a")]);
        let (_, tokens) = two_unnamed_behind_a_named_attempt(&mut world);
        world.advance_to(secs(10));
        let dial = world.next_dial(0).unwrap();
        let hand = world.dialled_for(0, dial, "b");
        world.advance_to(ms(19_999));
        assert_eq!(
            world.outcomes(0, &tokens),
            ["response-timeout", "pending", "pending"]
        );
        if answers {
            hand.admit(&mut world);
            world.run();
        }
        world.advance_to(secs(20));
        assert_eq!(world.outcomes(0, &tokens[1..]), [outcome; 2]);
        assert_eq!(world.next_dial(0), None);
    }
}

#[test]
fn unnamed_attempts_share_the_success_of_the_named_one() {
    let mut world = World::with([quiet("a")]);
    let (elsewhere, tokens) = two_unnamed_behind_a_named_attempt(&mut world);
    elsewhere.admit(&mut world);
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["connected b"; 3]);
    assert_eq!(world.next_dial(0), None);
}

#[test]
fn a_suspended_attempt_takes_no_connection_and_no_report_of_a_failed_one() {
    let mut world = World::with([quiet("a")]);
    let (_, named) = world.dialled_by(0, "b");
    let (dial, unnamed) = world.connect(0, None);
    let hand = world.dialled_for(0, dial, "b");
    world.run();
    hand.refuse(&mut world, "expect-mismatch");
    world.run();
    let late = world.dialled_for(0, dial, "b");
    let now = world.now();
    world.node(0).handle_dial_failed(now, dial);
    world.run();
    assert!(!late.is_open(&world));
    world.foreign(0, "b");
    assert_eq!(world.outcomes(0, &[named, unnamed]), ["connected b"; 2]);
}

#[test]
fn a_disconnect_also_ends_the_unnamed_attempts_that_have_found_the_app() {
    let mut world = World::with([quiet("a")]);
    let (_, tokens) = two_unnamed_behind_a_named_attempt(&mut world);
    world.disconnect(0, "b");
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["terminated"; 3]);
    assert_eq!(world.next_dial(0), None);
}

#[test]
fn a_foreign_peer_is_silent_to_whoever_asks_for_its_name() {
    let mut world = World::with([quiet("a")]);
    let (_, token) = world.dialled_unnamed(0, "b");
    world.advance_to(secs(10));
    assert_eq!(world.outcome(0, token), "response-timeout");
}

#[test]
fn the_register_tells_gateway_declarations_instance_record_and_size() {
    let mut world = World::with([quiet("a").is_gateway(true).max_message_bytes(5000)]);
    let (hand, _) = world.dialled_by(0, "b");
    world.run();
    let register = register_of(&world, &hand);
    assert_eq!(register.version, Version::CURRENT);
    assert!(register.info.is_gateway);
    assert_eq!(register.auth, None);
    let native = register.info.native.unwrap();
    assert_eq!(native.instance, world.node(0).instance());
    assert_eq!((native.max_message_bytes, native.wire), (5000, 2));
    // The record is made with the first attempt and kept when attempts fail.
    hand.hang_up(&mut world);
    world.run();
    let (again, _) = world.dialled_by(0, "b");
    world.run();
    assert_eq!(register_of(&world, &again).info.native, Some(native));
}

#[test]
fn messages_around_the_answer_are_handled_in_order_behind_it_and_are_no_faults() {
    for line_up in 0..3 {
        let mut world = World::with([quiet("a")]);
        let (hand, token) = world.dialled_by(0, "b");
        world.run();
        let signals = |world: &mut World| {
            for number in 0..100 {
                hand.signal(world, &format!("m{number}"));
            }
        };
        match line_up {
            0 => hand.admit(&mut world),
            1 => {
                admit_first(&mut world, &hand);
                hand.last_id(&world, "register")
            }
            _ => {
                signals(&mut world);
                world.run();
                assert_eq!(world.handled(0), Vec::<&str>::new());
                hand.admit(&mut world)
            }
        };
        if line_up < 2 {
            signals(&mut world);
        }
        world.run();
        let expected: Vec<_> = (0..100).map(|number| format!("m{number}")).collect();
        assert_eq!(world.handled(0), expected);
        assert_eq!(world.outcome(0, token), "connected b");
        assert_eq!(world.reported(0, MessageReport::InboundError), []);
    }
}

#[test]
fn above_a_mebibyte_beside_our_register_the_attempt_ends() {
    let mut world = World::with([quiet("a")]);
    let (hand, token) = world.dialled_by(0, "b");
    world.run();
    let large = "x".repeat(400 * 1024);
    for _ in 0..3 {
        hand.signal(&mut world, &large);
    }
    world.run();
    assert!(!hand.is_open(&world));
    assert!(world.outcome(0, token) != "pending");
}

#[test]
fn messages_before_a_refusal_are_discarded_and_are_no_faults() {
    let mut world = World::with([quiet("a")]);
    let (hand, _) = world.dialled_by(0, "b");
    world.run();
    for _ in 0..20 {
        hand.signal(&mut world, "m");
    }
    world.run();
    hand.refuse(&mut world, "unauthorized");
    world.run();
    assert_eq!(world.handled(0), Vec::<&str>::new());
    assert_eq!(world.reported(0, MessageReport::InboundError), []);
    assert_eq!(world.peer_errors(0), []);
}

#[test]
fn a_refusal_ends_both_ends_of_the_connection() {
    let mut world = World::with([quiet("a").is_gateway(true), quiet("b").is_gateway(true)]);
    let (wire, token) = world.dial(0, 1);
    world.run();
    assert_eq!(world.outcome(0, token), "dual-gateway");
    assert_eq!(world.closed(1, wire), [(0, Close::Refuse)]);
    assert_eq!(world.node(0).info().peers, 0);
    assert_eq!(world.node(1).info().peers, 0);
    assert_eq!(world.said(wire, ACCEPTOR).len(), 2);
}

#[test]
fn a_response_that_declares_too_much_leaves_no_link() {
    let mut world = World::with([quiet("a").max_decl_bytes(100)]);
    let (hand, token) = world.dialled_by(0, "b");
    world.run();
    let mut info = hand.info();
    info.decl.events.push(Entry {
        name: "x".repeat(101).into(),
        ..Entry::default()
    });
    let response = Response::ok(hand.last_id(&world, "register"), info.to_payload());
    hand.say(&mut world, Body::Response(response));
    world.run();
    let call = world.request(0, "b", "r1");
    assert_eq!(
        world.outcomes(0, &[token, call]),
        ["limit-reached", "no-route"]
    );
}
