//! The input of a simulation: a cluster, its workload and its faults. Times are milliseconds.

use nacp_hub::HubConfig;
use nacp_jobs::{BulkAction, Config, Placement};

/// An app id. Its prefix gives the role.
pub(crate) type Host = &'static str;
/// An idempotency key. Each is used with one job name.
pub(crate) type Key = &'static str;

pub(crate) const CALLERS: [Host; 3] = ["caller/a", "caller/b", "caller/c"];
/// May watch jobs but not control them.
pub(crate) const WATCHER: Host = "caller/watcher";
pub(crate) const WORKERS: [Host; 3] = ["worker/a", "worker/b", "worker/c"];
pub(crate) const GATEWAYS: [Host; 2] = ["gateway/a", "gateway/b"];
/// Both have the app id and the store of the first.
pub(crate) const HUBS: [Host; 2] = ["hub", "standby"];
pub(crate) const JOBS: [&str; 2] = ["render", "encode"];
/// The job of a hub's schedule. No worker offers it, so it lasts until an operator aborts it.
pub(crate) const TICK: &str = "tick";
pub(crate) const ABILITY: &str = "add";
pub(crate) const KEYS: [Key; 8] = ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7"];
/// The key of the record that [`Action::Damage`] adds.
pub(crate) const DAMAGED: Key = "damaged";

#[derive(Debug, Clone)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) cluster: Cluster,
    pub(crate) faults: Faults,
    pub(crate) works: Vec<Work>,
    pub(crate) calls: Vec<Call>,
    pub(crate) actions: Vec<(u64, Host, Action)>,
}

/// The class of faults in a scenario. The milder it is, the more the specification guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Faults {
    None,
    /// One at a time. Workers return within the failover delay; callers and gateways may take longer.
    Brief,
    /// One job crashes its worker, and nothing else fails.
    Poison,
    /// The hub's store goes back in time, and nothing else fails.
    Rewind,
    Severe,
}

#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    pub(crate) callers: &'static [Host],
    pub(crate) workers: &'static [Host],
    /// The workers that have a store.
    pub(crate) stored: &'static [Host],
    /// Without gateways, each caller is connected to each worker.
    pub(crate) gateways: &'static [Host],
    /// The concurrency limit of every job handler.
    pub(crate) slots: Option<usize>,
    /// Whether the names of a worker share those slots.
    pub(crate) shares_slots: bool,
    pub(crate) config: Config,
    pub(crate) redial: Redial,
    pub(crate) max_latency: u64,
    /// The bytes per millisecond of each worker's connections.
    pub(crate) bandwidth: Option<u64>,
    pub(crate) max_write_time: u64,
    pub(crate) grace: u64,
    pub(crate) heartbeat: Option<u64>,
    pub(crate) backlog: usize,
    pub(crate) hub: Option<HubSetup>,
}

#[derive(Debug, Clone)]
pub(crate) struct HubSetup {
    pub(crate) hosts: &'static [Host],
    pub(crate) config: HubConfig,
    /// A worker that refuses `NApp.attempt`.
    pub(crate) plain: Option<Host>,
    /// A worker on which every attempt fails.
    pub(crate) broken: Option<Host>,
    /// The jobs in a segment and the compared bits of a hash, if the hub archives eagerly.
    pub(crate) archive: Option<(usize, u64)>,
}

pub(crate) fn app_of(host: Host) -> Host {
    if HUBS.contains(&host) { HUBS[0] } else { host }
}

impl Cluster {
    pub(crate) fn hosts(&self) -> Vec<Host> {
        [self.gateways, self.hubs(), self.workers, self.callers].concat()
    }

    pub(crate) fn hubs(&self) -> &'static [Host] {
        self.hub.as_ref().map_or(&[], |hub| hub.hosts)
    }

    pub(crate) fn dial_targets(&self, host: Host) -> &'static [Host] {
        match self.gateways {
            [] if self.hub.is_some() && !HUBS.contains(&host) => self.hubs(),
            [] if self.callers.contains(&host) => self.workers,
            gateways if !gateways.contains(&host) => gateways,
            _ => &[],
        }
    }

    /// Returns whether the hub has options, limits and a schedule to deal with.
    pub(crate) fn has_plans(&self) -> bool {
        let mut jobs = self.hub.iter().flat_map(|hub| &hub.config.jobs);
        jobs.any(|job| job.name == TICK)
    }

    /// Returns whether a worker retains only its newest outcome.
    pub(crate) const fn evicts(&self) -> bool {
        self.config.max_result_bytes == 0
    }

    pub(crate) fn retention(&self) -> u64 {
        self.config.keep_results.as_millis() as u64
    }
}

/// An argument, and what a handler does with it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Work {
    pub(crate) name: &'static str,
    pub(crate) key: Option<Key>,
    pub(crate) steps: u64,
    pub(crate) step_time: u64,
    /// Whether each step sends a part.
    pub(crate) has_parts: bool,
    /// Steps between checkpoints; 0 for none.
    pub(crate) checkpoint_every: u64,
    /// How many runs fail after their last step before one succeeds.
    pub(crate) failures: usize,
    pub(crate) quirk: Option<Quirk>,
}

/// How long hosts wait between two dials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redial {
    /// At most 250 ms.
    Soon,
    /// The default backoff of the runtime.
    Backoff,
    /// One that is no shorter for a worker.
    PlainBackoff,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quirk {
    DeclinesOnce,
    DeclinesAlways,
    IgnoresInterrupts,
    RespondsEarly,
    /// Returns a result that no disk takes.
    Oversized,
    /// Logs enough for a hub to append to its log.
    Chatty,
    /// Logs nothing, so its result waits for no report.
    Silent,
    /// Has an argument and a result that outlast a lease on a slow link.
    Large,
    /// Crashes the process after its first step.
    Poison,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Call {
    pub(crate) caller: Host,
    /// An index into [`Scenario::works`].
    pub(crate) work: usize,
    /// `None` to dispatch it.
    pub(crate) worker: Option<Host>,
    pub(crate) placement: Placement,
    pub(crate) is_idempotent: bool,
    /// Whether it uses `NApp.join`.
    pub(crate) is_join: bool,
    pub(crate) retries: u32,
    pub(crate) retry_delay: u64,
    pub(crate) resumes: bool,
    pub(crate) skips_repeats: bool,
    pub(crate) timeout: Option<u64>,
    pub(crate) max_away: Option<u64>,
    /// How long it takes to consume a part.
    pub(crate) read_time: u64,
    pub(crate) options: Options,
}

/// How a hub is to schedule a job. A start time replaces a delay.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Options {
    pub(crate) priority: i32,
    pub(crate) delay: Option<u64>,
    pub(crate) start_at: Option<u64>,
    pub(crate) key: Option<&'static str>,
    pub(crate) batch: Option<&'static str>,
    /// The batch to wait for, and whether any outcome will do.
    pub(crate) after: Option<(&'static str, bool)>,
}

/// What a caller does with a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    Submit,
    Abort,
    Pause,
    Resume,
    Input,
    Release,
    Cancel,
}

/// Something that happens to one host. Each fault ends by itself after `time`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Call(usize, Command),
    Crash {
        time: u64,
    },
    /// Crashes at a boundary of a store write, after `skip` other writes.
    CrashAtWrite {
        skip: u64,
        boundary: Boundary,
        time: u64,
    },
    /// Drains, shuts down gracefully and restarts.
    Drain {
        time: u64,
    },
    /// Drains, runs a release that cannot decode arguments or checkpoints, and rolls back.
    BadRelease {
        time: u64,
    },
    Suspend {
        time: u64,
    },
    /// Separates the host from one other or from all. A silent partition stalls connections instead of closing them.
    Partition {
        from: Option<Host>,
        is_silent: bool,
        time: u64,
    },
    /// An ambiguous failure is reported for a write that has taken effect.
    FailWrites {
        is_ambiguous: bool,
        time: u64,
    },
    StallWrites {
        time: u64,
    },
    RemoveHandler {
        name: &'static str,
        time: u64,
    },
    StepClock {
        seconds: i64,
    },
    /// Adds a damaged copy of a record to the store, and crashes.
    Damage,
    /// Crashes the hub, and undoes the last commits of its store.
    Rewind {
        commits: usize,
    },
    /// As the hub's operator, aborts one of its unfinished jobs.
    Steer {
        nth: usize,
    },
    /// As the hub's operator, applies an action to the jobs of a name.
    Select {
        name: &'static str,
        action: BulkAction,
    },
    /// As a worker's operator, deletes a key.
    Delete(Key),
    /// Changes the priority of a batch.
    Prioritize(i32),
    /// Lasts until the other actions have ended.
    PauseQueue(&'static str),
    PauseSchedule(bool),
    StartSchedule,
    /// Replaces the hub's options with the scenario's, or with lower limits and rates.
    Reload {
        is_stricter: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Boundary {
    BeforeCommit,
    AfterCommit,
    /// The endpoint has acted on the commit, and its messages are in flight.
    AfterReport,
}
