//! Fixed scenarios, for what random ones reach rarely or cannot judge exactly.

mod balancing;
mod clocks;
mod dispatching;
mod evictions;
mod formats;
mod outages;
mod parts;
mod repeats;
mod reservations;
mod statuses;
mod workers;

use std::time::Duration;

use nacp_hub::HubConfig;
use nacp_jobs::Config;

use crate::history::{Fact, Reply};
use crate::scenario::{
    Action, CALLERS, Call, Cluster, Command, Faults, HUBS, Host, HubSetup, JOBS, KEYS, Redial,
    Scenario, WORKERS, Work,
};
use crate::world::World;

const CALLER: Host = CALLERS[0];
const WORKER: Host = WORKERS[0];

/// Returns two callers and some workers with stores. Messages take 1 ms and writes no time.
fn cluster(workers: usize) -> Scenario {
    let mut config = Config::default();
    config.keep_results = Duration::from_secs(20);
    let cluster = Cluster {
        hub: None,
        bandwidth: None,
        callers: &CALLERS[..2],
        workers: &WORKERS[..workers],
        stored: &WORKERS,
        gateways: &[],
        slots: None,
        shares_slots: false,
        config,
        redial: Redial::Soon,
        max_latency: 1,
        max_write_time: 0,
        grace: 10_000,
        heartbeat: None,
        backlog: 1024,
    };
    Scenario {
        seed: 0,
        cluster,
        faults: Faults::Severe,
        works: vec![work(0)],
        calls: Vec::new(),
        actions: Vec::new(),
    }
}

/// Returns two callers, a hub and one worker.
fn with_hub() -> Scenario {
    let mut scenario = cluster(1);
    let mut config = HubConfig::new(JOBS);
    config.keep_results = scenario.cluster.config.keep_results;
    scenario.cluster.hub = Some(HubSetup {
        archive: None,
        hosts: &HUBS[..1],
        config,
        plain: None,
        broken: None,
    });
    (scenario.cluster.stored, scenario.cluster.heartbeat) = (&[], Some(5000));
    scenario
}

/// Returns a keyed job of four steps of 100 ms, each with a checkpoint.
fn work(key: usize) -> Work {
    Work {
        name: JOBS[0],
        key: Some(KEYS[key]),
        steps: 4,
        step_time: 100,
        checkpoint_every: 1,
        ..Work::default()
    }
}

fn dispatched() -> Call {
    Call {
        caller: CALLER,
        ..Call::default()
    }
}

fn direct() -> Call {
    Call {
        worker: Some(WORKER),
        ..dispatched()
    }
}

fn join() -> Call {
    Call {
        is_join: true,
        ..direct()
    }
}

fn isolate(time: u64) -> Action {
    Action::Partition {
        from: None,
        is_silent: false,
        time,
    }
}

impl Scenario {
    fn at(&mut self, at: u64, host: Host, action: Action) {
        self.actions.push((at, host, action));
    }

    fn submit(&mut self, at: u64, call: Call) {
        self.at(
            at,
            call.caller,
            Action::Call(self.calls.len(), Command::Submit),
        );
        self.calls.push(call);
    }

    /// Runs to the end, and checks the invariants.
    #[track_caller]
    fn run(self) -> World {
        let (world, violation) = crate::simulate(self);
        crate::print(&world);
        assert_eq!(violation, None);
        world
    }
}

impl World {
    /// Returns the worker and the first step of each run.
    fn starts(&self) -> Vec<(Host, u64)> {
        self.history()
            .iter()
            .filter_map(|entry| match entry.fact {
                Fact::Started { step, .. } => Some((entry.host, step)),
                _ => None,
            })
            .collect()
    }

    /// Returns the reply that the success of the nth run gives.
    fn result(&self, nth: usize) -> Reply {
        Reply::Ok(
            self.history()
                .iter()
                .filter(|entry| matches!(entry.fact, Fact::Started { .. }))
                .nth(nth)
                .unwrap()
                .seq,
        )
    }

    /// Returns when and how a call finished.
    fn finished(&self, index: usize) -> (u64, Reply) {
        self.history()
            .iter()
            .find_map(|entry| match &entry.fact {
                Fact::Finished { call, reply, .. } if *call == index => {
                    Some((entry.at, reply.clone()))
                }
                _ => None,
            })
            .expect("the call has not finished")
    }

    fn reply(&self, index: usize) -> Reply {
        self.finished(index).1
    }
}
