//! What a seed decides before the run. Times are in milliseconds.

use nacp_link::OverflowPolicy;

use crate::rng::Rng;

pub(super) const NAMES: [&str; 6] = ["a", "b", "c", "gateway", "s1", "s2"];
pub(super) const GATEWAY: usize = 3;
/// The apps have connected by then.
pub(super) const START: u64 = 500;

#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    pub(super) apps: usize,
    pub(super) jobs: usize,
    pub(super) has_gateway: bool,
    /// Of so many relayed messages, one is lost, one is repeated and one is late.
    pub(super) mishaps: Option<usize>,
    pub(super) latency: u64,
    /// In bytes per millisecond.
    pub(super) bandwidth: u64,
    pub(super) overflow: OverflowPolicy,
    pub(super) max_count: usize,
    pub(super) max_bytes: u64,
    pub(super) memory_max: u64,
    pub(super) max_item: usize,
    pub(super) window: usize,
    has_drains: bool,
    pub(super) has_calls: bool,
    /// Whether its faults include those that end a link.
    pub(super) ends_links: bool,
    /// Whether a node is sometimes short of memory when a job's request or part arrives.
    pub(super) has_shortages: bool,
    /// Whether the gateway announces a relay window below the largest item.
    pub(super) has_small_gateway: bool,
    pub(super) gateway_max_message: u64,
}

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) at: u64,
    pub(super) caller: usize,
    /// `None` if it is dispatched.
    pub(super) worker: Option<usize>,
    pub(super) handler: Handler,
    /// Whether the caller opens no streams, and reads parts.
    pub(super) is_plain: bool,
    pub(super) timeout: Option<u64>,
    pub(super) returns: Returns,
    pub(super) error: Option<Error>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handler {
    Duplex,
    /// Has one slot, so that its jobs queue.
    Single,
    Output,
}

/// Which of its ends a handler waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Returns {
    Last,
    /// It then drops the reader.
    AfterWriting,
    /// Its writer outlives it.
    AfterReading,
}

/// A handler may pass on the error of a call of its own, which then resembles a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Error {
    Ordinary,
    Unavailable,
    NotFound,
}

/// What the two ends of one stream do.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) sizes: Vec<usize>,
    pub(super) write_time: u64,
    pub(super) read_time: u64,
    pub(super) ending: Ending,
    /// After so many items the reader waits until all other jobs have ended.
    pub(super) stalls_at: Option<usize>,
    pub(super) leaves_at: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Close,
    Drop,
    Reset,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    /// Breaks the host's connections, and allows none for this time.
    Cut(u64),
    /// The host's connections carry nothing more, not even their end.
    Freeze,
    Restart,
    Disconnect(usize),
    Drain,
    /// A burst of ability calls to this app.
    Calls(usize),
    Abort(usize),
    Pause(usize),
    Release(usize),
}

impl Setup {
    pub(super) fn new(rng: &mut Rng) -> Self {
        use OverflowPolicy::{Evict, EvictOffline, Strict, Wait};
        let (has_gateway, is_large) = (rng.one_in(2), rng.one_in(12));
        Self {
            apps: rng.pick(&[2, 2, 3]),
            jobs: rng.pick(&[1, 2, 3, 5, if is_large { 24 } else { 8 }]),
            has_gateway,
            mishaps: (has_gateway && !rng.one_in(3)).then(|| rng.pick(&[12, 40])),
            latency: rng.pick(&[1, 5, 30]),
            bandwidth: rng.pick(&[if is_large { 1000 } else { 50 }, 2000, u64::MAX]),
            overflow: rng.pick(&[EvictOffline, Wait, Evict, Strict]),
            max_count: rng.pick(&[1, 2, 8, 32, 1024, 1024]),
            max_bytes: rng.pick(&[if is_large { 64 << 10 } else { 4 << 10 }, 1 << 30, 1 << 30]),
            memory_max: rng.pick(&[512 << 10, 1 << 20, 1 << 30]),
            max_item: if is_large { 64 << 10 } else { 10_000 },
            window: if is_large {
                8 << 20
            } else {
                rng.pick(&[1024, 1500, 4096])
            },
            has_drains: rng.one_in(3),
            has_calls: rng.one_in(2),
            ends_links: rng.one_in(4),
            has_shortages: false,
            has_small_gateway: false,
            gateway_max_message: 1 << 30,
        }
    }

    pub(super) const fn grace(&self) -> u64 {
        if self.ends_links { 5000 } else { 600_000 }
    }

    pub(super) const fn has_small_caps(&self) -> bool {
        self.max_count < 1024 || self.max_bytes < 1 << 30
    }

    fn other(&self, rng: &mut Rng, app: usize) -> usize {
        (app + 1 + rng.index(self.apps - 1)) % self.apps
    }

    /// Returns faults with their times and hosts, each soon after the submission of a job.
    pub(super) fn faults(
        &self,
        rng: &mut Rng,
        job: usize,
        plan: &Plan,
    ) -> Vec<(u64, usize, Fault)> {
        let mut faults = Vec::new();
        for _ in 0..rng.index(4) {
            let hops = rng.pick(&[4, 20, 100]);
            let (at, app) = (
                plan.at + rng.range(0..=hops * self.latency),
                rng.index(self.apps),
            );
            let host = if self.has_gateway && rng.one_in(4) {
                GATEWAY
            } else {
                app
            };
            let (host, fault) = match rng.index(20) {
                0 | 1 => (plan.caller, Fault::Abort(job)),
                2 | 3 => (plan.caller, Fault::Pause(job)),
                // Nobody could abort a released job for which no worker is left.
                4 if !plan.is_plain && (plan.worker.is_some() || !self.has_drains) => {
                    (plan.caller, Fault::Release(job))
                }
                5 if self.has_drains => (app, Fault::Drain),
                6 | 7 if self.ends_links || host == GATEWAY => (host, Fault::Restart),
                8 if self.ends_links => (app, Fault::Disconnect(self.other(rng, app))),
                9 if self.ends_links => (host, Fault::Cut(self.grace() - 200 + rng.range(0..=400))),
                10 if rng.one_in(3) => {
                    // More than the strikes that mark a message as poison.
                    let period = 20 + 4 * self.latency;
                    faults.extend((1..16).map(|n| (at + n * period, host, Fault::Cut(0))));
                    continue;
                }
                _ => (host, Fault::Cut(rng.pick(&[0, 0, 50, 1500]))),
            };
            faults.push((at, host, fault));
            // The calls must fit in the eighth of the memory that streams leave below the mark for eviction.
            if self.has_calls && job < 5 {
                faults.push((
                    at - 10 + rng.range(0..=40),
                    app,
                    Fault::Calls(self.other(rng, app)),
                ));
            }
        }
        faults
    }
}

impl Plan {
    /// A job with both streams between the first two apps, which starts once they have connected and succeeds.
    pub(super) const fn duplex(caller: usize) -> Self {
        Self {
            at: START,
            caller,
            worker: Some(1 - caller),
            handler: Handler::Duplex,
            is_plain: false,
            timeout: None,
            returns: Returns::Last,
            error: None,
        }
    }

    pub(super) fn new(rng: &mut Rng, setup: &Setup) -> Self {
        let (caller, handler) = (rng.index(setup.apps), rng.pick(&Handler::ALL));
        // Parts are ordinary requests, which the other policies may evict.
        let keeps_parts = setup.overflow == OverflowPolicy::Wait || !setup.has_small_caps();
        let is_plain = handler == Handler::Output && keeps_parts && rng.one_in(2);
        let errors = [Error::Ordinary, Error::Unavailable, Error::NotFound];
        Self {
            at: START + rng.range(0..=20 * setup.latency),
            caller,
            worker: (is_plain || !rng.one_in(3)).then(|| setup.other(rng, caller)),
            handler,
            is_plain,
            timeout: rng.one_in(10).then(|| rng.range(1..=40 * setup.latency)),
            returns: match rng.index(8) {
                0 => Returns::AfterWriting,
                1 => Returns::AfterReading,
                _ => Returns::Last,
            },
            error: rng.one_in(6).then(|| rng.pick(&errors)),
        }
    }
}

impl Handler {
    pub(super) const ALL: [Self; 3] = [Self::Duplex, Self::Single, Self::Output];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Duplex => "duplex",
            Self::Single => "single",
            Self::Output => "output",
        }
    }
}

impl Script {
    /// Equal items, all of which are written and read at once.
    pub(super) fn even(items: usize, size: usize) -> Self {
        Self {
            sizes: vec![size; items],
            write_time: 0,
            read_time: 0,
            ending: Ending::Close,
            stalls_at: None,
            leaves_at: None,
        }
    }

    pub(super) fn new(rng: &mut Rng, setup: &Setup, plan: &Plan) -> Self {
        let (count, scale) = (rng.pick(&[0, 1, 3, 8, 16]), setup.window.min(30_000));
        let size = |rng: &mut Rng| match rng.index(24) {
            // With its CBOR head of 3 bytes, it is at the limit or just above.
            0 if !plan.is_plain => setup.max_item - 3 + rng.index(2),
            // With the length too, it ends within a few bytes of the window.
            1 | 2 => scale - rng.index(12),
            3 | 4 => scale + rng.index(scale),
            5..14 => rng.index(scale / 2),
            _ => rng.index(30),
        };
        Self {
            sizes: (0..count).map(|_| size(rng)).collect(),
            write_time: rng.pick(&[0, 0, 0, 1, 20]),
            read_time: rng.pick(&[0, 0, 0, 3, 60]),
            ending: match rng.index(12) {
                0 => Ending::Drop,
                1 => Ending::Reset,
                _ => Ending::Close,
            },
            // A stalled job keeps its slot, for which others would rightly wait.
            stalls_at: (plan.handler != Handler::Single && rng.one_in(6))
                .then(|| rng.index(count / 2 + 1)),
            leaves_at: (!plan.is_plain && rng.one_in(10)).then(|| rng.index(count + 1)),
        }
    }
}
