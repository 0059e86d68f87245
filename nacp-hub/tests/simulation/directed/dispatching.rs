//! Placement and failover (specification, 15.5).

use std::time::Duration;

use super::{CALLER, WORKER, cluster, direct, dispatched, isolate, work};
use crate::history::{Fact, Reply};
use crate::scenario::{Action, CALLERS, Call, Command, GATEWAYS, JOBS, Quirk, WORKERS, Work};

#[test]
fn calls_with_one_expired_key_all_fail_instead_of_following_each_other() {
    for seed in 0..20 {
        let mut scenario = cluster(1);
        (scenario.seed, scenario.cluster.max_latency) = (seed, 20);
        scenario.cluster.backlog = 2;
        for _ in 0..6 {
            scenario.submit(4000, dispatched());
        }
        scenario.at(4350, CALLER, isolate(30_000));
        let world = scenario.run();
        assert!((0..6).all(|call| world.reply(call) == Reply::error("expired")));
        assert_eq!(world.starts(), [(WORKER, 0)]);
    }
}

#[test]
fn a_retry_without_a_key_moves_at_once_if_its_worker_has_gone() {
    for fault in [
        Action::Drain { time: 60_000 },
        Action::Crash { time: 60_000 },
    ] {
        let mut scenario = cluster(2);
        scenario.works[0] = Work {
            key: None,
            failures: 1,
            ..work(0)
        };
        scenario.submit(
            100,
            Call {
                retries: 1,
                retry_delay: 1000,
                ..dispatched()
            },
        );
        // The first attempt must go to the first worker.
        scenario.at(0, WORKERS[1], isolate(200));
        scenario.at(1000, WORKER, fault);
        let world = scenario.run();
        assert_eq!(world.starts(), [(WORKER, 0), (WORKERS[1], 0)]);
        assert_eq!(world.finished(0), (1904, world.result(1)));
    }
}

#[test]
fn a_key_joins_its_job_at_a_worker_that_has_removed_the_handler() {
    let mut scenario = cluster(2);
    scenario.works.push(Work {
        key: None,
        ..work(0)
    });
    scenario.submit(
        100,
        Call {
            work: 1,
            ..dispatched()
        },
    );
    scenario.submit(
        4000,
        Call {
            caller: CALLERS[1],
            ..direct()
        },
    );
    scenario.at(
        4100,
        WORKER,
        Action::RemoveHandler {
            name: JOBS[0],
            time: 60_000,
        },
    );
    scenario.submit(4200, dispatched());
    scenario.submit(5000, dispatched());
    let world = scenario.run();
    assert_eq!(
        [world.reply(2), world.reply(3)],
        [world.result(1), world.result(1)]
    );
}

#[test]
fn a_dispatcher_that_was_suspended_does_not_fail_over() {
    let mut scenario = cluster(2);
    scenario.works[0].step_time = 5000;
    scenario.submit(
        100,
        Call {
            caller: CALLERS[1],
            ..direct()
        },
    );
    scenario.submit(4000, dispatched());
    scenario.at(
        5000,
        CALLER,
        Action::Partition {
            from: Some(WORKER),
            is_silent: false,
            time: 8500,
        },
    );
    scenario.at(5100, CALLER, Action::Suspend { time: 8000 });
    assert_eq!(scenario.run().starts(), [(WORKER, 0)]);
}

#[test]
fn a_job_that_is_declined_after_an_abort_does_not_move() {
    let mut scenario = cluster(2);
    scenario.works[0].quirk = Some(Quirk::DeclinesOnce);
    scenario.submit(
        4000,
        Call {
            caller: CALLERS[1],
            ..direct()
        },
    );
    scenario.submit(4010, dispatched());
    scenario.at(4050, CALLERS[1], Action::Call(0, Command::Abort));
    let world = scenario.run();
    assert_eq!(
        (world.starts(), world.reply(1)),
        (vec![(WORKER, 0)], Reply::error("aborted"))
    );
}

#[test]
fn an_abort_goes_to_the_running_job_although_an_old_failure_is_located_first() {
    let mut scenario = cluster(2);
    scenario.works[0].failures = 1;
    for (at, worker) in [(100, WORKER), (4000, WORKERS[1])] {
        scenario.submit(
            at,
            Call {
                caller: CALLERS[1],
                worker: Some(worker),
                ..direct()
            },
        );
    }
    scenario.at(4010, WORKERS[1], Action::Suspend { time: 100 });
    scenario.submit(4020, dispatched());
    scenario.at(4020, CALLER, Action::Call(2, Command::Abort));
    assert_eq!(scenario.run().reply(1), Reply::error("aborted"));
}

#[test]
fn an_abort_is_confirmed_only_once_the_absent_holder_has_stored_it() {
    let mut scenario = cluster(2);
    scenario.works[0].step_time = 5000;
    let mut call = dispatched();
    call.placement.any_slot = true;
    scenario.submit(4000, call);
    scenario.at(5000, WORKER, Action::Crash { time: 5000 });
    for at in [5100, 9000] {
        scenario.at(at, CALLER, Action::Call(0, Command::Abort));
    }
    let world = scenario.run();
    assert_eq!(world.finished(0), (8003, Reply::error("aborted")));
    let confirmed = world.history().iter();
    let confirmed = confirmed.filter(|entry| entry.fact == Fact::AbortConfirmed { call: 0 });
    assert!(confirmed.map(|entry| entry.at > 10_000).eq([true]));
}

#[test]
fn an_abort_without_a_key_stays_pending_when_the_link_is_dropped_before_a_failover() {
    let mut scenario = cluster(1);
    scenario.cluster.grace = 1000;
    scenario.works[0] = Work {
        key: None,
        step_time: 5000,
        ..work(0)
    };
    let mut call = dispatched();
    call.is_idempotent = true;
    scenario.submit(4000, call);
    scenario.at(5000, CALLER, isolate(10_000));
    scenario.at(5100, CALLER, Action::Call(0, Command::Abort));
    let world = scenario.run();
    assert_eq!(world.finished(0), (6000, Reply::error("aborted")));
    let mut facts = world.history().iter().map(|entry| &entry.fact);
    assert!(!facts.any(|fact| *fact == Fact::AbortConfirmed { call: 0 }));
}

#[test]
fn a_started_key_leaves_a_worker_that_is_cut_off_only_if_it_is_idempotent_or_the_link_is_dropped() {
    for gateways in [&[][..], &GATEWAYS[..1]] {
        for (is_idempotent, outage, runs) in [(false, 6000, 1), (true, 6000, 2), (false, 30_000, 2)]
        {
            let mut scenario = cluster(2);
            (scenario.cluster.gateways, scenario.cluster.grace) = (gateways, 20_000);
            scenario.works[0].step_time = 1500;
            let mut call = Call {
                is_idempotent,
                ..dispatched()
            };
            call.placement.any_slot = true;
            scenario.submit(4000, call);
            // A second call with the key follows the first.
            scenario.submit(12_000, call);
            scenario.at(8000, WORKER, isolate(outage));
            let world = scenario.run();
            let expected = [(WORKERS[0], 0), (WORKERS[1], 0)];
            assert_eq!(world.starts(), expected[..runs], "{is_idempotent} {outage}");
            assert_eq!(
                [0, 1].map(|call| world.reply(call)),
                [runs - 1; 2].map(|run| world.result(run))
            );
        }
    }
}

#[test]
fn an_abort_does_not_wait_for_the_link_of_an_expired_worker_to_be_dropped() {
    let mut scenario = cluster(2);
    scenario.cluster.grace = 20_000;
    scenario.works[0].step_time = 5000;
    let mut call = dispatched();
    call.placement.any_slot = true;
    scenario.submit(4000, call);
    scenario.at(5000, WORKER, isolate(10_000));
    scenario.at(12_000, CALLER, Action::Call(0, Command::Abort));
    assert_eq!(
        scenario.run().finished(0),
        (12_002, Reply::error("aborted"))
    );
}

#[test]
fn an_aborted_call_that_meets_a_removed_handler_ends_as_aborted() {
    let mut scenario = cluster(1);
    scenario.works[0].key = None;
    scenario.at(
        100,
        WORKER,
        Action::RemoveHandler {
            name: JOBS[0],
            time: 1000,
        },
    );
    scenario.submit(100, dispatched());
    scenario.at(100, CALLER, Action::Call(0, Command::Abort));
    assert_eq!(scenario.run().reply(0), Reply::error("aborted"));
}

#[test]
fn a_key_starts_after_its_worker_expired_and_returned_while_a_gateway_was_slow() {
    let mut scenario = cluster(1);
    (scenario.cluster.gateways, scenario.cluster.heartbeat) = (&GATEWAYS, Some(5000));
    scenario.cluster.config.failover_delay = Duration::from_millis(100);
    scenario.works.push(work(1));
    scenario.at(50, GATEWAYS[1], Action::Suspend { time: 900 });
    scenario.submit(100, dispatched());
    scenario.submit(
        150,
        Call {
            work: 1,
            ..dispatched()
        },
    );
    scenario.at(200, WORKER, Action::Crash { time: 300 });
    assert_eq!(scenario.run().starts(), [(WORKER, 0); 2]);
}

#[test]
fn input_for_a_lost_worker_does_not_follow_later_input_to_the_next() {
    let mut scenario = cluster(2);
    scenario.works[0].step_time = 5000;
    let mut call = dispatched();
    (call.placement.any_slot, call.is_idempotent) = (true, true);
    scenario.submit(4000, call);
    scenario.at(5000, CALLER, Action::Call(0, Command::Input));
    scenario.at(5000, WORKER, Action::Crash { time: 5000 });
    scenario.at(9000, CALLER, Action::Call(0, Command::Input));
    let world = scenario.run();
    let inputs = world
        .history()
        .iter()
        .filter(|entry| matches!(entry.fact, Fact::Input { .. }));
    assert!(
        inputs
            .map(|entry| (entry.host, entry.at))
            .eq([(WORKERS[1], 9001)])
    );
}
