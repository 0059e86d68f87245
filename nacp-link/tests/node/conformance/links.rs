//! The lifecycle of a link: online, offline, online again, dropped, and termination.

use nacp_link::{Cause, Event, LinkState, MessageReport};
use nacp_proto::{Body, Close};
use nacp_test_support::link::{ACCEPTOR, DIALLER, Intake, World, ms, secs};

use super::{POLICIES, accepting};

fn causes(world: &World, site: usize) -> Vec<(LinkState, Cause)> {
    world.sites[site]
        .links
        .iter()
        .map(|(_, change)| (change.state, change.cause))
        .collect()
}

// ---- online

#[test]
fn a_link_is_bound_by_the_good_response_and_not_before() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a")]);
        let (hand, token) = world.dialled_by(0, "b");
        world.run();
        assert_eq!(hand.heard(&world), ["register"]);
        assert_eq!(world.state(0, "b"), None);
        world.advance_to(secs(9));
        hand.admit(&mut world);
        world.run();
        assert_eq!(world.state(0, "b"), Some(LinkState::Online));
        assert_eq!(world.outcome(0, token), "connected b");
        assert_eq!(hand.heard(&world), ["register", "ack answer register"]);
        assert_eq!(world.app_reports(0, "b"), [(9_000, "bound", Some(false))]);
    }
}

#[test]
fn the_ack_limit_of_a_message_runs_from_its_own_acceptance() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        world.set_intake(hand.wire, ACCEPTOR, Intake::Unreported);
        world.signal(0, "a", "m1");
        world.advance_to(secs(30));
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        world.report_accepted(hand.wire, ACCEPTOR);
        world.advance_to(ms(39_999));
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        world.advance_to(secs(40));
        assert_eq!(world.changes(0, "a"), [(0, "online"), (40_000, "offline")]);
        assert_eq!(world.sites[0].links[1].1.cause, Cause::AckTimeout);
    }
}

// ---- offline

#[test]
fn the_end_of_the_peer_puts_the_link_offline_at_both_sides() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a"), policy.quiet("b")]);
        let wire = world.link(0, 1);
        world.advance_to(secs(5));
        world.cut(wire);
        world.run();
        assert_eq!(world.changes(0, "b"), [(0, "online"), (5_000, "offline")]);
        assert_eq!(world.changes(1, "a"), [(0, "online"), (5_000, "offline")]);
        assert_eq!(
            causes(&world, 0),
            [
                (LinkState::Online, Cause::Registered),
                (LinkState::Offline, Cause::Disconnected)
            ]
        );
    }
}

#[test]
fn a_heartbeat_without_a_response_when_the_next_is_due_puts_the_link_offline() {
    for policy in POLICIES {
        let (mut world, hand) = accepting(policy.beating("b"));
        hand.ack_all(&mut world, true);
        world.advance_to(ms(89_999));
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        world.advance_to(secs(90));
        assert_eq!(world.changes(0, "a"), [(0, "online"), (90_000, "offline")]);
        assert_eq!(world.sites[0].links[1].1.cause, Cause::HeartbeatTimeout);
        assert!(!hand.is_open(&world));
    }
}

#[test]
fn a_heartbeat_that_is_not_acked_puts_the_link_offline_at_its_ack_limit() {
    for policy in POLICIES {
        let (mut world, _hand) = accepting(policy.beating("b"));
        world.advance_to(ms(39_999));
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        world.advance_to(secs(40));
        assert_eq!(world.changes(0, "a"), [(0, "online"), (40_000, "offline")]);
        assert_eq!(world.sites[0].links[1].1.cause, Cause::HeartbeatTimeout);
    }
}

#[test]
fn requests_that_wait_outlive_a_heartbeat_that_was_not_answered() {
    for policy in POLICIES {
        let (mut world, hand) = accepting(policy.beating("b"));
        hand.ack_all(&mut world, true);
        let token = world.request(0, "a", "r1");
        world.advance_to(secs(90));
        assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
        assert_eq!(world.outcome(0, token), "pending");
        assert_eq!(world.node(0).info().backlog.count, 0);
    }
}

#[test]
fn the_link_keeps_requests_and_subscriptions_of_both_sides_over_an_offline_time() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a"), policy.quiet("b")]);
        let wire = world.link(0, 1);
        let request = world.request(0, "b", "r1");
        let (_, stream) = world.subscribe(0, "b", "x");
        world.subscribe(1, "a", "y");
        world.run();
        world.cut(wire);
        world.advance_to(secs(119));
        world.emit(1, "x", "n1");
        world.emit(0, "y", "n2");
        world.answer(1, "r1");
        world.link(0, 1);
        assert_eq!(world.outcome(0, request), "ok r1");
        assert_eq!(world.sites[0].hits, [(stream.unwrap(), "n1".to_owned())]);
        assert_eq!(world.sites[1].hits.len(), 1);
        assert_eq!(world.handled(1), ["r1"]);
    }
}

#[test]
fn what_was_submitted_and_what_awaits_an_ack_goes_to_the_head_in_order() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        world.signals(0, "a", 1..=2);
        world.run();
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        world.signals(0, "a", 3..=4);
        world.run();
        hand.hang_up(&mut world);
        world.run();
        world.signals(0, "a", 5..=6);
        let snapshot = world.node(0).info();
        assert_eq!(snapshot.backlog.count, 6);
        assert_eq!(snapshot.in_flight.count, 0);
        assert_eq!(snapshot.ack_pending.count, 0);
        let back = world.hand(0, "a");
        back.ack_all(&mut world, true);
        back.register(&mut world);
        world.run();
        assert_eq!(
            back.heard(&world)[2..],
            (1..=6)
                .map(|number| format!("signal m{number}"))
                .collect::<Vec<_>>()
        );
    }
}

#[test]
fn while_offline_new_messages_queue_and_stay_pending() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        hand.ack_all(&mut world, true);
        hand.subscribe(&mut world, "x");
        world.run();
        hand.hang_up(&mut world);
        world.run();
        let mark = world.mark();
        let tokens = [
            world.signal(0, "a", "m1"),
            world.request(0, "a", "r1"),
            world.emit(0, "x", "n1")[0],
            world.subscribe(0, "a", "y").0,
        ];
        world.advance_to(secs(9));
        assert_eq!(world.outcomes(0, &tokens), ["pending"; 4]);
        assert_eq!(world.mark(), mark);
        assert_eq!(world.node(0).info().backlog.count, 4);
        let back = world.hand(0, "a");
        back.register(&mut world);
        world.run();
        assert_eq!(
            back.heard(&world)[2..],
            ["signal m1", "request r1", "notify n1", "subscribe y"]
        );
    }
}

// ---- online again

#[test]
fn a_register_within_the_grace_cancels_it() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        hand.hang_up(&mut world);
        world.advance_to(ms(119_999));
        let back = world.hand(0, "a");
        back.register(&mut world);
        world.advance_to(secs(600));
        assert_eq!(
            world.changes(0, "a"),
            [(0, "online"), (0, "offline"), (119_999, "online")]
        );
    }
}

#[test]
fn heartbeats_are_never_replayed_and_start_afresh() {
    for policy in POLICIES {
        let mut world = World::with([policy.beating("a")]);
        let (hand, _) = world.dialled_by(0, "b");
        world.run();
        hand.admit(&mut world);
        world.run();
        assert_eq!(
            hand.heard(&world),
            ["register", "ack answer register", "heartbeat"]
        );
        let old = hand.last_id(&world, "heartbeat");
        world.advance_to(secs(5));
        hand.hang_up(&mut world);
        world.run();
        assert_eq!(world.node(0).info().backlog.count, 0);
        let (again, _) = world.dialled_by(0, "b");
        world.run();
        again.admit(&mut world);
        world.run();
        assert_eq!(
            again.heard(&world),
            ["register", "ack answer register", "heartbeat"]
        );
        assert_ne!(again.last_id(&world, "heartbeat"), old);
    }
}

#[test]
fn a_replay_is_acked_again_and_not_handled_again() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a"), policy.quiet("b")]);
        let first = world.link(0, 1);
        world.hold(first, ACCEPTOR);
        let token = world.request(0, "b", "r1");
        world.run();
        assert_eq!(world.handled(1), ["r1"]);
        world.cut(first);
        let second = world.link(0, 1);
        assert_eq!(world.said(second, DIALLER)[2..], ["request r1"]);
        assert_eq!(world.said(second, ACCEPTOR)[2..], ["ack r1"]);
        assert_eq!(world.handled(1), ["r1"]);
        world.answer(1, "r1");
        world.run();
        assert_eq!(world.outcome(0, token), "ok r1");
    }
}

// ---- dropped

#[test]
fn the_grace_ends_120_seconds_after_going_offline() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        world.advance_to(secs(7));
        hand.hang_up(&mut world);
        world.advance_to(ms(126_999));
        assert_eq!(world.state(0, "a"), Some(LinkState::Offline));
        world.advance_to(secs(127));
        assert_eq!(world.state(0, "a"), None);
        assert_eq!(
            causes(&world, 0)[2],
            (LinkState::Dropped, Cause::GraceEnded)
        );
        assert_eq!(world.node(0).poll_timeout(), None);
    }
}

#[test]
fn dropping_settles_every_record_and_waiter_of_the_app_and_nothing_of_others() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        let other = world.native(0, "c");
        hand.subscribe(&mut world, "x");
        let waiting = [world.request(0, "a", "r1"), world.request(0, "c", "r1")];
        world.run();
        hand.ack_line(&mut world, "request r1");
        other.ack_line(&mut world, "request r1");
        world.run();
        hand.hang_up(&mut world);
        world.run();
        let queued = [
            world.signal(0, "a", "m1"),
            world.request(0, "a", "r2"),
            world.emit(0, "x", "n1")[0],
        ];
        world.advance_to(secs(120));
        assert_eq!(world.outcomes(0, &queued), ["peer-gone"; 3]);
        assert_eq!(world.outcomes(0, &waiting), ["peer-gone", "pending"]);
        assert_eq!(world.state(0, "c"), Some(LinkState::Online));
        let snapshot = world.node(0).info();
        assert_eq!(snapshot.backlog.count, 0);
        assert_eq!(snapshot.subscriptions, 0);
        assert_eq!(snapshot.calls, 1);
    }
}

#[test]
fn dropping_ends_subscriptions_in_both_directions_and_cancels_handlers() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a"), policy.quiet("b")]);
        let wire = world.link(0, 1);
        world.subscribe(0, "b", "x");
        world.subscribe(1, "a", "y");
        world.request(0, "b", "r1");
        world.run();
        world.cut(wire);
        world.advance_to(secs(120));
        let told: Vec<_> = world.sites[1]
            .events
            .iter()
            .filter(|(at, _)| *at == secs(120))
            .map(|(_, event)| match event {
                Event::Cancelled { reason, .. } => format!("cancelled {reason}"),
                Event::StreamEnded { .. } => "stream ended".to_owned(),
                Event::Unsubscribed { .. } => "unsubscribed".to_owned(),
                Event::Link(change) => format!("{:?}", change.state),
                other => format!("{other:?}"),
            })
            .collect();
        let mut sorted = told.clone();
        sorted.sort();
        assert_eq!(
            sorted,
            [
                "Dropped",
                "cancelled peer-gone",
                "stream ended",
                "unsubscribed"
            ]
        );
        // What the handler answers later settles, and goes nowhere.
        let token = world.answer(1, "r1");
        world.run();
        assert_eq!(world.outcome(1, token), "discarded");
        world.assert_at_rest(0);
        world.assert_at_rest(1);
    }
}

#[test]
fn the_dedup_window_goes_with_the_link() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        for _ in 0..2 {
            let hand = world.native(0, "a");
            let signal = nacp_proto::Signal::Pause;
            let parent_id = nacp_test_support::link::id("run");
            hand.say_with(
                &mut world,
                nacp_test_support::link::id("one"),
                Body::Signal { parent_id, signal },
            );
            world.run();
            hand.hang_up(&mut world);
            world.advance(secs(120));
        }
        assert_eq!(world.handled(0), ["pause", "pause"]);
    }
}

#[test]
fn an_unregister_is_acked_and_answered_first_and_drops_when_that_is_accepted() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        world.set_intake(hand.wire, ACCEPTOR, Intake::Stalled);
        hand.say(&mut world, Body::Unregister);
        world.run();
        assert_eq!(world.state(0, "a"), Some(LinkState::Online));
        let mark = world.mark();
        world.advance_to(ms(400));
        world.accept(hand.wire, ACCEPTOR, 2);
        world.run();
        assert_eq!(
            hand.heard_since(&world, mark),
            ["ack unregister", "answer unregister"]
        );
        assert_eq!(world.changes(0, "a"), [(0, "online"), (400, "dropped")]);
        assert_eq!(world.closed(0, hand.wire), [(400, Close::Flush)]);
    }
}

#[test]
fn an_unregister_needs_neither_ack_nor_grace_and_settles_what_waits() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("b")]);
        let hand = world.native(0, "a");
        let tokens = [world.signal(0, "a", "m1"), world.request(0, "a", "r1")];
        world.run();
        hand.say(&mut world, Body::Unregister);
        world.run();
        assert_eq!(world.outcomes(0, &tokens), ["peer-gone"; 2]);
        assert_eq!(
            causes(&world, 0)[1],
            (LinkState::Dropped, Cause::Unregistered)
        );
        assert_eq!(world.reported(0, MessageReport::AckWarning), []);
        assert_eq!(world.node(0).info().links, 0);
    }
}

// ---- termination

#[test]
fn termination_settles_every_waiter_and_leaves_no_state() {
    for policy in POLICIES {
        let mut world = World::with([policy.quiet("a"), policy.quiet("b")]);
        world.link(0, 1);
        world.subscribe(1, "a", "x");
        world.request(1, "a", "r1");
        world.subscribe(0, "b", "y");
        let call = world.request(0, "b", "r2");
        world.run();
        let (signal, now) = (world.signal(0, "b", "m1"), world.now());
        world.node(0).terminate_now(now);
        world.run();
        assert_eq!(world.outcomes(0, &[call, signal]), ["terminated"; 2]);
        assert_eq!(world.node(0).info().links, 0);
        assert_eq!(world.node(0).poll_timeout(), None);
        assert_eq!(world.sites[0].listeners, []);
        let mut told: Vec<_> = world.sites[0]
            .events
            .iter()
            .filter_map(|(_, event)| match event {
                Event::Cancelled { reason, .. } => Some(format!("cancelled {reason}")),
                Event::StreamEnded { reason, .. } => Some(format!("ended {reason:?}")),
                _ => None,
            })
            .collect();
        told.sort();
        assert_eq!(
            told,
            ["cancelled terminated", "ended Undelivered(Terminated)"]
        );
        let answer = world.answer(0, "r1");
        world.run();
        assert_eq!(world.outcome(0, answer), "terminated");
    }
}
