//! What refers to a request does not reach the app before it, whatever the gateway loses (specification, 9.6).

use nacp_link::{OverflowPolicy, Token};
use nacp_proto::Decl;

use super::*;

/// How the log shows a request whose payload is not a label.
const NOTICE: &str = "request request";

/// `z` is online behind the gateway, and has not acknowledged the job `e1`. Returns the job's request.
fn with_job() -> (World, Hand, MessageId) {
    let (mut world, gateway) = with_hand();
    let (_, job) = world.start(0, "z", "e1");
    world.run();
    answer_introduction(&mut world, &gateway, 1);
    (world, gateway, job)
}

fn send(world: &mut World, job: &MessageId, signal: Signal) -> (Token, MessageId) {
    let (now, token) = (world.now(), world.token());
    let sent = world
        .node(0)
        .signal(now, &app("z"), job, &signal, Some(token));
    world.run();
    (token, sent.unwrap())
}

fn input(label: &str) -> Signal {
    Signal::Normal(payload(label))
}

#[test]
fn signals_wait_in_order_for_the_ack_of_their_request_and_delay_no_call() {
    let (mut world, gateway, job) = with_job();
    let mark = world.mark();
    let (token, first) = send(&mut world, &job, input("m1"));
    world.request(0, "z", "r1");
    send(&mut world, &job, input("m2"));
    assert_eq!(gateway.heard_since(&world, mark), ["request r1"]);

    say(&mut world, &gateway, "z", ack(job.clone()));
    send(&mut world, &job, input("m3"));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["request r1", "signal m1", "signal m2", "signal m3"]
    );
    say(&mut world, &gateway, "z", ack(first));
    assert_eq!(world.outcome(0, token), "delivered");
}

#[test]
fn a_signal_follows_the_replay_of_a_lost_request() {
    let (mut world, gateway, job) = with_job();
    send(&mut world, &job, input("m1"));
    world.advance(secs(10));
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
    answer_introduction(&mut world, &gateway, 1);
    assert_eq!(times(&world, &gateway, "request e1"), [0, 10]);
    assert_eq!(times(&world, &gateway, "signal m1"), []);

    say(&mut world, &gateway, "z", ack(job));
    assert_eq!(times(&world, &gateway, "signal m1"), [10]);
}

#[test]
fn the_ack_timeout_of_a_signal_starts_when_it_leaves() {
    let (mut world, gateway, job) = with_job();
    send(&mut world, &job, input("m1"));
    let (_, later) = world.start(0, "z", "e2");
    world.advance(secs(9));
    say(&mut world, &gateway, "z", ack(job));
    say(&mut world, &gateway, "z", ack(later));
    world.advance(ms(9_999));
    assert_eq!(world.state(0, "z"), Some(LinkState::Online));
    world.advance(ms(1));
    assert_eq!(world.state(0, "z"), Some(LinkState::Offline));
}

#[test]
fn a_waiting_signal_can_be_abandoned_but_not_withdrawn() {
    let (mut world, gateway, job) = with_job();
    let mark = world.mark();
    let (_, first) = send(&mut world, &job, input("m1"));
    let (_, second) = send(&mut world, &job, input("m2"));
    let now = world.now();
    world.node(0).abandon(now, &app("z"), &first);
    assert!(!world.node(0).calling().withdraw(now, &app("z"), &second));
    say(&mut world, &gateway, "z", ack(job));
    assert_eq!(gateway.heard_since(&world, mark), ["signal m2"]);
}

#[test]
fn a_resume_waits_for_the_ack_of_every_earlier_pause_and_a_pause_for_that_of_the_resume() {
    let (mut world, gateway, job) = with_job();
    let (_, other) = world.start(0, "z", "e2");
    world.run();
    say(&mut world, &gateway, "z", ack(job.clone()));
    say(&mut world, &gateway, "z", ack(other.clone()));
    let mark = world.mark();
    let pauses = [&job, &other].map(|job| send(&mut world, job, Signal::Pause).1);
    let (_, resume) = send(&mut world, &job, Signal::Resume);
    send(&mut world, &job, input("m1"));
    send(&mut world, &job, Signal::Pause);
    send(&mut world, &other, Signal::Abort);
    let [first, second] = pauses;
    say(&mut world, &gateway, "z", ack(second));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["signal pause", "signal pause", "signal abort"]
    );
    let mark = world.mark();
    say(&mut world, &gateway, "z", ack(first));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["signal resume", "signal m1"]
    );
    let mark = world.mark();
    say(&mut world, &gateway, "z", ack(resume));
    assert_eq!(gateway.heard_since(&world, mark), ["signal pause"]);
}

#[test]
fn a_resume_follows_the_replay_of_a_lost_pause() {
    let (mut world, gateway, job) = with_job();
    say(&mut world, &gateway, "z", ack(job.clone()));
    let (_, pause) = send(&mut world, &job, Signal::Pause);
    send(&mut world, &job, Signal::Resume);
    world.advance(secs(10));
    answer_introduction(&mut world, &gateway, 1);
    assert_eq!(times(&world, &gateway, "signal pause"), [0, 10]);
    assert_eq!(times(&world, &gateway, "signal resume"), []);

    say(&mut world, &gateway, "z", ack(pause));
    assert_eq!(times(&world, &gateway, "signal resume"), [10]);
}

#[test]
fn waiting_signals_precede_an_unregister() {
    let (mut world, gateway, job) = with_job();
    let mark = world.mark();
    send(&mut world, &job, input("m1"));
    world.disconnect(0, "z");
    world.run();
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["signal m1", "unregister"]
    );
}

#[test]
fn an_abort_leaves_at_once_and_is_delivered_by_its_repeat() {
    let (mut world, gateway, job) = with_job();
    let mark = world.mark();
    send(&mut world, &job, input("m1"));
    let (token, abort) = send(&mut world, &job, Signal::Abort);
    assert_eq!(gateway.heard_since(&world, mark), ["signal abort"]);
    let early = gateway.last_id(&world, "signal abort");
    say(&mut world, &gateway, "z", ack(early));
    assert_eq!(world.outcome(0, token), "pending");

    say(&mut world, &gateway, "z", ack(job));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["signal abort", "signal m1", "signal abort"]
    );
    say(&mut world, &gateway, "z", ack(abort));
    assert_eq!(world.outcome(0, token), "delivered");
}

#[test]
fn an_abort_of_an_acknowledged_request_is_sent_once_and_waits_for_no_other_job() {
    let (mut world, gateway, job) = with_job();
    say(&mut world, &gateway, "z", ack(job.clone()));
    let (_, other) = world.start(0, "z", "e2");
    send(&mut world, &other, input("m1"));
    let mark = world.mark();
    send(&mut world, &job, Signal::Abort);
    say(&mut world, &gateway, "z", ack(other));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["signal abort", "signal m1"]
    );
}

#[test]
fn the_repeat_of_an_abort_waits_for_no_other_job() {
    let (mut world, gateway, lost) = with_job();
    send(&mut world, &lost, input("m1"));
    let (_, job) = world.start(0, "z", "e2");
    send(&mut world, &job, Signal::Abort);
    let mark = world.mark();
    say(&mut world, &gateway, "z", ack(job));
    assert_eq!(gateway.heard_since(&world, mark), ["signal abort"]);
}

#[test]
fn an_abort_follows_its_request_to_a_new_instance() {
    let (mut world, gateway, job) = with_job();
    world.node(0).set_idempotent(&app("z"), &job);
    send(&mut world, &job, Signal::Abort);
    let early = gateway.last_id(&world, "signal abort");
    say(&mut world, &gateway, "z", ack(early));
    world.advance(secs(10));

    let mut successor = native(&gateway, 2);
    successor.instance.0 = [b'y'; 16];
    let info = PeerInfo::new(false, Decl::default(), Some(successor));
    let response = Response::ok(gateway.last_id(&world, "introduce"), info.to_introduction());
    let mark = world.mark();
    say(&mut world, &gateway, "z", Body::Response(response));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["ack answer introduce", "request e1"]
    );

    let mark = world.mark();
    say(&mut world, &gateway, "z", ack(job));
    assert_eq!(gateway.heard_since(&world, mark), ["signal abort"]);
}

#[test]
fn a_signal_is_sent_before_it_is_evicted_from_ack_pending() {
    for policy in [OverflowPolicy::Evict, OverflowPolicy::Strict] {
        let mut world = World::with([quiet("a").overflow(policy).queue_max_count(2)]);
        let gateway = world.chosen(0, "g", true);
        gateway.ack_all(&mut world, false);
        world.signal(0, "z", "m0");
        world.run();
        answer_introduction(&mut world, &gateway, 1);
        let first = gateway.last_id(&world, "signal m0");
        say(&mut world, &gateway, "z", ack(first));

        // The transport then accepts the whole burst at once.
        world.set_intake(gateway.wire, 1 - gateway.end, Intake::Stalled);
        let (mark, (_, job)) = (world.mark(), world.start(0, "z", "e1"));
        send(&mut world, &job, input("m1"));
        for label in ["r1", "r2", "r3"] {
            world.request(0, "z", label);
        }
        world.set_intake(gateway.wire, 1 - gateway.end, Intake::Open);
        world.run();
        assert_eq!(
            gateway.heard_since(&world, mark),
            [
                "request e1",
                "request r1",
                "request r2",
                "request r3",
                "signal m1"
            ],
            "{policy:?}"
        );
    }
}

#[test]
fn a_notice_leaves_at_once_and_is_repeated_at_the_ack_of_its_request() {
    let (mut world, gateway, job) = with_job();
    let (mark, now) = (world.mark(), world.now());
    world.node(0).jobs().abandon_job(now, &app("z"), &job);
    world.run();
    assert_eq!(gateway.heard_since(&world, mark), [NOTICE]);
    let first = gateway.last(&world, NOTICE).clone();
    let named: Vec<MessageId> = first.body.payload().unwrap().decode().unwrap();
    assert_eq!(named, std::slice::from_ref(&job));
    let response = Response::ok(first.id, payload(""));
    say(&mut world, &gateway, "z", Body::Response(response));

    let mark = world.mark();
    say(&mut world, &gateway, "z", ack(job));
    assert_eq!(
        gateway.heard_since(&world, mark),
        ["ack answer request", NOTICE]
    );
    assert_eq!(gateway.last(&world, NOTICE).body, first.body);
}
