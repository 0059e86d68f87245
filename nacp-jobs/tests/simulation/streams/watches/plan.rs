//! What a seed decides before the run. Times are in milliseconds.

use std::ops::Range;

use nacp_jobs::RunId;

use super::downloads::Download;
use crate::rng::Rng;
use crate::streams::scenario::GATEWAY;

pub(super) const WATCH: &str = "watch";
/// A watch that no client may open.
pub(super) const SECRET: &str = "secret";
/// A cancellable job with few slots, so that it queues.
pub(super) const CANCELLABLE: &str = "cancellable";
pub(super) const ORDINARY: &str = "ordinary";
pub(super) const STREAM: &str = "stream";
pub(super) const RESUMABLE: &str = "resumable";

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) clients: Range<usize>,
    pub(super) servers: Range<usize>,
    /// Whether each client holds its requests for an offline app.
    pub(super) holds: [bool; GATEWAY],
    /// Whether each client leaves a draining server.
    pub(super) leaves: [bool; GATEWAY],
    pub(super) grace: u64,
    pub(super) drain_limit: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Plan {
    pub(super) client: usize,
    /// `None` if it is dispatched.
    pub(super) server: Option<usize>,
    pub(super) kind: Kind,
    pub(super) awaits_start: bool,
    /// The time between the job's slot and the start of its handler.
    pub(super) middleware: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Watch(End),
    /// One stream of a watch, with the delay of each read. With `None` it is never read.
    Download(Option<u64>),
    Resumed(Download),
    /// Runs until it is interrupted or the simulation ends.
    Job {
        is_cancellable: bool,
        has_key: bool,
    },
    /// An output that is never read. Its handler either stays quiet, or writes more than its credit and returns.
    Stream {
        limit: Option<u64>,
        is_quiet: bool,
    },
}

/// How the server ends a watch, and how long after the start of its handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Never,
    Forbidden,
    Fails(u64),
    Completes(u64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leave {
    Release,
    Cancel,
    /// Drops only the reader.
    Stop,
}

/// A `usize` is the index of a plan.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    Cut(u64),
    /// A cut that neither side is told of.
    Silence(u64),
    Crash {
        downtime: u64,
    },
    Drain {
        downtime: u64,
    },
    Terminate {
        downtime: u64,
        /// A client that has yet to confirm a job of the server, which delays the unregister.
        awaited: Option<usize>,
    },
    Change {
        is_large: bool,
    },
    Open(usize),
    Leave(usize, Leave),
    /// From now on, jobs without streams return.
    Finish,
    Timer(Timer),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Timer {
    Reopen(usize),
    Read(usize),
    /// The reader of a resumed download wants its next item.
    Take(usize),
    /// The next item of a resumable download exists.
    Produce(RunId),
    Begin(RunId),
    End(RunId),
    /// The job of this attempt should have expired.
    Expired(usize),
    DrainLimit,
}

pub(super) type Actions = Vec<(u64, usize, Action)>;

/// Returns whether a drain ends the jobs of this name at once.
pub(super) fn is_reopenable(name: &str) -> bool {
    matches!(name, WATCH | RESUMABLE)
}

impl Kind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Watch(End::Forbidden) => SECRET,
            Self::Watch(_) | Self::Download(_) => WATCH,
            Self::Resumed(_) => RESUMABLE,
            Self::Job {
                is_cancellable: true,
                ..
            } => CANCELLABLE,
            Self::Job { .. } => ORDINARY,
            Self::Stream { .. } => STREAM,
        }
    }

    pub(super) const fn has_streams(self) -> bool {
        !matches!(self, Self::Job { .. })
    }

    pub(super) const fn has_key(self) -> bool {
        matches!(self, Self::Job { has_key: true, .. })
    }

    /// Returns whether its job is aborted when its caller leaves.
    pub(super) fn ends_with_caller(self) -> bool {
        self.name() != ORDINARY && !self.has_key()
    }

    fn new(rng: &mut Rng, has_jobs: bool) -> Self {
        let time = rng.pick(&[0, 300, 4000]);
        match rng.index(if has_jobs { 18 } else { 8 }) {
            0..5 => Self::Watch(End::Never),
            5 => Self::Watch(rng.pick(&[End::Forbidden, End::Fails(time), End::Completes(time)])),
            6..8 => Self::Download(rng.pick(&[None, Some(300)])),
            8..14 => Self::Job {
                is_cancellable: !rng.one_in(6),
                has_key: rng.one_in(5),
            },
            _ => Self::Stream {
                limit: rng.pick(&[None, Some(300), Some(2000)]),
                is_quiet: rng.one_in(2),
            },
        }
    }
}

impl Cluster {
    pub(super) fn new(rng: &mut Rng) -> Self {
        Self {
            clients: 0..rng.pick(&[2, 3]),
            servers: GATEWAY + 1..GATEWAY + rng.pick(&[2, 3, 3]),
            holds: std::array::from_fn(|_| rng.one_in(2)),
            leaves: [false; GATEWAY],
            grace: rng.pick(&[4000, 120_000]),
            drain_limit: 1000,
        }
    }

    /// Returns the requests, and the actions with their times and hosts. They gather around a few moments, so that they race.
    pub(super) fn plan(&self, rng: &mut Rng) -> (Vec<Plan>, Actions) {
        let (mut moments, mut actions) = (vec![500], Vec::new());
        for _ in 0..rng.range(1..=6) {
            let at = moments.last().unwrap() + rng.pick(&[50, 700, 2500, 6000]);
            let (host, fault) = self.fault(rng);
            actions.push((at, host, fault));
            moments.push(at);
        }
        for _ in 0..6 {
            self.add_burst(near(rng, &moments), rng, &mut actions);
        }
        let has_jobs = rng.one_in(2);
        let plans: Vec<_> = (0..12).map(|_| self.request(rng, has_jobs)).collect();
        for (index, plan) in plans.iter().enumerate() {
            let at = near(rng, &moments);
            actions.push((at, plan.client, Action::Open(index)));
            if let Some(how) = plan.leave(rng) {
                let times = [at, at + rng.range(0..=100), near(rng, &moments).max(at)];
                actions.push((rng.pick(&times), plan.client, Action::Leave(index, how)));
            }
        }
        (plans, actions)
    }

    pub(super) fn server(&self, rng: &mut Rng) -> usize {
        self.servers.start + rng.index(self.servers.len())
    }

    fn fault(&self, rng: &mut Rng) -> (usize, Action) {
        let (client, server) = (rng.index(self.clients.end), self.server(rng));
        let host = rng.pick(&[client, client, server, server, GATEWAY]);
        let downtime = rng.pick(&[1, 100, 1500, 5000, 12_000]);
        match rng.index(4) {
            0 => (host, Action::Cut(downtime)),
            1 => (host, Action::Silence(downtime)),
            2 => (host, Action::Crash { downtime }),
            _ => (server, Action::Drain { downtime }),
        }
    }

    fn add_burst(&self, start: u64, rng: &mut Rng, actions: &mut Actions) {
        let (server, gap) = (self.server(rng), rng.pick(&[0, 3, 40]));
        for step in 0..rng.range(1..=6) {
            let is_large = rng.one_in(4);
            actions.push((start + step * gap, server, Action::Change { is_large }));
        }
    }

    fn request(&self, rng: &mut Rng, has_jobs: bool) -> Plan {
        let kind = Kind::new(rng, has_jobs);
        Plan {
            client: rng.index(self.clients.end),
            server: (!rng.one_in(3)).then(|| self.server(rng)),
            kind,
            awaits_start: matches!(kind, Kind::Download(_) | Kind::Stream { .. }) && !rng.one_in(3),
            middleware: rng.pick(&[0, 0, 20, 200]),
        }
    }
}

impl Plan {
    fn leave(&self, rng: &mut Rng) -> Option<Leave> {
        let how = rng.pick(&[Leave::Release, Leave::Cancel]);
        match self.kind {
            Kind::Job { .. } => (!rng.one_in(4)).then_some(how),
            Kind::Download(_) if rng.one_in(4) => Some(Leave::Stop),
            _ => rng.one_in(4).then_some(how),
        }
    }
}

pub(super) fn near(rng: &mut Rng, moments: &[u64]) -> u64 {
    let spread = rng.pick(&[20, 100, 500]);
    rng.pick(moments) + rng.range(0..=2 * spread) - spread
}
