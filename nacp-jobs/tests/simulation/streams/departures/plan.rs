//! What a seed decides before the run. Times are in milliseconds.

use nacp_jobs::RunId;
use nacp_link::RunningId;

use crate::rng::Rng;
use crate::streams::scenario::GATEWAY;

/// The hosts of the server. Both use the app id of the first.
pub(super) const SERVERS: [usize; 2] = [GATEWAY + 1, GATEWAY + 2];
pub(super) const CLIENTS: usize = 3;
/// The time from one deploy to the next. It covers a drain, and the return of every client.
pub(super) const PERIOD: u64 = 60_000;
/// The timeout of a server's request. It exceeds every duration, and a departure.
pub(super) const SERVER_TIMEOUT: u64 = 5000;

#[derive(Debug, Clone, Copy)]
pub(super) struct Deploy {
    pub(super) at: u64,
    /// How long the jobs of other clients prolong the drain, and then their calls, during which calls are refused.
    pub(super) others: [u64; 2],
    /// When the proxy turns to the other host. `None` if the process restarts in its place.
    pub(super) switch: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Plan {
    pub(super) client: usize,
    /// The host that sends it: the client, or the server that is about to drain or does.
    pub(super) caller: usize,
    pub(super) kind: Kind,
    pub(super) is_dispatched: bool,
    pub(super) duration: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Call,
    Job,
    KeyedJob,
    /// It has no values. A client reopens it until the run ends, and a server opens it once.
    Watch,
    Subscription,
}

#[derive(Debug)]
pub(super) enum Action {
    Drain(Deploy),
    /// The other clients' jobs have ended, or later their calls.
    OthersDone,
    Send(usize),
    Return(Task),
    /// Drops the watches and subscriptions.
    Close,
}

#[derive(Debug)]
pub(super) enum Task {
    Call(RunningId),
    Job(RunId),
}

#[derive(Debug, Default)]
pub(super) struct Story {
    /// Whether each client leaves a draining server.
    pub(super) leaves: [bool; CLIENTS],
    pub(super) plans: Vec<Plan>,
    /// With their times and hosts.
    pub(super) actions: Vec<(u64, usize, Action)>,
    /// From when on the proxy uses each host.
    pub(super) backends: Vec<(u64, usize)>,
    pub(super) end: u64,
}

impl Kind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Call => "call",
            Self::Job | Self::KeyedJob => "job",
            Self::Watch => "watch",
            Self::Subscription => "news",
        }
    }

    pub(super) const fn is_lasting(self) -> bool {
        matches!(self, Self::Watch | Self::Subscription)
    }
}

impl Story {
    pub(super) fn new(rng: &mut Rng) -> Self {
        let mut story = Self {
            leaves: std::array::from_fn(|_| !rng.one_in(5)),
            backends: vec![(0, SERVERS[0])],
            end: 2000,
            ..Self::default()
        };
        for client in 0..CLIENTS {
            for _ in 0..rng.pick(&[0, 1, 1, 4]) {
                story.add(rng, 1000, (client, client), Kind::Watch);
            }
            if rng.one_in(2) {
                story.add(rng, 1000, (client, client), Kind::Subscription);
            }
        }
        for _ in 0..rng.range(1..=3) {
            story.add_deploy(rng);
        }
        story
    }

    fn add_deploy(&mut self, rng: &mut Rng) {
        let (at, old) = (self.end + 3000, self.backends.last().unwrap().1);
        let others = [rng.pick(&[0, 300, 3000, 25_000]), rng.pick(&[0, 0, 2000])];
        let switch = (!rng.one_in(4)).then(|| at + rng.pick(&[0, 0, 400, 2000, 12_000]));
        self.backends
            .extend(switch.map(|at| (at, SERVERS[0] + SERVERS[1] - old)));
        self.actions
            .push((at, old, Action::Drain(Deploy { at, others, switch })));
        // The start of the drain and the ends of the first waits are when departures happen.
        let moments = [0, 0, 250, 750, 1750, others[0], others[0] + others[1]].map(|it| at + it);
        for _ in 0..rng.pick(&[3, 15, 40]) {
            let spread = rng.pick(&[20, 100, 1000]);
            let at = rng.pick(&moments) + rng.range(0..=2 * spread) - spread;
            let client = rng.index(CLIENTS);
            let (caller, kind) = rng.pick(&[
                (client, Kind::Call),
                (client, Kind::Call),
                (client, Kind::Job),
                (client, Kind::KeyedJob),
                (old, Kind::Call),
                (old, Kind::Call),
                (old, Kind::Job),
                (old, Kind::Watch),
            ]);
            self.add(rng, at, (client, caller), kind);
        }
        self.end += PERIOD;
    }

    fn add(&mut self, rng: &mut Rng, at: u64, (client, caller): (usize, usize), kind: Kind) {
        self.actions
            .push((at, caller, Action::Send(self.plans.len())));
        self.plans.push(Plan {
            client,
            caller,
            kind,
            is_dispatched: caller == client && kind != Kind::Subscription && rng.one_in(4),
            duration: rng.pick(&[0, 0, 0, 30, 400, 2000]),
        });
    }
}

impl Plan {
    pub(super) const fn is_from_server(&self) -> bool {
        self.caller != self.client
    }
}
