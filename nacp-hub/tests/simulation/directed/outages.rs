//! Workers that return from an outage as late as their backoff allows (specification, 15.5.4).

use std::time::Duration;

use super::{CALLER, WORKER, cluster, dispatched, isolate, with_hub};
use crate::history::Fact;
use crate::scenario::{Action, CALLERS, Call, GATEWAYS, HUBS, Redial, Scenario, WORKERS};
use crate::world::World;

const GATEWAY: &str = GATEWAYS[0];

/// Each begins at 8 s.
fn outages() -> [Action; 3] {
    let time = 5000;
    [
        Action::Crash { time },
        Action::Drain { time },
        isolate(time),
    ]
}

fn behind_gateway(mut scenario: Scenario) -> Scenario {
    (scenario.cluster.gateways, scenario.cluster.heartbeat) = (&GATEWAYS[..1], Some(15_000));
    scenario
}

/// Returns the seeds with which a long job does not run exactly once.
fn repeats(mut scenario: Scenario, mut call: Call, redial: Redial) -> Vec<u64> {
    // Without the hash, the first worker gets the job.
    call.placement.any_slot = true;
    scenario.cluster.grace = 20_000;
    scenario.cluster.callers = &CALLERS[..1];
    scenario.works[0].step_time = 5000;
    scenario.submit(100, call);
    let is_repeated = |seed: &u64| {
        let mut scenario = scenario.clone();
        scenario.seed = *seed;
        if *seed > 0 || redial == Redial::Backoff {
            scenario.cluster.redial = redial;
        } else {
            // The worst draw, which one seed in a hundred comes near: the holder takes nearly 4 s, and the others no time.
            scenario.at(9000, WORKER, isolate(7750));
        }
        let mut world = World::new(scenario);
        world.run_until(22_000);
        world.starts().len() != 1
    };
    let seeds = if redial == Redial::Backoff { 100 } else { 20 };
    (0..seeds).filter(is_repeated).collect()
}

const NONE: [[u64; 0]; 3] = [[]; 3];

#[test]
fn an_outage_of_the_gateway_repeats_no_job() {
    let repeated = outages().map(|outage| {
        let mut scenario = behind_gateway(cluster(3));
        scenario.at(8000, GATEWAY, outage);
        repeats(scenario, dispatched(), Redial::PlainBackoff)
    });
    assert_eq!(repeated, NONE);
}

#[test]
#[ignore = "slow"]
fn a_dispatcher_that_starts_just_after_its_gateway_has_returned_repeats_no_job() {
    let repeated = outages().map(|outage| {
        let mut scenario = behind_gateway(cluster(3));
        scenario.at(8000, GATEWAY, outage);
        scenario.at(8000, CALLER, Action::Crash { time: 5050 });
        scenario.submit(13_060, dispatched());
        repeats(scenario, dispatched(), Redial::Backoff)
    });
    assert_eq!(repeated, NONE);
}

#[test]
fn a_dispatcher_that_was_cut_off_repeats_no_job() {
    let mut scenario = cluster(3);
    scenario.at(8000, CALLER, isolate(5000));
    assert_eq!(
        repeats(scenario, dispatched(), Redial::PlainBackoff),
        NONE[0]
    );
}

#[test]
#[ignore = "slow"]
fn a_hub_with_a_short_lease_repeats_no_job_after_an_outage_of_its_gateway() {
    let repeated = outages().map(|outage| {
        let mut scenario = behind_gateway(with_hub());
        scenario.cluster.workers = &WORKERS[..2];
        scenario.cluster.hub.as_mut().unwrap().config.lease = Duration::from_secs(2);
        scenario.at(8000, GATEWAY, outage);
        repeats(
            scenario,
            Call {
                worker: Some(HUBS[0]),
                ..dispatched()
            },
            Redial::PlainBackoff,
        )
    });
    assert_eq!(repeated, NONE);
}

#[test]
fn behind_a_steady_gateway_a_first_start_and_a_failover_take_only_the_failover_delay() {
    let mut scenario = behind_gateway(cluster(3));
    let mut call = dispatched();
    (call.placement.any_slot, call.is_idempotent) = (true, true);
    scenario.at(0, CALLER, Action::Crash { time: 10_000 });
    scenario.submit(10_010, call);
    scenario.at(13_200, WORKER, Action::Crash { time: 9000 });
    let world = scenario.run();
    let starts = world
        .history()
        .iter()
        .filter(|entry| matches!(entry.fact, Fact::Started { .. }));
    let tenths: Vec<_> = starts.map(|entry| entry.at / 100).take(2).collect();
    assert_eq!(tenths, [130, 162]);
}
