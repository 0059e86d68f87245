//! Derives a scenario from a seed.

use std::time::Duration;

use nacp_jobs::{Config, Placement};

use crate::rng::Rng;
use crate::scenario::{
    ABILITY, Action, Boundary, CALLERS, Call, Cluster, Command, Faults, GATEWAYS, Host, JOBS, KEYS,
    Quirk, Redial, Scenario, WORKERS, Work,
};

const FAILOVER_DELAY: u64 = 2000;

/// The longest delay between two dials of the runtime.
pub(crate) const MAX_BACKOFF: u64 = 4000;

pub(crate) fn scenario(seed: u64) -> Scenario {
    let faults = match seed % 10 {
        0 => Faults::None,
        1 => Faults::Poison,
        2..=4 => Faults::Brief,
        _ => Faults::Severe,
    };
    with(seed, faults, Redial::Soon)
}

/// Returns a [`scenario`] whose hosts redial as the runtime does.
pub(crate) fn backoff(seed: u64) -> Scenario {
    let faults = [Faults::Brief, Faults::Severe][seed as usize % 2];
    let redial = [Redial::Backoff, Redial::PlainBackoff][seed as usize / 2 % 2];
    with(seed, faults, redial)
}

/// Returns a [`scenario`] whose workers retain only their newest outcome, and in which each key is repeated later.
pub(crate) fn eviction(seed: u64) -> Scenario {
    let (mut scenario, rng) = (scenario(seed), &mut Rng::new(!seed));
    scenario.cluster.config.max_result_bytes = 0;
    for call in scenario.calls.clone() {
        if scenario.works[call.work].key.is_some() && scenario.faults != Faults::Poison {
            let submit = Action::Call(scenario.calls.len(), Command::Submit);
            let at = rng.range(3000..=15_000);
            scenario.actions.push((at, call.caller, submit));
            scenario.calls.push(call);
        }
    }
    scenario.actions.sort_by_key(|(at, ..)| *at);
    scenario
}

fn with(seed: u64, faults: Faults, redial: Redial) -> Scenario {
    let rng = &mut Rng::new(seed);
    let mut scenario = Scenario {
        seed,
        cluster: cluster(rng, faults),
        faults,
        works: Vec::new(),
        calls: Vec::new(),
        actions: Vec::new(),
    };
    if redial != Redial::Soon {
        scenario.cluster.redial = redial;
        scenario.cluster.config.failover_delay = Config::default().failover_delay;
    }
    let (start, spread) = (rng.pick(&[300, 2500]), rng.pick(&[20, 500, 3000]));
    for index in 0..rng.range(2..=7) {
        let at = start + rng.range(0..=spread);
        add_work(rng, &mut scenario, index as usize, at);
    }
    match faults {
        Faults::None | Faults::Poison | Faults::Rewind => {}
        Faults::Brief => add_brief_faults(rng, &mut scenario),
        Faults::Severe => add_severe_faults(rng, &mut scenario),
    }
    scenario.actions.sort_by_key(|(at, ..)| *at);
    scenario
}

/// Returns callers that compete for few slots, with jobs that can move.
pub(crate) fn contention(seed: u64) -> Scenario {
    let rng = &mut Rng::new(seed);
    let faults = rng.pick(&[Faults::None, Faults::Severe]);
    let cluster = Cluster {
        callers: &CALLERS,
        workers: &WORKERS[..rng.pick(&[2, 3])],
        stored: &[],
        slots: Some(rng.pick(&[1, 1, 2])),
        shares_slots: rng.one_in(4),
        ..cluster(rng, faults)
    };
    let mut scenario = Scenario {
        seed,
        cluster,
        faults,
        works: Vec::new(),
        calls: Vec::new(),
        actions: Vec::new(),
    };
    for work in 0..rng.index(10) + 6 {
        scenario.works.push(Work {
            name: JOBS[usize::from(rng.one_in(6))],
            steps: 1,
            step_time: rng.pick(&[10, 300, 2000, 6000]),
            quirk: rng.one_in(8).then_some(Quirk::DeclinesAlways),
            ..Work::default()
        });
        let mut call = Call {
            caller: rng.pick(&CALLERS),
            work,
            worker: rng.one_in(4).then(|| rng.pick(scenario.cluster.workers)),
            ..Call::default()
        };
        call.placement.fails_if_declined = true;
        let at = 500 + delay(rng);
        if faults == Faults::None {
            scenario
                .actions
                .push((at, call.caller, Action::Call(work, Command::Submit)));
            scenario.calls.push(call);
        } else {
            add_call(rng, &mut scenario, call, at);
        }
    }
    if faults == Faults::Severe {
        add_severe_faults(rng, &mut scenario);
    }
    scenario.actions.sort_by_key(|(at, ..)| *at);
    scenario
}

fn cluster(rng: &mut Rng, faults: Faults) -> Cluster {
    let is_severe = faults == Faults::Severe;
    let mut config = Config::default();
    config.keep_results = Duration::from_secs(rng.pick(&[3, 20, 20]));
    config.failover_delay = Duration::from_millis(if is_severe && rng.one_in(4) {
        rng.pick(&[0, 100])
    } else {
        FAILOVER_DELAY
    });
    if rng.one_in(8) {
        config.max_jobs_per_caller = 2;
    }
    if rng.one_in(6) {
        config.max_attempts = rng.pick(&[1, 2]);
    }
    let workers = &WORKERS[..if faults == Faults::Poison {
        1
    } else {
        rng.pick(&[1, 2, 2, 3])
    }];
    let gateways = &GATEWAYS[..rng.pick(&[0, 0, 0, 1, 1, 2])];
    Cluster {
        hub: None,
        bandwidth: None,
        callers: &CALLERS[..rng.pick(&[1, 2, 2, 3])],
        workers,
        stored: if faults != Faults::Poison && rng.one_in(4) {
            &workers[..rng.index(workers.len())]
        } else {
            workers
        },
        gateways,
        slots: rng.pick(&[None, Some(1), Some(1), Some(2)]),
        shares_slots: false,
        config,
        redial: Redial::Soon,
        max_latency: rng.pick(&[1, 5, 20]),
        max_write_time: rng.pick(&[1, 10, 60]),
        grace: rng.pick(&[3000, 10_000]),
        // Behind a gateway, only a heartbeat detects that the other side has dropped an idle link.
        heartbeat: (!gateways.is_empty() || rng.one_in(3)).then(|| rng.pick(&[5000, 15_000])),
        backlog: if is_severe {
            rng.pick(&[2, 1024, 1024])
        } else {
            1024
        },
    }
}

fn add_work(rng: &mut Rng, scenario: &mut Scenario, index: usize, at: u64) {
    let mut work = Work {
        name: rng.pick(&[JOBS[0], JOBS[0], JOBS[0], JOBS[1]]),
        key: Some(KEYS[index]),
        steps: rng.range(0..=5),
        step_time: rng.pick(&[1, 30, 300, 1500]),
        has_parts: rng.one_in(3),
        checkpoint_every: rng.range(0..=2),
        failures: rng.pick(&[0, 0, 0, 1, 2]),
        quirk: rng.one_in(5).then(|| {
            rng.pick(&[
                Quirk::DeclinesOnce,
                Quirk::IgnoresInterrupts,
                Quirk::RespondsEarly,
            ])
        }),
    };
    match (rng.index(16), scenario.works.last()) {
        (_, None) if scenario.faults == Faults::Poison => {
            (work.quirk, work.steps) = (Some(Quirk::Poison), 1)
        }
        (0, _) => {
            work = Work {
                name: ABILITY,
                ..Work::default()
            }
        }
        (1..=4, _) => work.key = None,
        (5, Some(last)) if last.key.is_some() => (work.name, work.key) = (last.name, last.key),
        _ => {}
    }
    scenario.works.push(work);
    let worker =
        (work.name != ABILITY && rng.one_in(2)).then(|| rng.pick(scenario.cluster.workers));
    for nth in 0..if work.key.is_some() {
        rng.pick(&[1, 1, 2, 3])
    } else {
        1
    } {
        // Some callers name a worker for a key that others dispatch.
        let worker = worker
            .or_else(|| (nth > 0 && rng.one_in(8)).then(|| rng.pick(scenario.cluster.workers)));
        let call = Call {
            work: index,
            worker,
            is_join: nth > 0 && worker.is_some() && rng.one_in(3),
            ..call(rng, &scenario.cluster)
        };
        let at = at + nth * delay(rng);
        add_call(rng, scenario, call, at);
    }
}

/// Returns a delay on the scale of a message, a step or a timeout.
pub(crate) fn delay(rng: &mut Rng) -> u64 {
    let scale = rng.pick(&[10, 100, 1000, 5000]);
    rng.range(0..=scale)
}

fn call(rng: &mut Rng, cluster: &Cluster) -> Call {
    let mut placement = Placement::default();
    let is_idempotent = rng.one_in(2);
    (placement.any_slot, placement.now_or_never) = (rng.one_in(5), rng.one_in(16));
    Call {
        is_idempotent,
        caller: rng.pick(cluster.callers),
        placement,
        retries: rng.pick(&[0, 0, 1, 3]),
        retry_delay: rng.pick(&[0, 100, 1500]),
        resumes: rng.one_in(2),
        skips_repeats: rng.one_in(4),
        timeout: rng.one_in(10).then(|| delay(rng)),
        max_away: rng.one_in(10).then(|| delay(rng)),
        read_time: rng.pick(&[0, 0, 200]),
        ..Call::default()
    }
}

fn add_call(rng: &mut Rng, scenario: &mut Scenario, call: Call, mut at: u64) {
    use Command::{Abort, Cancel, Input, Pause, Release, Resume, Submit};
    let commands: &[_] = match rng.index(20) {
        _ if scenario.works[call.work].name == ABILITY => &[Submit],
        0..=2 => &[Submit, Abort],
        3 => &[Submit, Pause, Resume],
        4 => &[Submit, Pause, Abort],
        5 => &[Submit, Input, Input, Input],
        6 => &[Submit, Release],
        7 => &[Submit, Cancel],
        8 => &[Submit, Abort, Release],
        _ => &[Submit],
    };
    for command in commands {
        scenario.actions.push((
            at,
            call.caller,
            Action::Call(scenario.calls.len(), *command),
        ));
        at += delay(rng);
    }
    scenario.calls.push(call);
}

fn add_brief_faults(rng: &mut Rng, scenario: &mut Scenario) {
    let mut at = rng.pick(&scenario.actions).0;
    for _ in 0..rng.range(1..=3) {
        at += delay(rng);
        let host = rng.pick(&scenario.cluster.hosts());
        let is_worker = WORKERS.contains(&host);
        let time = rng.range(1..=if is_worker { 400 } else { 9000 });
        let action = match rng.index(if is_worker { 6 } else { 4 }) {
            0 => Action::Crash { time },
            1 => Action::Drain { time },
            // A suspended gateway is a silent partition, which a dispatcher cannot tell from silent workers.
            2 if !GATEWAYS.contains(&host) => Action::Suspend { time },
            2 | 3 => Action::Partition {
                from: None,
                is_silent: false,
                time,
            },
            4 => Action::FailWrites {
                is_ambiguous: false,
                time,
            },
            _ => Action::StallWrites { time },
        };
        scenario.actions.push((at, host, action));
        at += time + FAILOVER_DELAY;
        if scenario.cluster.redial != Redial::Soon {
            at += MAX_BACKOFF;
        }
    }
}

fn add_severe_faults(rng: &mut Rng, scenario: &mut Scenario) {
    let hosts = scenario.cluster.hosts();
    let most = rng.pick(&[4, 8, 20]);
    for _ in 0..rng.range(1..=most) {
        // Faults cluster around commands and around each other.
        let at = (rng.pick(&scenario.actions).0 + delay(rng)).saturating_sub(20);
        let host = if rng.one_in(2) {
            rng.pick(&hosts)
        } else {
            rng.pick(scenario.cluster.workers)
        };
        scenario
            .actions
            .push((at, host, severe_fault(rng, host, &hosts)));
    }
    if rng.one_in(6) {
        // A worker that joins late.
        scenario.actions.push((
            0,
            rng.pick(scenario.cluster.workers),
            Action::Crash {
                time: rng.range(1000..=6000),
            },
        ));
    }
}

pub(crate) fn severe_fault(rng: &mut Rng, host: Host, hosts: &[Host]) -> Action {
    let time = 1 + 2 * delay(rng) + rng.pick(&[0, 0, 3000]);
    match rng.index(if WORKERS.contains(&host) { 16 } else { 6 }) {
        0 => Action::Crash { time },
        1 => Action::Drain { time },
        2 => Action::Suspend { time },
        3 | 4 => Action::Partition {
            from: rng.one_in(2).then(|| rng.pick(hosts)),
            is_silent: rng.one_in(2),
            time,
        },
        5 => Action::StepClock {
            seconds: rng.pick(&[-86_400, -15, 5, 15, 86_400]),
        },
        6..=9 => Action::CrashAtWrite {
            skip: rng.range(0..=3),
            boundary: rng.pick(&[
                Boundary::BeforeCommit,
                Boundary::AfterCommit,
                Boundary::AfterReport,
            ]),
            time,
        },
        10 | 11 => Action::FailWrites {
            is_ambiguous: rng.one_in(3),
            time,
        },
        12 => Action::StallWrites { time },
        13 => Action::RemoveHandler {
            name: rng.pick(&JOBS),
            time,
        },
        14 => Action::BadRelease { time },
        _ => Action::Damage,
    }
}
