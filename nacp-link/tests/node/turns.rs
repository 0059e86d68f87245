//! Apps take turns on a connection to or from a gateway, and learn that its queue moves (specification, 7.1 and 4.8.8).

use nacp_link::{Admittance, Event, LinkState, MessageReport, Role, Terms, Verdict};
use nacp_proto::{Body, MessageId, RequestKind, Signal};
use nacp_test_support::link::{
    ACCEPTOR, Bottleneck, DIALLER, Hand, Intake, Serve, World, ack, app, id, ms, payload, quiet,
    secs,
};

const GATEWAY: usize = 0;
const RECEIPT: &str = "ffffffff-ffff-8ffc-8000-000000000000";
const QUEUE_PROBE: &str = "ffffffff-ffff-8ffc-8000-000000000004";

/// Fills what a transport is given, so that later messages wait for their turn.
const FILL: usize = 128 << 10;

/// Sends `d` a signal whose payload is its label, padded to `bytes`.
fn send(world: &mut World, from: &Hand, label: &str, bytes: usize) {
    let padding = ".".repeat(bytes.saturating_sub(label.len()));
    let body = Body::Signal {
        parent_id: id("run"),
        signal: Signal::Normal(payload(&format!("{label}{padding}"))),
    };
    from.say_as(world, id(label), &from.app, &app("d"), body);
    world.run();
}

/// A gateway whose transport to `d` takes nothing, and is full of a message of `a`.
fn congested() -> (World, [Hand; 3]) {
    let mut world = World::with([quiet("g").is_gateway(true)]);
    let [a, b, d] = ["a", "b", "d"].map(|name| world.native(GATEWAY, name));
    world.set_intake(d.wire, ACCEPTOR, Intake::Stalled);
    send(&mut world, &a, "fill", FILL);
    (world, [a, b, d])
}

/// Opens the transport. Returns the ids of the signals that then leave, and the names of the notifies.
fn release(world: &mut World, wire: usize) -> Vec<String> {
    let mark = world.mark();
    world.set_intake(wire, ACCEPTOR, Intake::Open);
    world.run();
    let messages = world.crossings_since(mark, wire, ACCEPTOR);
    let label = |message: &nacp_proto::Message| match &message.body {
        Body::Signal { .. } => Some(message.id.to_text().to_string()),
        Body::Notify { hit_sub_name, .. } => Some(hit_sub_name.to_string()),
        Body::Unregister => Some("unregister".to_owned()),
        _ => None,
    };
    messages.filter_map(|it| label(it.message())).collect()
}

#[test]
fn senders_take_turns_of_equal_bytes_and_each_keeps_its_order() {
    let (mut world, [a, b, d]) = congested();
    (1..=3).for_each(|n| send(&mut world, &a, &format!("a{n}"), 8_000));
    (1..=9).for_each(|n| send(&mut world, &b, &format!("b{n}"), 2_000));
    assert_eq!(world.waiting(d.wire, ACCEPTOR).len(), 1);
    assert_eq!(
        release(&mut world, d.wire).join(" "),
        "fill a1 b1 b2 a2 b3 b4 b5 b6 a3 b7 b8 b9"
    );
    world.assert_at_rest(GATEWAY);
}

#[test]
fn a_presence_notice_follows_the_waiting_messages_of_its_app() {
    let (mut world, [a, _, d]) = congested();
    let introduction = Body::Request {
        kind: RequestKind::Ability,
        target: Some("NApp.introduce".into()),
        payload: d.info().to_introduction(),
        options: None,
    };
    d.say_as(&mut world, id("hello"), &d.app, &a.app, introduction);
    (1..=2).for_each(|n| send(&mut world, &a, &format!("a{n}"), 8_000));
    a.hang_up(&mut world);
    world.run();
    assert_eq!(
        release(&mut world, d.wire),
        ["fill", "a1", "a2", "NApp.presence"]
    );
}

#[test]
fn the_waiting_messages_precede_a_gateways_unregister() {
    let (mut world, [a, _, d]) = congested();
    (1..=2).for_each(|n| send(&mut world, &a, &format!("a{n}"), 8_000));
    world.disconnect(GATEWAY, "d");
    world.run();
    assert_eq!(
        release(&mut world, d.wire),
        ["fill", "a1", "a2", "unregister"]
    );
}

#[test]
fn the_waiting_messages_precede_an_orderly_close() {
    let (mut world, [a, _, d]) = congested();
    send(&mut world, &a, "a1", 8_000);
    d.say(&mut world, Body::Unregister);
    world.advance(secs(1));
    assert_eq!(world.state(GATEWAY, "d"), None);
    assert_eq!(release(&mut world, d.wire), ["fill", "a1"]);
}

/// A gateway with a policy, whose transport to the real app `d` is full. Returns that wire, and the app that has filled it.
fn congested_with_users() -> (World, usize, Hand) {
    let gateway = quiet("g").is_gateway(true).admittance(Admittance::Ask);
    let mut world = World::with([gateway, quiet("d")]);
    world.sites[GATEWAY].verdict = Some(Verdict::Admit);
    let wire = world.link(1, GATEWAY);
    let filler = world.foreign(GATEWAY, "a");
    world.set_intake(wire, ACCEPTOR, Intake::Stalled);
    send(&mut world, &filler, "fill", FILL);
    (world, wire, filler)
}

#[test]
fn a_sender_is_named_again_if_the_notices_of_others_have_passed_its_message() {
    let (mut world, wire, filler) = congested_with_users();
    (1..=2).for_each(|n| send(&mut world, &filler, &format!("a{n}"), 5_000));
    for n in 1..=8 {
        let other = world.foreign(GATEWAY, &format!("f{n}"));
        send(&mut world, &other, &format!("f{n}"), 0);
    }
    let sent = release(&mut world, wire).join(" ");
    assert_eq!(
        sent.replace("NApp.sender ", "+"),
        "+fill a1 +f1 +f2 +f3 +f4 +f5 +f6 +f7 +f8 +a2"
    );
    assert_eq!(world.handled(1).len(), 11);
    let user = world.sites[1].node.users().user_of(&app("a")).unwrap();
    assert_eq!(user.role(), Role::Verified);
}

#[test]
fn a_waiting_message_keeps_the_user_that_has_sent_it() {
    let (mut world, wire, filler) = congested_with_users();
    let sender = world.foreign(GATEWAY, "f");
    send(&mut world, &filler, "a1", 5_000);
    send(&mut world, &sender, "f1", 0);
    sender.say(&mut world, Body::Unregister);
    world.run();
    world.sites[GATEWAY].verdict = None;
    let successor = world.hand(GATEWAY, "f");
    successor.register(&mut world);
    world.run();
    let Some((_, Event::Authorize(asked))) = world.sites[GATEWAY].events.last().cloned() else {
        panic!("the policy is not asked");
    };
    let (now, mut terms) = (world.now(), Terms::default());
    terms.principal = Some("bob".into());
    world
        .node(GATEWAY)
        .handle_admitted(now, asked.id, Verdict::Admit, terms);
    send(&mut world, &successor, "f2", 0);
    let mark = world.mark();
    assert_eq!(
        release(&mut world, wire)
            .join(" ")
            .replace("NApp.sender ", "+"),
        "+fill a1 +f1 +f2"
    );
    let named = world
        .crossings_since(mark, wire, ACCEPTOR)
        .filter_map(|it| {
            let notice: serde_json::Value = it.message().body.payload()?.decode().ok()?;
            Some(notice["user"]["name"].as_str()?.to_owned())
        });
    assert_eq!(Vec::from_iter(named), ["a", "f", "user:bob"]);
}

#[test]
fn the_messages_of_an_app_count_as_receipts_while_its_queue_probe_is_overdue() {
    let mut world = World::with([quiet("g").is_gateway(true)]);
    let [a, b, d] = ["a", "b", "d"].map(|name| world.native(GATEWAY, name));
    world.wires[d.wire].acks = false;
    let introduction = Body::Request {
        kind: RequestKind::Ability,
        target: Some("NApp.introduce".into()),
        payload: b.info().to_introduction(),
        options: None,
    };
    b.say_as(&mut world, id("hello"), &b.app, &d.app, introduction);
    // Returns the probes and the receipts so far.
    let acknowledge_after = |world: &mut World, pause| {
        world.advance(pause);
        let fresh = world.fresh_id();
        d.say_as(world, fresh, &d.app, &a.app, ack(id("earlier")));
        world.run();
        let sent = |hand: &Hand| world.crossings_since(0, hand.wire, ACCEPTOR);
        let is_receipt =
            |body: &Body| matches!(body, Body::Ack { parent_id, .. } if *parent_id == id(RECEIPT));
        (
            sent(&d)
                .filter(|it| it.message().id == id(QUEUE_PROBE))
                .count(),
            sent(&b).filter(|it| is_receipt(&it.message().body)).count(),
        )
    };
    send(&mut world, &a, "a1", 15_000);
    assert_eq!(acknowledge_after(&mut world, secs(1)), (0, 0));
    send(&mut world, &a, "a2", 2_000);
    assert_eq!(acknowledge_after(&mut world, secs(1)), (1, 0));
    assert_eq!(acknowledge_after(&mut world, ms(500)), (1, 0));
    assert_eq!(acknowledge_after(&mut world, ms(500)), (1, 1));
    assert_eq!(acknowledge_after(&mut world, ms(499)), (1, 1));
    assert_eq!(acknowledge_after(&mut world, ms(1)), (1, 2));
    d.ack(&mut world, &id(QUEUE_PROBE));
    assert_eq!(acknowledge_after(&mut world, secs(1)), (1, 2));

    // An app that talks, but never acknowledges, is excused for eleven timeouts.
    send(&mut world, &a, "a3", 17_000);
    assert_eq!(acknowledge_after(&mut world, secs(1)), (2, 2));
    assert_eq!(acknowledge_after(&mut world, secs(109)), (2, 3));
    assert_eq!(acknowledge_after(&mut world, secs(1)), (2, 3));
}

#[test]
fn a_call_is_answered_while_another_apps_megabytes_wait_for_a_slow_device() {
    let gateway = quiet("g").is_gateway(true);
    let mut world = World::with([gateway, quiet("d"), quiet("a"), quiet("b")]);
    world.is_described = false;
    let [wire, ..] = [1, 2, 3].map(|site| world.link(site, GATEWAY));
    world.sites[1].serve = Serve::Echo;
    world.request(3, "d", "before");
    world.run();
    world.wires[wire].ways[ACCEPTOR].bottleneck = Some(Bottleneck {
        bytes_per_second: 16_000,
        buffer: 256 << 10,
    });
    for _ in 0..500 {
        world.request(2, "d", &"x".repeat(10_000));
    }
    world.advance(secs(3));
    let call = world.request(3, "d", "r1");
    // The transport's 128 KiB and the buffer's 256 KiB take 25 s.
    world.advance(secs(27));
    assert_eq!(world.outcome(3, call), "ok r1");
    assert_eq!(world.changes(3, "d").len(), 1);
    assert_eq!(world.reported(GATEWAY, MessageReport::ResponseError), []);
}

#[test]
fn only_acks_and_responses_show_a_blocked_transport_that_the_peer_reads() {
    let longest_stall = |say: fn() -> Body| {
        let mut world = World::with([quiet("a")]);
        let hand = world.native(0, "b");
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        world.signal(0, "b", "m1");
        for _ in 0..4 {
            world.advance(secs(10));
            hand.say(&mut world, say());
            world.run();
        }
        world.wires[hand.wire].ways[ACCEPTOR]
            .longest_stall
            .as_secs()
    };
    let response = || Body::Response(nacp_proto::Response::ok(id("earlier"), payload("r1")));
    let signal = || Body::Signal {
        parent_id: id("run"),
        signal: Signal::Pause,
    };
    assert_eq!(longest_stall(|| ack(id(RECEIPT))), 10);
    assert_eq!(longest_stall(|| ack(MessageId::sequenced(7, 7))), 10);
    assert_eq!(longest_stall(response), 10);
    assert_eq!(longest_stall(signal), 40);
}

#[test]
fn a_receipt_in_another_apps_name_does_not_show_that_the_gateway_reads() {
    let mut world = World::with([quiet("a")]);
    // With a link to `z` behind it, the gateway would be probed, and its connection closed.
    let gateway = world.chosen(0, "g", true);
    world.native(0, "z");
    world.set_intake(gateway.wire, DIALLER, Intake::Stalled);
    world.signal(0, "g", "m1");
    for _ in 0..4 {
        world.advance(secs(10));
        let fresh = world.fresh_id();
        gateway.say_as(&mut world, fresh, &app("z"), &app("a"), ack(id(RECEIPT)));
        world.run();
    }
    let way = &world.wires[gateway.wire].ways[DIALLER];
    assert_eq!(way.longest_stall, secs(40));
}

#[test]
fn a_message_may_take_longer_than_the_grace_period_to_reach_its_gateway() {
    let mut world = World::with([quiet("g").is_gateway(true), quiet("d"), quiet("a")]);
    world.is_described = false;
    let [_, wire] = [1, 2].map(|site| world.link(site, GATEWAY));
    world.wires[wire].ways[DIALLER].bottleneck = Some(Bottleneck {
        bytes_per_second: 2_000,
        buffer: 4 << 20,
    });
    let signal = world.signal(2, "d", &"x".repeat(700_000));
    world.advance(secs(352));
    assert_eq!(world.outcome(2, signal), "delivered");
    assert_eq!(world.state(2, "d"), Some(LinkState::Online));
    assert_eq!(world.changes(2, "d").len(), 1);
}
