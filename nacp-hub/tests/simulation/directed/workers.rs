//! Calls to a named worker (specification, 15.2 to 15.4).

use super::{CALLER, WORKER, cluster, direct, isolate, join, work};
use crate::history::{Fact, Reply};
use crate::scenario::{Action, Boundary, CALLERS, Call, Command, Faults, HUBS, JOBS, Quirk, Work};
use crate::world::World;

#[test]
fn parts_are_counted_when_the_response_arrives_with_the_unregister() {
    let mut scenario = cluster(1);
    scenario.submit(100, direct());
    scenario.at(450, CALLER, Action::Suspend { time: 200 });
    scenario.at(550, WORKER, Action::Drain { time: 100 });
    let world = scenario.run();
    let finished = Fact::Finished {
        call: 0,
        reply: world.result(0),
        missed_parts: Some(0),
    };
    assert!(world.history().iter().any(|entry| entry.fact == finished));
}

#[test]
fn an_acceptance_that_arrives_with_the_unregister_does_not_count_as_stored() {
    let mut scenario = cluster(1);
    (scenario.cluster.stored, scenario.works[0].step_time) = (&[], 1000);
    scenario.submit(100, direct());
    scenario.at(101, CALLER, Action::Suspend { time: 700 });
    scenario.at(110, WORKER, Action::Drain { time: 100 });
    let world = scenario.run();
    assert_eq!(world.reply(0), world.result(1));
}

#[test]
fn a_store_that_is_abandoned_at_shutdown_stays_unhealthy() {
    let mut scenario = cluster(1);
    scenario.submit(100, direct());
    scenario.at(
        250,
        WORKER,
        Action::FailWrites {
            is_ambiguous: false,
            time: 2000,
        },
    );
    scenario.at(260, WORKER, Action::Drain { time: 3000 });
    let world = scenario.run();
    assert!(world.history().iter().all(|entry| entry.fact
        != Fact::Written {
            is_ok: false,
            is_healthy: true
        }));
    assert_eq!(world.starts(), [(WORKER, 0), (WORKER, 1)]);
}

#[test]
fn an_offline_reader_does_not_delay_the_others() {
    let mut scenario = cluster(1);
    scenario.works[0].has_parts = true;
    scenario.submit(100, direct());
    scenario.submit(
        110,
        Call {
            caller: CALLERS[1],
            ..direct()
        },
    );
    scenario.at(150, CALLERS[1], isolate(5000));
    let world = scenario.run();
    // Four steps, and a round trip for the request, the first part number and each part.
    assert_eq!(world.finished(0), (512, world.result(0)));
    assert_eq!(
        world
            .history()
            .iter()
            .filter(|entry| matches!(entry.fact, Fact::Part { call: 1, .. }))
            .count(),
        4
    );
}

#[test]
fn a_retry_resumes_from_the_checkpoint_only_if_asked_to_even_after_a_restart() {
    for (resumes, step) in [(false, 0), (true, 4)] {
        let mut scenario = cluster(1);
        scenario.works[0].failures = 1;
        scenario.submit(
            100,
            Call {
                retries: 1,
                retry_delay: 1000,
                resumes,
                ..direct()
            },
        );
        scenario.at(700, WORKER, Action::Crash { time: 100 });
        assert_eq!(scenario.run().starts(), [(WORKER, 0), (WORKER, step)]);
    }
}

#[test]
fn the_caller_with_the_most_outcomes_loses_its_oldest() {
    let mut scenario = cluster(1);
    (scenario.cluster.config.max_results, scenario.works) = (3, (0..4).map(work).collect());
    for work in 0..4 {
        scenario.submit(
            100 + 10 * work as u64,
            Call {
                caller: CALLERS[work.min(1)],
                work,
                ..direct()
            },
        );
    }
    for work in 0..4 {
        let caller = CALLERS[work.min(1)];
        scenario.submit(
            1000,
            Call {
                caller,
                work,
                ..join()
            },
        );
    }
    // The oracle allows no eviction.
    let mut world = World::new(scenario);
    world.finish();
    assert_eq!(
        [4, 5, 6, 7].map(|call| world.reply(call)),
        [
            world.result(0),
            Reply::error("expired"),
            world.result(2),
            world.result(3)
        ]
    );
}

#[test]
fn a_suspect_that_pauses_is_not_blamed_for_the_next_crash() {
    let mut scenario = cluster(1);
    scenario.faults = Faults::Poison;
    scenario.works = vec![
        Work {
            step_time: 2000,
            ..work(0)
        },
        Work {
            quirk: Some(Quirk::Poison),
            ..work(1)
        },
    ];
    scenario.submit(100, direct());
    scenario.submit(
        110,
        Call {
            work: 1,
            ..direct()
        },
    );
    // The fifth start, in which the first job runs alone, is at 911.
    scenario.at(1500, CALLER, Action::Call(0, Command::Pause));
    scenario.at(5000, CALLER, Action::Call(0, Command::Resume));
    let world = scenario.run();
    assert_eq!(
        [world.reply(0), world.reply(1)],
        [world.result(10), Reply::error("quarantined")]
    );
}

#[test]
fn an_abort_reaches_a_stored_job_that_waits_for_its_handler() {
    // In some seeds the ACK is lost with the crash, so that the unmarked request is replayed.
    for seed in 0..8 {
        let mut scenario = cluster(1);
        scenario.seed = seed;
        scenario.at(
            50,
            WORKER,
            Action::CrashAtWrite {
                skip: 0,
                boundary: Boundary::AfterCommit,
                time: 500,
            },
        );
        scenario.submit(100, direct());
        scenario.at(
            200,
            WORKER,
            Action::RemoveHandler {
                name: JOBS[0],
                time: 2000,
            },
        );
        scenario.at(300, CALLER, Action::Call(0, Command::Abort));
        let world = scenario.run();
        assert_eq!(
            (world.starts(), world.reply(0)),
            (vec![], Reply::error("aborted"))
        );
    }
}

#[test]
fn an_abort_frees_a_store_that_cannot_take_the_result() {
    // While the handler runs, as its result is written, and after that has failed.
    for at in [300, 500, 501, 502, 3000] {
        for mut scenario in [cluster(1), super::with_hub()] {
            let worker = scenario.cluster.hubs().first().copied().or(Some(WORKER));
            scenario.works[0].quirk = Some(Quirk::Oversized);
            scenario.works.push(work(1));
            scenario.submit(100, Call { worker, ..direct() });
            scenario.at(at, CALLER, Action::Call(0, Command::Abort));
            scenario.submit(
                9000,
                Call {
                    work: 1,
                    worker,
                    ..direct()
                },
            );
            let world = scenario.run();
            assert_eq!(
                [world.reply(0), world.reply(1)],
                [Reply::error("aborted"), world.result(1)]
            );
        }
    }
}

#[test]
fn a_queued_job_is_not_shown_as_running_after_its_hub_has_restarted() {
    let mut scenario = super::with_hub();
    scenario.cluster.slots = Some(1);
    scenario.works[0].step_time = 2000;
    scenario.works.push(work(1));
    for work in 0..2 {
        let worker = Some(HUBS[0]);
        scenario.submit(
            100,
            Call {
                work,
                worker,
                ..direct()
            },
        );
    }
    scenario.at(1000, HUBS[0], Action::Crash { time: 500 });
    let world = scenario.run();
    // Each change of its state is recorded as an acceptance: away, and waiting again.
    let changes = world.history().iter().filter(|entry| {
        (1000..5000).contains(&entry.at) && entry.fact == Fact::Accepted { call: 1 }
    });
    assert_eq!(changes.count(), 2);
}

#[test]
fn a_job_that_gets_the_number_of_a_lost_one_does_not_meet_its_attempt() {
    let mut scenario = super::with_hub();
    scenario.faults = Faults::Rewind;
    scenario.works[0].step_time = 60_000;
    scenario.works.push(work(1));
    for (at, work) in [(100, 0), (1100, 1)] {
        let worker = Some(HUBS[0]);
        scenario.submit(
            at,
            Call {
                work,
                worker,
                ..direct()
            },
        );
    }
    scenario.at(1000, HUBS[0], Action::Rewind { commits: 20 });
    let world = scenario.run();
    assert_eq!(world.reply(1), world.result(1));
}
