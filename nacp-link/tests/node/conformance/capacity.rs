//! The caps of the backlog and of ack-pending.

use nacp_link::MessageReport;
use nacp_test_support::link::{DIALLER, Intake, ms};

use super::{POLICIES, accepting};
use crate::overflow::{backlog, offline, return_of, send};

#[test]
fn the_backlog_holds_1024_messages() {
    for policy in POLICIES {
        let (mut world, _) = offline(policy.quiet("b"), &["a"]);
        world.signals(0, "a", 1..=1025);
        assert_eq!(backlog(&mut world).0, 1024);
    }
}

// ---- the backlog

#[test]
fn a_cap_of_three_records_warns_in_order() {
    for policy in POLICIES {
        let (mut world, _) = offline(policy.quiet("b").queue_max_count(3), &["a"]);
        for label in ["n1", "s1", "n2", "s2", "s3", "s4", "n3"] {
            send(&mut world, "a", label);
            world.run();
            assert!(backlog(&mut world).0 <= 3);
        }
        let warnings = world.reported(0, MessageReport::BacklogWarning);
        let warnings: Vec<_> = warnings.into_iter().map(|(_, reason)| reason).collect();
        assert_eq!(
            warnings,
            [
                "notify-evicted",
                "notify-evicted",
                "fifo-evicted",
                "notify-dropped"
            ]
        );
        assert_eq!(
            return_of(&mut world, "a"),
            ["signal s2", "signal s3", "signal s4"]
        );
    }
}

#[test]
fn responses_count_against_the_caps_and_evict_progress_first() {
    for policy in POLICIES {
        let (mut world, wire) = policy.pair(2);
        let jobs = ["e1", "e2", "e3"];
        let calls = jobs.map(|job| world.start(0, "b", job).0);
        world.run();
        world.cut(wire);
        for update in ["i1", "i2", "i3"] {
            world.progress(1, "e3", update);
        }
        let responses = jobs.map(|job| world.answer(1, job));
        world.link(0, 1);
        world.advance(ms(10));
        assert_eq!(
            world.reported_of(1, MessageReport::BacklogWarning),
            policy.expect(
                vec![
                    "notify-dropped notify",
                    "notify-evicted notify",
                    "notify-evicted notify",
                    "fifo-evicted response"
                ],
                vec![]
            )
        );
        assert_eq!(
            world.outcomes(1, &responses),
            [
                policy.expect("evicted", "delivered"),
                "delivered",
                "delivered"
            ]
        );
        assert_eq!(
            world.outcomes(0, &calls),
            [policy.expect("pending", "ok e1"), "ok e2", "ok e3"]
        );
        assert_eq!(
            world.handled(0),
            policy.expect(vec![], vec!["i1", "i2", "i3"])
        );
    }
}

#[test]
fn what_a_disconnect_returns_to_the_backlog_is_capped() {
    for policy in POLICIES {
        let (mut world, wire) = policy.pair(2);
        world.set_intake(wire, DIALLER, Intake::Stalled);
        let signals = world.signals(0, "b", 1..=3);
        world.run();
        world.cut(wire);
        world.link(0, 1);
        assert_eq!(
            world.outcomes(0, &signals),
            [
                policy.expect("evicted", "delivered"),
                "delivered",
                "delivered"
            ]
        );
    }
}

// ---- ack-pending

#[test]
fn a_full_ack_pending_evicts_its_oldest_and_by_default_pauses_sending() {
    for policy in POLICIES {
        let (mut world, _) = accepting(policy.quiet("b").queue_max_count(2));
        let signals = world.signals(0, "a", 1..=3);
        world.run();
        let first = policy.expect("evicted", "pending");
        assert_eq!(world.outcomes(0, &signals), [first, "pending", "pending"]);
        assert_eq!(backlog(&mut world).0, policy.expect(0, 1));
        assert_eq!(
            world.reported_of(0, MessageReport::AckWarning),
            policy.expect(vec!["pending-overflow m1"], vec![])
        );
    }
}
