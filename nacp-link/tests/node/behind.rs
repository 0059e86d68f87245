//! Apps behind our gateways (specification, section 9).

mod overtaking;

use nacp_link::{Admittance, LinkState, MessageReport, Verdict};
use nacp_proto::{
    Body, Decl, Message, MessageId, Native, PeerInfo, RequestOptions, Response, Signal,
};
use nacp_test_support::link::{
    ACCEPTOR, DIALLER, Hand, Intake, Serve, World, ack, app, id, ms, payload, quiet, secs,
};

/// `a` and `b` have chosen the gateway `g`: their wires.
fn start() -> (World, usize, usize) {
    let mut world = World::with([quiet("a"), quiet("b"), quiet("g").is_gateway(true)]);
    world.sites[1].serve = Serve::Echo;
    let wires = (world.link(0, 2), world.link(1, 2));
    (world, wires.0, wires.1)
}

/// `a` with a gateway `g` under control of the test.
fn with_hand() -> (World, Hand) {
    let mut world = World::with([quiet("a")]);
    let gateway = world.chosen(0, "g", true);
    gateway.ack_all(&mut world, false);
    (world, gateway)
}

/// A message of an app behind the gateway.
fn say(world: &mut World, gateway: &Hand, from: &str, body: Body) {
    let (fresh, node) = (world.fresh_id(), gateway.node.clone());
    gateway.say_as(world, fresh, &app(from), &node, body);
    world.run();
}

fn signal(label: &str) -> Body {
    Body::Signal {
        parent_id: id("run"),
        signal: Signal::Normal(payload(label)),
    }
}

/// What `z`, behind the gateway, tells of itself.
fn native(gateway: &Hand, link: u8) -> Native {
    let mut native = gateway.native.unwrap();
    (native.instance.0, native.link.0) = ([b'z'; 16], [link; 16]);
    native
}

/// `z` answers the last introduction.
fn answer_introduction(world: &mut World, gateway: &Hand, link: u8) {
    answer(world, gateway, gateway.last_id(world, "introduce"), link);
}

fn answer(world: &mut World, gateway: &Hand, parent_id: MessageId, link: u8) {
    let info = PeerInfo::new(false, Decl::default(), Some(native(gateway, link)));
    let response = Response::ok(parent_id, info.to_introduction());
    say(world, gateway, "z", Body::Response(response));
}

fn introduce(native: &Native) -> Body {
    Body::Request {
        kind: nacp_proto::RequestKind::Ability,
        target: Some("NApp.introduce".into()),
        payload: native.to_payload(),
        options: None,
    }
}

/// When `a` said this, in seconds.
fn times(world: &World, hand: &Hand, wanted: &str) -> Vec<u128> {
    let said = world.timed(hand.wire, 1 - hand.end);
    let said = said.into_iter().filter(|(_, line)| *line == wanted);
    said.map(|(at, _)| at / 1000).collect()
}

#[test]
fn the_first_message_introduces_us_and_goes_out_behind_the_answer() {
    let (mut world, gateway) = with_hand();
    let mark = world.mark();
    let token = world.signal(0, "z", "m1");
    world.run();
    assert_eq!(gateway.heard_since(&world, mark), ["introduce"]);
    let introduction = gateway.last(&world, "introduce");
    assert_eq!(introduction.to, app("z"));
    let told = Native::from_payload(introduction.body.payload().unwrap()).unwrap();
    assert_eq!(told.instance, world.sites[0].node.instance());
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
    answer_introduction(&mut world, &gateway, 1);
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["introduce", "ack answer introduce", "signal m1"]
    );
    let link = world.sites[0].node.link(&app("z")).unwrap();
    assert_eq!(
        (link.state, link.gateway),
        (LinkState::Online, Some(app("g")))
    );
    let m1 = gateway.last_id(&world, "signal m1");
    say(&mut world, &gateway, "z", ack(m1));
    assert_eq!(world.outcome(0, token), "delivered");
}

#[test]
fn everything_works_through_a_gateway() {
    let (mut world, _, _) = start();
    world.sites[1].serve = Serve::Keep;
    let request = world.request(0, "b", "r1");
    let (run, _) = world.start(0, "b", "e1");
    let signal = world.signal(0, "b", "m1");
    let (subscribe, stream) = world.subscribe(0, "b", "x:*");
    world.run();
    world.answer(1, "r1");
    world.process(1, "e1", "i1");
    world.answer(1, "e1");
    world.emit(1, "x:1", "n1");
    world.advance(ms(1));
    assert_eq!(
        world.outcomes(0, &[request, run, signal]),
        ["ok r1", "ok e1", "delivered"]
    );
    assert!(world.outcome(0, subscribe).starts_with("ok"));
    assert_eq!(world.sites[0].hits, [(stream.unwrap(), "n1".to_owned())]);
    assert_eq!(world.handled(0), ["i1"]);
    assert_eq!(world.handled(2), Vec::<&str>::new());
    (0..3).for_each(|site| world.assert_at_rest(site));
}

#[test]
fn an_offline_link_is_introduced_after_1_2_and_4_seconds_then_every_10() {
    let (mut world, _, _) = start();
    let silent = world.native(2, "z");
    let token = world.signal(0, "z", "m1");
    world.advance_to(secs(50));
    assert_eq!(
        times(&world, &silent, "introduce"),
        [0, 1, 3, 7, 17, 27, 37, 47]
    );
    // Its grace is counted from its first message.
    world.advance_to(ms(119_999));
    assert_eq!(world.outcome(0, token), "pending");
    world.advance_to(secs(120));
    assert_eq!(world.outcome(0, token), "peer-gone");
}

#[test]
fn an_app_that_no_gateway_knows_is_no_route_at_once() {
    let (mut world, _, _) = start();
    let tokens = [world.request(0, "z", "r1"), world.signal(0, "z", "m1")];
    world.run();
    assert_eq!(world.outcomes(0, &tokens), ["no-route"; 2]);
    assert_eq!(world.state(0, "z"), None);
}

#[test]
fn no_route_means_nothing_to_a_link_that_was_online() {
    let (mut world, _, wire) = start();
    world.signal(0, "b", "m1");
    world.run();
    world.disconnect(1, "g");
    world.run();
    let token = world.request(0, "b", "r1");
    world.advance_to(secs(40));
    assert_eq!(world.outcome(0, token), "pending");
    assert!(world.wires[wire].gone == [true; 2]);
    world.link(1, 2);
    world.advance(secs(10));
    assert_eq!(world.outcome(0, token), "ok r1");
}

#[test]
fn a_late_no_route_of_a_gateway_does_not_fail_an_acknowledged_call() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    second.ack_all(&mut world, false);
    let token = world.request(0, "z", "r1");
    world.run();
    answer_introduction(&mut world, &first, 1);
    let request = first.last_id(&world, "request r1");
    say(&mut world, &first, "z", ack(request.clone()));
    let no_route = Body::Response(Response::not_ok(request, "no-route"));
    // Only the app's own response has a place in an outbox.
    let unqueued = |random| MessageId::sequenced((1 << 58) - 1, random);
    let ids = [
        (&second, unqueued(7)),
        (&first, unqueued(8)),
        (&first, MessageId::sequenced(0, 9)),
    ];
    let is_pending = ids.map(|(gateway, id)| {
        gateway.say_as(&mut world, id, &app("z"), &gateway.node, no_route.clone());
        world.run();
        world.outcome(0, token) == "pending"
    });
    assert_eq!(is_pending, [true, true, false]);
}

#[test]
fn whoever_leaves_an_app_that_is_away_behind_the_gateway_does_not_wait_for_it() {
    for is_known in [true, false] {
        let (mut world, _, wire) = start();
        world.signal(0, "b", "m1");
        world.run();
        if is_known {
            world.cut(wire);
        } else {
            world.disconnect(1, "g");
        }
        world.run();
        let unheard = world.signal(0, "b", "m2");
        let left = world.disconnect(0, "b");
        world.advance(ms(1));
        assert_eq!(
            world.outcomes(0, &[unheard, left]),
            ["peer-gone", "delivered"]
        );
        assert_eq!(world.state(0, "b"), None);
    }
}

#[test]
fn a_call_that_no_gateway_could_deliver_ends_with_the_farewell_behind_it() {
    let (mut world, _, _) = start();
    world.signal(0, "b", "m1");
    world.run();
    world.disconnect(1, "g");
    world.run();
    let call = world.request(0, "b", "r1");
    world.disconnect(0, "b");
    world.advance(ms(1));
    assert_eq!(world.outcome(0, call), "peer-gone");
}

#[test]
fn a_higher_cap_leaves_no_more_than_1024_unacknowledged() {
    let gateway = quiet("g").is_gateway(true);
    let mut world = World::with([quiet("a").queue_max_count(2000), quiet("b"), gateway]);
    world.link(0, 2);
    let wire = world.link(1, 2);
    world.signal(0, "b", "m0");
    world.run();
    world.hold(wire, DIALLER);
    world.signals(0, "b", 1..=1100);
    world.run();
    assert_eq!(world.handled(1).len(), 1 + 1024);
}

#[test]
fn the_first_messages_to_an_app_evict_none_of_each_other() {
    let mut world = World::with([
        quiet("a").queue_max_count(2),
        quiet("b"),
        quiet("g").is_gateway(true),
    ]);
    world.sites[1].serve = Serve::Echo;
    world.link(0, 2);
    world.link(1, 2);
    let tokens: Vec<_> = (0..5)
        .map(|n| world.request(0, "b", &format!("r{n}")))
        .collect();
    world.run();
    assert_eq!(
        world.outcomes(0, &tokens),
        ["ok r0", "ok r1", "ok r2", "ok r3", "ok r4"]
    );
}

#[test]
fn a_connection_that_is_cut_behind_the_gateway_loses_and_repeats_nothing() {
    let (mut world, _, wire) = start();
    world.signal(0, "b", "m0");
    world.run();
    world.hold(wire, DIALLER);
    let mut tokens = world.signals(0, "b", 1..=2);
    world.run();
    world.hold(wire, ACCEPTOR);
    tokens.extend(world.signals(0, "b", 3..=6));
    world.run();
    world.cut(wire);
    tokens.extend(world.signals(0, "b", 7..=10));
    world.advance_to(secs(4));
    world.link(1, 2);
    world.advance_to(secs(20));
    let expected: Vec<_> = (0..=10).map(|number| format!("m{number}")).collect();
    assert_eq!(world.handled(1), expected);
    assert_eq!(world.outcomes(0, &tokens), ["delivered"; 10]);
    assert_eq!(world.changes(0, "g"), [(0, "online")]);
}

#[test]
fn a_link_behind_a_gateway_goes_offline_by_its_own_limit_and_harms_no_other() {
    let (mut world, first, wire) = start();
    world.signal(0, "b", "m0");
    world.run();
    world.swallow(wire);
    world.advance_to(secs(1));
    let token = world.request(0, "b", "r1");
    world.advance_to(ms(10_999));
    assert_eq!(world.state(0, "b"), Some(LinkState::Online));
    world.advance_to(secs(11));
    assert_eq!(world.changes(0, "b")[1..], [(11_000, "offline")]);
    assert_eq!(world.wires[first].gone, [false; 2]);
    // The gateway was asked for a sign of life.
    let said = world.timed(first, DIALLER);
    assert!(said.contains(&(11_000, "heartbeat")), "{said:?}");
    world.advance_to(secs(25));
    world.cut(wire);
    world.link(1, 2);
    world.run();
    assert_eq!(world.outcome(0, token), "ok r1");
    assert_eq!(world.settled_at(0, token), Some(secs(25)));
    assert_eq!(world.changes(0, "g"), [(0, "online")]);
}

#[test]
fn a_link_behind_a_gateway_goes_offline_with_it_and_returns_with_it() {
    let (mut world, first, second) = start();
    world.sites[1].serve = Serve::Keep;
    let acked = world.request(0, "b", "r1");
    world.run();
    world.hold(second, DIALLER);
    let tokens = world.signals(0, "b", 1..=5);
    world.run();
    world.cut(first);
    world.run();
    assert_eq!(world.state(0, "b"), Some(LinkState::Offline));
    world.release(second, DIALLER);
    world.advance_to(secs(2));
    world.link(0, 2);
    world.answer(1, "r1");
    world.run();
    assert_eq!(world.outcome(0, acked), "ok r1");
    assert_eq!(world.outcomes(0, &tokens), ["delivered"; 5]);
    assert_eq!(world.settled_at(0, tokens[4]), Some(secs(2)));
    assert_eq!(world.handled(1), ["r1", "m1", "m2", "m3", "m4", "m5"]);
}

#[test]
fn a_gateway_that_restarts_costs_no_call() {
    let (mut world, _, _) = start();
    world.sites[1].serve = Serve::Keep;
    let running = world.request(0, "b", "r1");
    world.run();
    world.restart(2, quiet("g").is_gateway(true), [7; 32]);
    world.run();
    let unsent = world.request(0, "b", "r2");
    world.advance_to(secs(1));
    world.link(0, 2);
    world.link(1, 2);
    world.advance_to(secs(20));
    world.answer(1, "r1");
    world.answer(1, "r2");
    world.run();
    assert_eq!(world.outcomes(0, &[running, unsent]), ["ok r1", "ok r2"]);
}

#[test]
fn a_connection_of_the_apps_own_takes_over_and_a_gateway_does_when_it_is_lost() {
    let (mut world, _, _) = start();
    let mut tokens = world.signals(0, "b", 1..=30);
    world.run();
    tokens.extend(world.signals(0, "b", 31..=40));
    let own = world.link(0, 1);
    let link = |world: &World| world.sites[0].node.link(&app("b")).unwrap();
    assert_eq!(link(&world).gateway, None);
    tokens.extend(world.signals(0, "b", 41..=60));
    world.run();
    assert!(world.said(own, DIALLER).contains(&"signal m60"));
    world.cut(own);
    tokens.extend(world.signals(0, "b", 61..=100));
    world.run();
    assert_eq!(link(&world).gateway, Some(app("g")));
    let expected: Vec<_> = (1..=100).map(|number| format!("m{number}")).collect();
    assert_eq!(world.handled(1), expected);
    assert_eq!(world.outcomes(0, &tokens), ["delivered"; 100]);
}

#[test]
fn an_app_that_has_forgotten_us_behind_a_gateway_tells_it_by_its_record() {
    let (mut world, _, _) = start();
    world.sites[1].serve = Serve::Keep;
    let call = world.request(0, "b", "r1");
    world.subscribe(0, "b", "x");
    world.run();
    world.restart(1, quiet("b"), [7; 32]);
    world.run();
    world.link(1, 2);
    let token = world.signal(0, "b", "m1");
    world.advance_to(secs(30));
    assert_eq!(
        world.outcomes(0, &[call, token]),
        ["session-lost", "delivered"]
    );
    assert_eq!(world.node(1).info().subscriptions, 1);
    assert_eq!(world.register_warnings(0).len(), 1);
}

#[test]
fn an_introduction_of_a_record_that_we_do_not_know_may_be_old_and_is_asked_for() {
    let (mut world, gateway) = with_hand();
    world.signal(0, "z", "m1");
    world.run();
    answer_introduction(&mut world, &gateway, 2);
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
    let mark = world.mark();
    let old = introduce(&native(&gateway, 1));
    say(&mut world, &gateway, "z", old);
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["ack introduce", "introduce", "answer introduce"]
    );
    answer_introduction(&mut world, &gateway, 2);
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
    assert_eq!(world.register_warnings(0), []);
}

#[test]
fn a_predecessors_late_response_does_not_bind_once_its_successor_has_introduced_itself() {
    // The predecessor's own introduction may be lost, early or late.
    for links in [&[2][..], &[1, 2], &[2, 1]] {
        let (mut world, gateway) = with_hand();
        world.signal(0, "z", "m1");
        world.run();
        let first = gateway.last_id(&world, "introduce");
        for link in links {
            say(
                &mut world,
                &gateway,
                "z",
                introduce(&native(&gateway, *link)),
            );
        }
        answer(&mut world, &gateway, first.clone(), 1);
        assert_eq!(world.state(0, "z"), Some(LinkState::Offline), "{links:?}");
        assert_ne!(gateway.last_id(&world, "introduce"), first, "{links:?}");
        answer_introduction(&mut world, &gateway, 2);
        assert_eq!(world.state(0, "z"), Some(LinkState::Online), "{links:?}");
        assert_eq!(times(&world, &gateway, "introduce"), [0, 0], "{links:?}");
        assert_eq!(times(&world, &gateway, "signal m1"), [0], "{links:?}");
        assert_eq!(world.register_warnings(0), []);
    }
}

#[test]
fn a_predecessors_late_introduction_does_not_resume_once_its_successor_has_introduced_itself() {
    let (mut world, gateway) = with_hand();
    world.signal(0, "z", "m1");
    world.run();
    answer_introduction(&mut world, &gateway, 1);
    for link in [2, 1, 1] {
        say(
            &mut world,
            &gateway,
            "z",
            introduce(&native(&gateway, link)),
        );
        assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
    }
    assert_eq!(times(&world, &gateway, "signal m1"), [0]);
    // The late copies contradict the first response.
    for state in [LinkState::Offline, LinkState::Online] {
        answer_introduction(&mut world, &gateway, 2);
        assert_eq!(world.state(0, "z"), Some(state));
    }

    // Now that the doubt is settled, the known link needs no question.
    let introductions = times(&world, &gateway, "introduce");
    say(&mut world, &gateway, "z", introduce(&native(&gateway, 2)));
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
    assert_eq!(times(&world, &gateway, "introduce"), introductions);
}

#[test]
fn a_successors_introduction_that_crosses_ours_puts_the_known_link_in_doubt_too() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    second.ack_all(&mut world, false);
    say(&mut world, &first, "z", introduce(&native(&first, 1)));
    answer_introduction(&mut world, &first, 1);
    // The ACK timeout starts an introduction, which stays unanswered.
    world.signal(0, "z", "m1");
    world.advance(secs(10));
    assert_eq!(times(&world, &first, "introduce"), [0, 10]);
    for link in [2, 1] {
        say(&mut world, &second, "z", introduce(&native(&first, link)));
        assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
    }
}

#[test]
fn a_retry_takes_the_gateway_through_which_the_app_has_introduced_itself() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    second.ack_all(&mut world, false);
    // The second introduction arrives while ours is unanswered.
    for _ in 0..2 {
        say(&mut world, &first, "z", introduce(&native(&first, 1)));
    }
    let oldest = first.last_id(&world, "introduce");
    world.advance(secs(1));
    assert_eq!(times(&world, &first, "introduce"), [0, 1]);
    assert_eq!(times(&world, &second, "introduce"), []);
    // So the slow response to our first one still counts.
    answer(&mut world, &first, oldest, 1);
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
}

#[test]
fn other_messages_do_not_keep_the_retries_on_a_gateway_that_may_carry_only_one_direction() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    second.ack_all(&mut world, false);
    say(&mut world, &first, "z", introduce(&native(&first, 1)));
    let own = MessageId::sequenced(1, 1);
    first.say_as(&mut world, own, &app("z"), &app("a"), signal("m1"));
    world.advance(secs(1));
    assert_eq!(times(&world, &first, "introduce"), [0]);
    assert_eq!(times(&world, &second, "introduce"), [1]);
}

/// An app that does not know our link can bind only on a response, and would wait for its retry.
#[test]
fn the_smaller_id_responds_to_a_crossing_introduction_after_following_it() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    second.ack_all(&mut world, false);
    world.signal(0, "z", "m1");
    world.run();
    assert_eq!(times(&world, &first, "introduce"), [0]);
    let mark = world.mark();
    say(&mut world, &second, "z", introduce(&native(&first, 1)));
    assert_eq!(
        second.heard_since(&world, mark),
        ["ack introduce", "introduce", "answer introduce"]
    );
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
}

/// The replay behind each retry would restart the ACK timeout.
#[test]
fn an_online_link_does_not_retry_the_introduction_that_confirms_its_route() {
    let mut world = World::with([quiet("zz")]);
    let [first, second] = ["g", "h"].map(|name| world.chosen(0, name, true));
    first.ack_all(&mut world, false);
    world.signal(0, "z", "m1");
    world.run();
    say(&mut world, &second, "z", introduce(&native(&first, 1)));
    answer_introduction(&mut world, &first, 1);
    world.advance_to(ms(9_999));
    assert_eq!(times(&world, &first, "introduce"), [0, 0]);
    assert_eq!(times(&world, &second, "introduce"), []);
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
    world.advance(ms(1));
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
}

#[test]
fn an_introduction_crosses_our_latest_although_an_earlier_one_is_answered() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    second.ack_all(&mut world, false);
    for _ in 0..2 {
        say(&mut world, &first, "z", introduce(&native(&first, 1)));
    }
    let oldest = first.last_id(&world, "introduce");
    world.advance(secs(1));
    let latest = first.last_id(&world, "introduce");
    answer(&mut world, &first, oldest, 1);
    say(&mut world, &second, "z", introduce(&native(&first, 1)));
    assert_eq!(times(&world, &second, "introduce"), [1]);
    answer_introduction(&mut world, &second, 1);
    // This would take the link back to a gateway that the app has left.
    answer(&mut world, &first, latest, 1);
    world.signal(0, "z", "m1");
    world.run();
    let sent = [&first, &second].map(|hand| times(&world, hand, "signal m1").len());
    assert_eq!(sent, [0, 1]);
}

/// The first copies leave when a second introduction has already put everything back.
#[test]
fn what_a_slow_line_accepts_late_has_reached_an_app_that_then_forgets_us() {
    let (mut world, gateway) = with_hand();
    let tokens = [world.signal(0, "z", "m1"), world.signal(0, "z", "m2")];
    world.run();
    world.set_intake(gateway.wire, 1 - gateway.end, Intake::Stalled);
    answer_introduction(&mut world, &gateway, 2);
    let known = introduce(&native(&gateway, 2));
    say(&mut world, &gateway, "z", known);
    world.set_intake(gateway.wire, 1 - gateway.end, Intake::Open);
    world.run();
    let (mark, forgotten) = (world.mark(), introduce(&native(&gateway, 3)));
    say(&mut world, &gateway, "z", forgotten);
    answer_introduction(&mut world, &gateway, 3);
    assert_eq!(world.outcomes(0, &tokens), ["session-lost", "session-lost"]);
    let heard = gateway.heard_since(&world, mark);
    assert!(
        !heard.iter().any(|line| line.contains("signal")),
        "{heard:?}"
    );
}

#[test]
fn of_two_introductions_by_two_gateways_the_later_counts_however_fast_they_are() {
    let mut world = World::with([quiet("a")]);
    let (slow, fast) = (world.chosen(0, "g", true), world.chosen(0, "h", true));
    world.signal(0, "z", "m1");
    world.run();
    answer_introduction(&mut world, &slow, 1);
    let known = introduce(&native(&slow, 1));
    for (gateway, time) in [(&fast, 20.0), (&slow, 10.0)] {
        let (from, to) = (app("z"), gateway.node.clone());
        let message = Message::new(world.fresh_id(), from, to, known.clone());
        let message = Message {
            time: Some(time),
            ..message
        };
        gateway.say_bytes(&mut world, message.encode().to_bytes());
        world.run();
    }
    let link = world.sites[0].node.link(&app("z")).unwrap();
    assert_eq!(link.gateway, Some(app("h")));
}

/// With equal times, the app would take the gateway of whichever arrives last, and we that of the later one.
#[test]
fn introductions_of_one_millisecond_have_increasing_times() {
    let (mut world, first) = with_hand();
    let second = world.chosen(0, "h", true);
    world.signal(0, "z", "m1");
    world.run();
    say(&mut world, &second, "z", introduce(&native(&first, 1)));
    let [earlier, later] = [first, second].map(|hand| {
        let mut said = world.crossings_since(0, hand.wire, 1 - hand.end);
        let introduction = said.find(|crossing| crossing.line == "introduce").unwrap();
        assert_eq!(introduction.at, ms(0));
        introduction.message().time.unwrap()
    });
    assert_eq!(later - earlier, 1.0);
}

#[test]
fn a_part_that_nobody_waits_for_is_not_paid_for_when_it_is_gone() {
    let (mut world, gateway) = with_hand();
    world.signal(0, "z", "m1");
    world.run();
    answer_introduction(&mut world, &gateway, 1);
    for _ in 0..3 {
        let options = RequestOptions {
            parent_id: Some(id("gone")),
            ..RequestOptions::default()
        };
        let part = Body::Request {
            kind: nacp_proto::RequestKind::Ability,
            target: Some("NApp.part".into()),
            payload: nacp_proto::Payload::byte_string(vec![7; 1 << 20]),
            options: Some(Box::new(options)),
        };
        say(&mut world, &gateway, "z", part);
    }
    let link = world.sites[0].node.link(&app("z")).unwrap();
    assert!(link.memory < 1 << 20, "{}", link.memory);
}

#[test]
fn gateways_are_asked_in_turn() {
    let mut world = World::with([quiet("a")]);
    let (first, second) = (world.chosen(0, "g", true), world.chosen(0, "h", true));
    world.signal(0, "z", "m1");
    world.run();
    assert_eq!(times(&world, &first, "introduce"), [0]);
    assert_eq!(times(&world, &second, "introduce"), []);
    let parent_id = first.last_id(&world, "introduce");
    let no_route = Response::not_ok(parent_id, "no-route");
    say(&mut world, &first, "z", Body::Response(no_route));
    assert_eq!(times(&world, &second, "introduce"), [0]);
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
    answer_introduction(&mut world, &second, 1);
    assert_eq!(second.heard(&world).last(), Some(&"signal m1"));
    // What a native app sends otherwise than by the link's way is dropped; a foreign one's is handled.
    let own = MessageId::sequenced(1, 1);
    first.say_as(&mut world, own, &app("z"), &app("a"), signal("astray"));
    say(&mut world, &first, "f", signal("foreign"));
    assert_eq!(world.handled(0), ["foreign"]);
    assert!(first.heard(&world).contains(&"ack foreign"));
}

#[test]
fn a_gateway_that_we_did_not_choose_carries_nothing_for_us() {
    let mut world = World::with([quiet("a")]);
    let mut gateway = world.hand(0, "g");
    gateway.is_gateway = true;
    gateway.come(&mut world);
    let token = world.signal(0, "z", "m1");
    say(&mut world, &gateway, "z", signal("x1"));
    assert_eq!(world.outcome(0, token), "no-route");
    assert_eq!(world.handled(0), Vec::<&str>::new());
    assert_eq!(
        world.reported(0, MessageReport::InboundError),
        [(0, "source-mismatch")]
    );
}

#[test]
fn a_policy_may_admit_a_gateway_of_ours() {
    let mut world = World::with([quiet("a").admittance(Admittance::Ask)]);
    world.sites[0].verdict = Some(Verdict::AdmitAsGateway);
    let mut gateway = world.hand(0, "g");
    gateway.is_gateway = true;
    gateway.come(&mut world);
    world.signal(0, "z", "m1");
    world.run();
    assert_eq!(gateway.heard(&world).last(), Some(&"introduce"));
}

#[test]
fn a_gateway_speaks_for_anyone_but_us_and_apps_that_have_a_connection_here() {
    let (mut world, gateway) = with_hand();
    world.native(0, "direct");
    for source in ["a", "direct"] {
        say(&mut world, &gateway, source, signal("forged"));
    }
    assert_eq!(world.handled(0), Vec::<&str>::new());
    assert_eq!(
        world.reported(0, MessageReport::InboundError),
        [(0, "source-mismatch"); 2]
    );
    assert!(gateway.is_open(&world));
}

#[test]
fn an_introduction_is_put_to_the_policy_with_its_gateway() {
    for (verdict, answer) in [
        (Verdict::Admit, Some("answer introduce")),
        (Verdict::Refuse, Some("answer introduce: unauthorized")),
        (Verdict::Later, Some("answer introduce: limit-reached")),
    ] {
        let mut world = World::with([quiet("a").admittance(Admittance::Ask)]);
        let gateway = world.chosen(0, "g", true);
        world.sites[0].verdict = Some(verdict);
        let body = introduce(&native(&gateway, 1));
        say(&mut world, &gateway, "z", body);
        let heard = gateway.heard(&world);
        let mut answers = heard.iter().filter(|said| said.starts_with("answer"));
        assert_eq!(answers.next().copied(), answer, "{verdict:?}");
        assert_eq!(world.state(0, "z").is_some(), verdict == Verdict::Admit);
    }
}

#[test]
fn a_link_behind_a_gateway_has_4_mib_unacked_at_most_and_longer_for_more() {
    let (mut world, gateway) = with_hand();
    let mib = "x".repeat((1 << 20) - 1000);
    for _ in 0..6 {
        world.signal(0, "z", &mib);
    }
    world.run();
    answer_introduction(&mut world, &gateway, 1);
    let heard = gateway.heard(&world);
    let signals = heard.iter().filter(|line| line.starts_with("signal"));
    assert_eq!(signals.count(), 4);
    // The first has 10 s for its one MiB; the last would have 40 s.
    world.advance_to(ms(9_999));
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
    world.advance_to(secs(10));
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
}

#[test]
fn a_link_stays_within_the_relay_window_that_its_gateway_announces() {
    let gateways = [
        (quiet("g").relay_max_bytes(60_000), 30_000),
        (quiet("g").memory_max(1_600_000), 100_000),
        (quiet("g").memory_max(1 << 30), 4 << 20),
    ];
    for (gateway, window) in gateways {
        for is_dialled in [true, false] {
            let mut world = World::with([quiet("a"), quiet("b"), gateway.clone().is_gateway(true)]);
            let mut wire = world.link(0, 2);
            world.link(1, 2);
            if !is_dialled {
                world.cut(wire);
                wire = world.link(2, 0);
            }
            world.signal(0, "b", "first");
            world.advance(secs(1));
            assert_eq!(
                world
                    .node(0)
                    .apps()
                    .segment_limits(&app("b"))
                    .unwrap()
                    .bytes,
                window
            );
            let mark = world.mark();
            world.set_delay(wire, secs(1));
            for _ in 0..20 {
                world.signal(0, "b", &"x".repeat(9_500));
            }
            world.advance(ms(1500));
            let said = world.said_since(mark, wire, if is_dialled { DIALLER } else { ACCEPTOR });
            let signals = said.iter().filter(|line| line.starts_with("signal"));
            assert_eq!(signals.count() as u64, (window / 10_000).min(20));
        }
    }
}

#[test]
fn calls_over_a_line_to_the_gateway_that_dies_silently_are_answered_when_it_is_back() {
    let (mut world, line, _) = start();
    world.signal(0, "b", "m1");
    world.advance(secs(1));
    world.swallow(line);
    let calls = ["r1", "r2", "r3"].map(|label| world.request(0, "b", label));
    world.advance(secs(20));
    assert_eq!(world.state(0, "g"), Some(LinkState::Offline));
    world.dial(0, 2);
    world.advance(secs(20));
    assert_eq!(world.outcomes(0, &calls), ["ok r1", "ok r2", "ok r3"]);
}

#[test]
fn an_abort_is_handled_behind_a_request_that_found_no_way_at_first() {
    let (mut world, _, line) = start();
    world.sites[1].serve = Serve::Keep;
    world.signal(0, "b", "m1");
    world.advance(secs(1));
    world.cut(line);
    world.run();
    let (_, request) = world.start(0, "b", "e1");
    world.advance(secs(1));
    world.link(1, 2);
    let now = world.now();
    let node = world.node(0);
    node.signal(now, &app("b"), &request, &Signal::Abort, None)
        .unwrap();
    world.advance(secs(60));
    assert_eq!(world.handled(1), ["m1", "e1", "abort"]);
}

#[test]
fn an_app_that_is_silent_behind_the_gateway_holds_up_no_other() {
    let gateway = quiet("g").is_gateway(true);
    let mut world = World::with([quiet("a"), quiet("b"), gateway, quiet("z")]);
    world.sites[1].serve = Serve::Echo;
    let line = world.link(0, 2);
    world.link(1, 2);
    let silent = world.link(3, 2);
    world.signal(0, "b", "m1");
    world.signal(0, "z", "m1");
    world.advance(secs(1));
    world.swallow(silent);
    world.signals(0, "z", 1..=1000);
    world.run();
    world.cut(line);
    world.run();
    world.link(0, 2);
    let call = world.request(0, "b", "r1");
    world.run();
    assert_eq!(world.outcome(0, call), "ok r1");
}
