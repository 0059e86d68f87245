//! The lifecycle of a message: which ones need an ACK, and how long a response is awaited.

use nacp_link::{LinkState, MessageReport};
use nacp_test_support::link::{DIALLER, Intake, Serve, World, ms, secs};

use super::{POLICIES, accepting};

// ---- messages that need an ACK

#[test]
fn every_replayable_kind_has_an_ack_limit_and_a_notify_has_none() {
    for policy in POLICIES {
        for kind in ["signal", "request", "subscribe", "response", "notify"] {
            let mut world = World::with([policy.quiet("b")]);
            let hand = world.native(0, "a");
            if kind == "notify" {
                hand.ack_all(&mut world, true);
                hand.subscribe(&mut world, "x");
                world.run();
                hand.ack_all(&mut world, false);
            }
            match kind {
                "signal" => drop(world.signal(0, "a", "m")),
                "request" => drop(world.request(0, "a", "m")),
                "subscribe" => drop(world.subscribe(0, "a", "m")),
                "notify" => drop(world.emit(0, "x", "m")),
                _ => {
                    hand.subscribe(&mut world, "y");
                }
            }
            world.advance_to(secs(60));
            let expected = if kind == "notify" {
                LinkState::Online
            } else {
                LinkState::Offline
            };
            assert_eq!(world.state(0, "a"), Some(expected), "{kind}");
            if expected == LinkState::Offline {
                assert_eq!(world.changes(0, "a")[1], (10_000, "offline"), "{kind}");
            }
        }
    }
}

#[test]
fn submitted_calls_leave_the_backlog_and_all_are_answered() {
    for policy in POLICIES {
        let (mut world, _) = policy.pair(1024);
        world.sites[1].serve = Serve::Echo;
        let text = "x".repeat(2000);
        let calls: Vec<_> = (0..5000).map(|_| world.request(0, "b", &text)).collect();
        let info = world.node(0).info();
        assert_eq!(
            (info.backlog.count, info.in_flight.count),
            policy.expect((0, 5000), (1024, 1024))
        );
        assert_eq!(world.callers(0), policy.expect(0, 5000 - 2 * 1024));
        world.run();
        assert!(
            world
                .outcomes(0, &calls)
                .iter()
                .all(|outcome| *outcome == format!("ok {text}"))
        );
        assert_eq!(world.reported(0, MessageReport::BacklogWarning), []);
        assert_eq!(
            world.reported(0, MessageReport::AckWarning),
            vec![(0, "pending-overflow"); policy.expect(5000 - 1024, 0)]
        );
    }
}

// ---- notifies

#[test]
fn a_notify_is_never_ack_pending() {
    for policy in POLICIES {
        let (mut world, hand) = accepting(policy.quiet("b"));
        hand.ack_all(&mut world, true);
        hand.subscribe(&mut world, "x");
        world.run();
        world.emit(0, "x", "n1");
        world.run();
        assert_eq!(world.node(0).info().ack_pending.count, 0);
        assert_eq!(world.node(0).info().in_flight.count, 0);
    }
}

#[test]
fn a_notify_settles_at_its_acceptance_and_by_default_earlier_while_online() {
    for policy in POLICIES {
        let (mut world, wire) = policy.pair(1024);
        world.subscribe(1, "a", "x");
        world.advance(ms(1));
        world.set_intake(wire, DIALLER, Intake::Stalled);
        let online = world.emit(0, "x", "n1");
        world.run();
        assert_eq!(
            world.outcomes(0, &online),
            [policy.expect("pending", "delivered")]
        );
        world.cut(wire);
        world.run();
        let offline = world.emit(0, "x", "n2");
        world.advance_to(secs(100));
        assert_eq!(world.outcomes(0, &offline), ["pending"]);
        world.link(0, 1);
        assert_eq!(world.outcomes(0, &offline), ["delivered"]);
    }
}

// ---- waiting for a response

#[test]
fn an_ack_limit_is_not_the_limit_of_a_request() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        let token = world.request(0, "a", "r1");
        world.run();
        hand.ack_line(&mut world, "request r1");
        world.advance_to(secs(100_000));
        assert_eq!(world.outcome(0, token), "pending");
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        hand.respond(&mut world, "request r1", "late");
        world.run();
        assert_eq!(world.outcome(0, token), "ok late");
    }
}

#[test]
fn an_unanswered_register_fails_response_timeout_after_ten_seconds_and_closes_the_peer() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a")]);
        let (hand, token) = world.dialled_by(0, "b");
        world.advance_to(secs(9));
        // An ACK alone puts nothing off.
        hand.ack_line(&mut world, "register");
        world.advance_to(ms(9_999));
        assert_eq!(world.outcome(0, token), "pending");
        world.advance_to(secs(10));
        assert_eq!(world.outcome(0, token), "response-timeout");
        assert!(!hand.is_open(&world));
        assert_eq!(
            world.register_errors(0),
            [(10_000, "response-timeout".to_owned())]
        );
        assert_eq!(world.state(0, "b"), None);
        assert_eq!(world.node(0).info().peers, 0);
        assert_eq!(world.node(0).poll_timeout(), None);
    }
}

#[test]
fn without_an_answer_the_link_is_dropped_after_ten_seconds() {
    for policy in POLICIES {
        let (mut world, hand) = accepting(policy.quiet("b"));
        hand.ack_all(&mut world, true);
        world.advance_to(secs(1));
        let token = world.disconnect(0, "a");
        world.advance_to(ms(10_999));
        assert_eq!(world.outcome(0, token), "pending");
        world.advance_to(secs(11));
        assert_eq!(world.outcome(0, token), "delivered");
        assert_eq!(world.changes(0, "a")[1], (11_000, "dropped"));
        assert!(!hand.is_open(&world));
    }
}

#[test]
fn subscribe_and_unsubscribe_time_out_after_ten_seconds() {
    for policy in POLICIES {
        let (mut world, hand) = accepting(policy.quiet("b"));
        hand.ack_all(&mut world, true);
        let (subscribe, stream) = world.subscribe(0, "a", "x");
        world.run();
        world.advance_to(secs(1));
        hand.respond(&mut world, "subscribe x", "fine");
        world.run();
        let unsubscribe = world.unsubscribe(0, stream.unwrap());
        let (late, _) = world.subscribe(0, "a", "y");
        world.advance_to(ms(10_999));
        assert_eq!(world.outcomes(0, &[unsubscribe, late]), ["pending"; 2]);
        world.advance_to(secs(11));
        assert_eq!(world.outcomes(0, &[unsubscribe, late]), ["timeout"; 2]);
        assert_eq!(world.outcome(0, subscribe), "ok fine");
    }
}
