//! Puts a hub, and faults of its own, into a generated scenario.

use std::time::Duration;

use nacp_hub::HubConfig;

use crate::generate::{self, delay, severe_fault};
use crate::rng::Rng;
use crate::scenario::{ABILITY, Action, Faults, HUBS, HubSetup, JOBS, Scenario, WORKERS};

pub(crate) fn scenario(seed: u64) -> Scenario {
    let (mut scenario, rng) = (
        generate::scenario(seed),
        &mut Rng::new(seed.rotate_left(32) ^ 1),
    );
    let is_severe = scenario.faults == Faults::Severe;
    let mut config = HubConfig::new(JOBS);
    config.keep_results = scenario.cluster.config.keep_results;
    let lease = if is_severe {
        rng.pick(&[1000, 2000, 8000])
    } else {
        8000
    };
    config.lease = Duration::from_millis(lease);
    for job in &mut config.jobs {
        (job.retries, job.retry_delay) = (
            rng.pick(&[0, 0, 1, 3]),
            Duration::from_millis(rng.pick(&[0, 300])),
        );
        job.attempt_timeout =
            (is_severe && rng.one_in(4)).then(|| Duration::from_millis(rng.pick(&[400, 2000])));
    }
    if is_severe && rng.one_in(6) {
        (config.max_results, config.max_jobs) = (1, 3);
    }
    let cluster = &mut scenario.cluster;
    let hosts = &HUBS[..rng.pick(&[1, 1, 2])];
    cluster.hub = Some(HubSetup {
        config,
        hosts,
        broken: None,
        archive: None,
        plain: (is_severe && rng.one_in(5)).then_some(WORKERS[0]),
    });
    (cluster.stored, cluster.heartbeat) = (&[], Some(5000));
    for call in &mut scenario.calls {
        call.worker = Some(HUBS[0]);
    }
    scenario.actions.retain(|(.., action)| match action {
        Action::Call(call, _) => scenario.works[scenario.calls[*call].work].name != ABILITY,
        action => is_severe && *action != Action::Damage,
    });
    let mut at = scenario.actions.first().map_or(0, |(at, ..)| *at);
    for _ in 0..rng.range(1..=4) {
        at += delay(rng);
        if is_severe {
            let action = severe_fault(rng, WORKERS[0], &scenario.cluster.hosts());
            if !matches!(action, Action::Damage | Action::RemoveHandler { .. }) {
                scenario.actions.push((at, rng.pick(hosts), action));
            }
        } else if scenario.faults == Faults::Brief {
            // The hub may be away for longer than the lease, and a worker for less.
            let (host, time) = if rng.one_in(3) {
                (rng.pick(scenario.cluster.workers), rng.range(1..=3000))
            } else {
                (rng.pick(hosts), rng.range(1..=12_000))
            };
            let action = match rng.index(if hosts.contains(&host) { 5 } else { 2 }) {
                0 => Action::Suspend { time },
                1 => Action::Partition {
                    from: None,
                    is_silent: rng.one_in(2),
                    time: time.min(3000),
                },
                2 => Action::Crash { time },
                3 => Action::Drain { time },
                _ => Action::FailWrites {
                    is_ambiguous: rng.one_in(2),
                    time,
                },
            };
            scenario.actions.push((at, host, action));
            at += time + 5000;
        }
    }
    if is_severe && rng.one_in(2) {
        outlast_lease(&mut scenario, rng, lease);
    }
    super::hardships::add(&mut scenario, rng);
    let has_controls = seed % 11 == 7 || seed % 11 == 9;
    if seed % 3 == 2 || has_controls {
        super::plans::add(&mut scenario, rng);
    }
    if has_controls {
        super::controls::add(&mut scenario, rng);
    }
    if seed % 7 == 4 {
        super::sharing::add(&mut scenario, rng);
    }
    scenario.actions.sort_by_key(|(at, ..)| *at);
    scenario
}

/// Suspends a worker until just after its lease, so that its attempts overlap with their successors.
fn outlast_lease(scenario: &mut Scenario, rng: &mut Rng, lease: u64) {
    let calls = scenario
        .actions
        .iter()
        .filter(|(.., action)| matches!(action, Action::Call(..)));
    let times: Vec<_> = calls.map(|(at, ..)| *at).collect();
    if !times.is_empty() {
        let (at, time) = (
            rng.pick(&times) + rng.range(10..=200),
            lease + rng.range(1..=lease / 2),
        );
        scenario.actions.push((
            at,
            rng.pick(scenario.cluster.workers),
            Action::Suspend { time },
        ));
    }
}
