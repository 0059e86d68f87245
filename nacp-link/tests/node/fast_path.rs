//! The compact envelope, deferred ACKs and batched bookkeeping (specification, section 3.3).

use bytes::{Bytes, BytesMut};
use nacp_link::{Answer, Config, MessageReport, OverflowPolicy};
use nacp_proto::{Body, Compact, Inbound, Message, MessageId, RequestKind};
use nacp_test_support::link::{
    ACCEPTOR, DIALLER, Intake, Serve, World, app, ms, payload, quiet, secs,
};

fn fast<const N: usize>(configs: [Config; N]) -> World {
    let mut world = World::with(configs);
    (0..N).for_each(|site| world.node(site).enable_fast_path());
    world
}

/// Returns `a` linked to `b` by wire 0, and a mark behind the handshake.
fn pair(b: Config, serve: Serve) -> (World, usize) {
    let mut world = fast([quiet("a"), b]);
    world.sites[1].serve = serve;
    world.link(0, 1);
    let mark = world.mark();
    (world, mark)
}

fn call(world: &mut World, label: &str) {
    let token = world.request(0, "b", label);
    world.run();
    assert_eq!(world.outcome(0, token), format!("ok {label}"));
}

fn respond(world: &mut World, label: &str, answer: Answer) {
    let (now, (_, running)) = (world.now(), world.sites[1].running[label].clone());
    world.node(1).respond(now, &running, answer, None);
    world.run();
}

/// Returns, for each transmission of a message, whether it was compact. All must have the same content.
fn envelopes(world: &World, line: &str) -> Vec<bool> {
    let sent: Vec<_> = world.log.iter().filter(|sent| sent.line == line).collect();
    assert!(
        sent.iter()
            .all(|other| other.message() == sent[0].message())
    );
    sent.iter()
        .map(|sent| Compact::matches(&sent.bytes))
        .collect()
}

fn compact_request(number: u64, to: &str) -> Bytes {
    let body = Body::Request {
        kind: RequestKind::Ability,
        target: Some("work".into()),
        payload: payload("r"),
        options: None,
    };
    let mut message = Message::new(MessageId::sequenced(number, 1), app("a"), app(to), body);
    message.time = Some(0.0);
    let mut bytes = BytesMut::new();
    Compact::new(&message).unwrap().encode_into(&mut bytes);
    bytes.freeze()
}

#[test]
fn a_response_within_a_millisecond_replaces_the_ack() {
    let (mut world, mark) = pair(quiet("b"), Serve::Keep);
    for label in ["r1", "r2", "r3"] {
        world.request(0, "b", label);
    }
    world.advance(ms(1) / 2);
    respond(&mut world, "r3", Answer::ok(payload("x")));
    respond(&mut world, "r1", Answer::ok(payload("x")));
    world.advance(secs(1));
    assert_eq!(
        world.said_since(mark, 0, ACCEPTOR),
        ["answer r3", "answer r1", "ack r2"]
    );
    assert_eq!(world.timed(0, ACCEPTOR).last(), Some(&(1, "ack r2")));
    assert!(
        world.log[mark..]
            .iter()
            .all(|sent| Compact::matches(&sent.bytes))
    );
}

#[test]
fn the_timer_of_an_answered_request_does_not_hasten_the_next_ack() {
    let (mut world, mark) = pair(quiet("b"), Serve::Keep);
    for label in ["r1", "r2", "r3"] {
        world.request(0, "b", label);
        world.advance(ms(3) / 4);
        respond(&mut world, label, Answer::ok(payload("x")));
    }
    assert_eq!(
        world.said_since(mark, 0, ACCEPTOR),
        ["answer r1", "answer r2", "answer r3"]
    );
}

#[test]
fn jobs_and_signals_are_acknowledged_at_once() {
    let (mut world, mark) = pair(quiet("b"), Serve::Keep);
    world.start(0, "b", "job");
    world.run();
    world.signal(0, "b", "m1");
    world.run();
    assert_eq!(world.said_since(mark, 0, ACCEPTOR), ["ack job", "ack m1"]);
}

#[test]
fn a_failure_follows_its_ack() {
    let (mut world, mark) = pair(quiet("b"), Serve::Keep);
    world.request(0, "b", "r1");
    world.run();
    respond(&mut world, "r1", Answer::not_ok("no", payload("x")));
    assert_eq!(
        world.said_since(mark, 0, ACCEPTOR),
        ["ack r1", "answer r1: no"]
    );
}

#[test]
fn a_response_behind_a_large_message_does_not_replace_the_ack() {
    let (mut world, mark) = pair(quiet("b"), Serve::Echo);
    world.set_intake(0, ACCEPTOR, Intake::Stalled);
    world.signal(1, "a", &"x".repeat(20_000));
    world.run();
    world.request(0, "b", "r1");
    world.run();
    world.accept(0, ACCEPTOR, 1);
    assert_eq!(world.said_since(mark, 0, ACCEPTOR), ["ack r1"]);
}

/// Returns when the caller has sent ACKs since the mark, and for how many responses.
fn acks(world: &World, mark: usize) -> Vec<(u128, usize)> {
    let (timed, new) = (world.timed(0, DIALLER), world.said_since(mark, 0, DIALLER));
    let acks = timed[timed.len() - new.len()..].iter();
    acks.filter(|(_, line)| line.starts_with("ack"))
        .map(|(at, line)| (*at, line.matches("answer").count()))
        .collect()
}

#[test]
fn responses_are_acknowledged_32_at_a_time_or_after_half_a_second() {
    let (mut world, mark) = pair(quiet("b"), Serve::Echo);
    (0..33).for_each(|number| call(&mut world, &format!("r{number}")));
    world.advance(secs(1));
    assert_eq!(acks(&world, mark), [(0, 32), (500, 1)]);
    world.assert_at_rest(1);
}

#[test]
fn the_acks_of_paced_calls_leave_with_a_request() {
    for (pause, expected) in [(10, (100, 10)), (70, (140, 2)), (490, (490, 1))] {
        let (mut world, mark) = pair(quiet("b"), Serve::Echo);
        for number in 0..101 {
            call(&mut world, &format!("r{number}"));
            world.advance(ms(pause));
        }
        let (period, responses) = expected;
        let expected = (1..=100 / responses).map(|n| (n as u128 * period, responses));
        assert_eq!(acks(&world, mark), Vec::from_iter(expected));
    }
}

#[test]
fn more_than_32_responses_are_acknowledged_after_a_millisecond() {
    for (calls, at) in [(32, 500), (33, 1)] {
        let (mut world, mark) = pair(quiet("b"), Serve::Echo);
        (0..calls).for_each(|number| _ = world.request(0, "b", &format!("r{number}")));
        world.advance(secs(1));
        assert_eq!(acks(&world, mark), [(at, calls)]);
    }
}

#[test]
fn the_ack_of_a_response_waits_a_millisecond_unless_both_apps_are_patient() {
    let hasty = |name| {
        [
            quiet(name).ack_timeout(ms(4999)),
            quiet(name).queue_max_bytes((256 << 20) - 1),
        ]
    };
    let callers = hasty("a").map(|a| [a, quiet("b")]);
    for configs in callers
        .into_iter()
        .chain(hasty("b").map(|b| [quiet("a"), b]))
    {
        let mut world = fast(configs);
        world.sites[1].serve = Serve::Echo;
        world.link(0, 1);
        let mark = world.mark();
        call(&mut world, "r1");
        world.advance(secs(1));
        assert_eq!(acks(&world, mark), [(1, 1)]);
    }
}

#[test]
fn a_request_of_the_other_app_ends_the_patience() {
    let (mut world, _) = pair(quiet("b"), Serve::Echo);
    world.sites[0].serve = Serve::Echo;
    call(&mut world, "r1");
    world.advance(ms(10));
    world.request(1, "a", "r2");
    world.advance(ms(10));
    assert_eq!(world.timed(0, DIALLER).last(), Some(&(11, "ack answer r1")));
}

#[test]
fn a_response_that_is_replayed_alone_holds_nothing_back() {
    let (mut world, _) = pair(quiet("b"), Serve::Echo);
    call(&mut world, "r1");
    world.cut(0);
    world.link(0, 1);
    let token = world.request(0, "b", "r2");
    world.advance(ms(1));
    assert_eq!(world.outcome(0, token), "ok r2");
    assert_eq!(envelopes(&world, "answer r1"), [true, false]);
}

#[test]
fn a_patient_ack_is_not_counted_as_latency() {
    let (mut world, _) = pair(quiet("b"), Serve::Echo);
    call(&mut world, "r1");
    world.advance(secs(1));
    let counts = [0, 1].map(|site| {
        let times = world.node(site).totals().ack_times();
        times.iter().map(|(_, count)| count).sum::<u64>()
    });
    assert_eq!(counts, [1, 0]);
}

#[test]
fn deferred_acks_neither_stall_nor_refuse_calls_under_small_limits() {
    for b in [
        quiet("b").max_requests(1),
        quiet("b").queue_max_count(1),
        quiet("b").queue_max_count(4),
        quiet("b").queue_max_bytes(500),
        quiet("b")
            .queue_max_count(4)
            .overflow(OverflowPolicy::Strict),
    ] {
        let (mut world, _) = pair(b, Serve::Echo);
        (0..100).for_each(|number| call(&mut world, &format!("r{number}")));
        assert_eq!(world.reported(1, MessageReport::AckWarning), []);
    }
}

#[test]
fn a_record_is_re_encoded_for_an_older_app() {
    let (mut world, _) = pair(quiet("b"), Serve::Echo);
    world.hold(0, DIALLER);
    let token = world.request_idempotent(0, "b", "r1");
    world.run();
    world.restart(1, quiet("b"), [9; 32]);
    world.run();
    world.link(0, 1);
    assert_eq!(world.outcome(0, token), "ok r1");
    assert_eq!(envelopes(&world, "request r1"), [true, false]);
    assert_eq!(envelopes(&world, "answer r1"), [false]);
}

#[test]
fn a_record_is_re_encoded_for_a_gateway() {
    let mut world = fast([quiet("a"), quiet("b"), quiet("g").is_gateway(true)]);
    world.sites[1].serve = Serve::Echo;
    let [direct, ..] = [(0, 1), (0, 2), (1, 2)].map(|(from, to)| world.link(from, to));
    world.hold(direct, DIALLER);
    let token = world.request(0, "b", "r1");
    world.run();
    world.cut(direct);
    world.advance(secs(5));
    assert_eq!(world.outcome(0, token), "ok r1");
    assert_eq!(envelopes(&world, "request r1"), [true, false, false]);
}

#[test]
fn a_gateway_does_not_relay_a_compact_message() {
    let mut world = fast([quiet("g").is_gateway(true)]);
    let (a, c) = (world.native(0, "a"), world.foreign(0, "c"));
    let mark = world.mark();
    a.say_bytes(&mut world, compact_request(1, "c"));
    world.run();
    assert_eq!(c.heard_since(&world, mark), [""; 0]);
    assert_eq!(
        world.reported(0, MessageReport::GatewayError),
        [(0, "dropped")]
    );
}

#[test]
fn memory_is_accounted_for_after_32_messages_of_a_batch() {
    let (mut world, _) = pair(quiet("b").max_requests(1), Serve::Keep);
    let (now, peer) = (world.now(), world.wires[0].peer(ACCEPTOR));
    let before = world.node(1).info().memory;
    let first_accounted = (1..100).find(|number| {
        let bytes = compact_request(*number, "b");
        let decoded = Message::decode(&bytes).unwrap();
        world
            .node(1)
            .handle_message(now, peer, Inbound { bytes, decoded });
        world.node(1).info().memory > before
    });
    assert_eq!(first_accounted, Some(32));
}

#[test]
fn a_large_send_is_accounted_for_at_once() {
    let (mut world, _) = pair(quiet("b"), Serve::Keep);
    world.request(0, "b", &"x".repeat(100_000));
    assert!(world.node(0).info().memory > 100_000);
}

#[test]
fn each_slow_request_is_acknowledged_after_a_millisecond() {
    let (mut world, _) = pair(quiet("b"), Serve::Keep);
    for (label, ack) in [("r1", (1, "ack r1")), ("r2", (11, "ack r2"))] {
        world.request(0, "b", label);
        world.advance(ms(10));
        assert_eq!(world.timed(0, ACCEPTOR).last(), Some(&ack));
    }
}
