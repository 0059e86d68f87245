//! A success whose outcome is evicted leaves its key (specification, 15.3.14 and 15.3.15).

use super::{WORKER, cluster, direct, dispatched, join, work};
use crate::history::Reply;
use crate::scenario::{Action, CALLERS, Call, KEYS, Scenario};
use crate::world::World;

/// Returns workers that evict the success of the first key at about 5.5 s. Its retention ends at about 24.5 s.
fn evicted(workers: usize) -> Scenario {
    let mut scenario = cluster(workers);
    scenario.cluster.config.max_result_bytes = 0;
    scenario.works = (0..2).map(work).collect();
    for (at, work) in [(4000, 0), (5000, 1)] {
        scenario.submit(at, Call { work, ..direct() });
    }
    scenario
}

/// The oracle knows neither deletions nor the limits on keys.
fn unchecked(scenario: Scenario) -> World {
    let mut world = World::new(scenario);
    world.finish();
    world
}

#[test]
fn an_evicted_key_runs_again_only_after_its_retention_also_across_a_restart() {
    for restart in [
        None,
        Some(Action::Crash { time: 100 }),
        Some(Action::Drain { time: 100 }),
    ] {
        let mut scenario = evicted(1);
        if let Some(restart) = restart {
            scenario.at(7000, WORKER, restart);
        }
        scenario.submit(9000, direct());
        scenario.submit(9000, join());
        scenario.submit(24_000, direct());
        scenario.submit(25_000, direct());
        let world = scenario.run();
        let expired = Reply::error("expired");
        assert_eq!(
            [2, 3, 4, 5].map(|call| world.reply(call)),
            [expired.clone(), expired.clone(), expired, world.result(2)]
        );
    }
}

#[test]
fn by_default_a_key_runs_again_only_after_24_hours() {
    for (seconds, runs) in [(24 * 3600 - 60, 1), (24 * 3600 + 60, 2)] {
        let mut scenario = cluster(1);
        scenario.cluster.config = nacp_jobs::Config::default();
        scenario.submit(100, direct());
        scenario.at(1000, WORKER, Action::Crash { time: 1000 });
        scenario.at(1500, WORKER, Action::StepClock { seconds });
        scenario.submit(4000, direct());
        let mut world = World::new(scenario);
        world.run_until(6000);
        assert_eq!(world.reply(1), world.result(runs - 1));
    }
}

#[test]
fn a_dispatcher_starts_an_evicted_key_on_no_other_worker() {
    for any_slot in [false, true] {
        let mut scenario = evicted(3);
        for at in [9000, 9000, 10_000] {
            let mut call = dispatched();
            call.placement.any_slot = any_slot;
            scenario.submit(at, call);
        }
        let world = scenario.run();
        assert!((2..5).all(|call| world.reply(call) == Reply::error("expired")));
        assert_eq!(world.starts(), [(WORKER, 0); 2]);
    }
}

#[test]
fn an_evicted_failure_leaves_no_key() {
    let mut scenario = evicted(1);
    scenario.works[0].failures = 1;
    scenario.submit(9000, direct());
    let world = scenario.run();
    assert_eq!(world.reply(2), world.result(2));
}

#[test]
fn a_step_of_the_clock_before_a_restart_does_not_shorten_an_evicted_key() {
    let mut scenario = evicted(1);
    scenario.at(6000, WORKER, Action::StepClock { seconds: 3600 });
    // Any input lets the worker see the step.
    scenario.submit(6500, join());
    scenario.at(8000, WORKER, Action::Crash { time: 100 });
    scenario.submit(10_000, direct());
    assert_eq!(scenario.run().reply(3), Reply::error("expired"));
}

#[test]
fn deleting_frees_an_evicted_key_or_a_retained_one_and_no_other() {
    for deleted in 0..2 {
        let mut scenario = evicted(1);
        scenario.at(6000, WORKER, Action::Delete(KEYS[deleted]));
        scenario.at(7000, WORKER, Action::Crash { time: 100 });
        for work in 0..2 {
            scenario.submit(9000, Call { work, ..direct() });
        }
        let world = unchecked(scenario);
        let expected = [
            [world.result(2), world.result(1)],
            [Reply::error("expired"), world.result(2)],
        ];
        assert_eq!([2, 3].map(|call| world.reply(call)), expected[deleted]);
    }
}

/// Has these users run a key each, at a worker that retains no outcome and two keys of a user. Returns the keys that it then lacks.
fn forgotten(users: &[usize]) -> Vec<usize> {
    let mut scenario = cluster(1);
    let config = &mut scenario.cluster.config;
    (config.max_results, config.max_evicted_keys) = (0, 2);
    (scenario.cluster.callers, scenario.works) = (&CALLERS, (0..users.len()).map(work).collect());
    for (start, call) in [(100, direct()), (3000, join())] {
        for (work, user) in users.iter().enumerate() {
            let caller = CALLERS[*user];
            scenario.submit(
                start + 10 * work as u64,
                Call {
                    caller,
                    work,
                    ..call
                },
            );
        }
    }
    scenario.at(2000, WORKER, Action::Crash { time: 100 });
    let mut world = World::new(scenario);
    world.run_until(1900);
    let counted = world.forgotten_keys(WORKER);
    world.finish();
    let (kept, lacking): (Vec<_>, Vec<_>) =
        (0..users.len()).partition(|work| world.reply(users.len() + work).is("expired"));
    assert_eq!(counted, (users.len() - kept.len()) as u64);
    lacking
}

#[test]
fn a_user_beyond_its_bound_displaces_only_its_own_oldest_keys() {
    assert_eq!(forgotten(&[0, 0, 1, 1, 1, 1, 1, 1]), [2, 3, 4, 5]);
}

#[test]
fn beyond_the_bound_for_all_users_the_one_with_the_most_keys_loses_its_oldest() {
    assert_eq!(forgotten(&[0, 1, 1, 2, 2]), [1]);
}
