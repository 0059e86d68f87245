//! The plan that a seed generates: topology, user actions and faults.

use std::time::Duration;

use nacp_link::{Admittance, Config};
use nacp_test_support::link::{Dice, Stop, app, ms, secs};

/// A number of a host: its place in the plan, and of its node in the world.
pub(crate) type Host = usize;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    // What users do.
    Request {
        from: Host,
        to: Host,
        work: Duration,
        items: u64,
        limit: Option<Duration>,
        size: usize,
    },
    Signal {
        from: Host,
        to: Host,
    },
    /// Whoever reads it dies, or closes the connection that it came by.
    Poison {
        from: Host,
        to: Host,
        kills: bool,
    },
    Subscribe {
        from: Host,
        to: Host,
    },
    Unsubscribe {
        from: Host,
        to: Host,
    },
    /// Events for everybody who listens there.
    Emit {
        at: Host,
    },
    /// Nobody waits any more for an answer to the oldest request.
    Abandon {
        from: Host,
    },
    Disconnect {
        from: Host,
        to: Host,
    },
    // What breaks.
    Cut {
        a: Host,
        b: Host,
    },
    /// The next `times` connections between the two are cut soon after they come up.
    Flap {
        a: Host,
        b: Host,
        times: u32,
    },
    /// Nothing passes, on new connections neither; what was sent arrives afterwards.
    Silence {
        from: Host,
        to: Host,
        lasts: Duration,
    },
    /// Only the connections of this moment, for ever: a forgotten NAT entry.
    Dead {
        from: Host,
        to: Host,
    },
    /// Whoever reads takes its time for each message.
    Slow {
        from: Host,
        to: Host,
        lasts: Duration,
    },
    Restart {
        host: Host,
        down: Duration,
        how: Stop,
    },
    Pause {
        host: Host,
        lasts: Duration,
    },
}

impl Step {
    pub(crate) const fn lasts(&self) -> Duration {
        match self {
            Self::Silence { lasts, .. } | Self::Slow { lasts, .. } | Self::Pause { lasts, .. } => {
                *lasts
            }
            Self::Restart { down, .. } => *down,
            _ => Duration::ZERO,
        }
    }
}

/// What is the same for all hosts of a plan.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Line {
    pub(crate) delay: Duration,
    /// Messages that a line and the operating systems at its ends hold, without control messages.
    pub(crate) room: usize,
    /// Bytes in a millisecond.
    pub(crate) speed: usize,
}

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) hosts: Vec<Config>,
    pub(crate) gateways: Vec<Host>,
    /// Whether the gateways share their apps.
    pub(crate) has_fabric: bool,
    /// Whether a host may start as a release before `wire` 3.
    pub(crate) has_older: bool,
    /// Who keeps dialling whom.
    pub(crate) dials: Vec<(Host, Host)>,
    pub(crate) line: Line,
    /// Every host's `queue_max_count`.
    pub(crate) cap: usize,
    pub(crate) steps: Vec<(Duration, Step)>,
    /// Whom the hostile neighbour visits; `None` leaves it out.
    pub(crate) neighbour: Option<Host>,
}

/// No step comes later.
const LAST: u64 = 240_000;

/// Every node beats as often.
pub(crate) const HEARTBEAT: Duration = secs(60);

/// What one app may have running, and subscribed, at another.
pub(crate) const MAX_REQUESTS: usize = 100;
pub(crate) const MAX_SUBSCRIPTIONS: usize = 20;

impl Plan {
    pub(crate) fn new(seed: u64) -> Self {
        let dice = &mut Dice::new(seed);
        let gateways = dice.roll(3);
        let count = 2 + gateways + dice.roll(2);
        let first = if dice.one_in(2) { 0 } else { count - 1 };
        let second = (first + 1 + dice.roll(count - 1)) % count;
        let is_gateway = |host| match gateways {
            0 => false,
            1 => host == first,
            _ => host == first || host == second,
        };
        let has_fabric = gateways == 2 && seed % 4 > 1;
        let usual = ms(dice.pick(&[1, 5, 40, 200]));
        // The longest round trip from app to app, over two lines if there is a gateway. Jitter doubles a line's delay.
        let long = ms([2_500, 6_000][(seed / 9 % 2) as usize]);
        let lines = if gateways == 0 { 1 } else { 2 };
        let line = Line {
            delay: if seed % 9 == 4 {
                long / 4 / lines
            } else {
                usual
            },
            room: dice.pick(&[2, 8, 64]),
            speed: dice.pick(&[10, 1000, usize::MAX]),
        };
        let cap = dice.pick(&[2, 4, 8, 64]);
        let grace = secs(dice.pick(&[2, 15, 60, 120]));
        // A large message takes its time, and what is behind it waits.
        let patience = 40 * line.delay + secs(if line.speed < 100 { 60 } else { 0 });
        let hosts = (0..count).map(|host| {
            // Some are less patient than the others.
            let grace = if dice.one_in(4) { secs(10) } else { grace };
            let config = Config::new(app(name(host)));
            // Two in three offer compression.
            let offers = !(seed / 4 + host as u64).is_multiple_of(3);
            (if offers { config.compress() } else { config })
                .is_gateway(is_gateway(host))
                .has_fabric(has_fabric)
                .queue_max_count(cap)
                // One in four stays at `wire` 3.
                .queue_max_bytes(if (seed + host as u64).is_multiple_of(4) {
                    128 << 20
                } else {
                    4 << 30
                })
                .reconnect_grace(grace + patience)
                .heartbeat_interval(Some(HEARTBEAT))
                .max_requests(MAX_REQUESTS)
                .max_subscriptions(MAX_SUBSCRIPTIONS)
                .admittance(Admittance::Ask)
        });
        let hosts = hosts.collect();
        let dials = dials(dice, count, gateways, is_gateway);
        let moments: Vec<_> = (0..1 + dice.roll(5))
            .map(|_| 1_000 + dice.next() % (LAST - 21_000))
            .collect();
        let mut steps: Vec<_> = (0..4 + dice.roll(56))
            .map(|_| {
                let spread = dice.pick(&[20, 300, 3_000, 20_000]);
                let at = ms(dice.pick(&moments) + dice.next() % spread);
                (at, step(dice, count))
            })
            .collect();
        if dice.one_in(8) {
            let (from, to) = pair(dice, count);
            let kills = dice.one_in(2);
            steps.push((ms(moments[0]), Step::Poison { from, to, kills }));
        }
        steps.sort_by_key(|(at, _)| *at);
        let neighbour = Some(dice.roll(count));
        let gateways = (0..count).filter(|host| is_gateway(*host)).collect();
        Self {
            seed,
            hosts,
            gateways,
            has_fabric,
            has_older: true,
            dials,
            line,
            cap,
            steps,
            neighbour,
        }
    }

    /// Whether each connect has a second caller, who knows only the address.
    pub(crate) const fn connects_unnamed(&self) -> bool {
        self.seed % 17 == 6
    }

    /// Whether admissions have principals and expire.
    pub(crate) const fn has_terms(&self) -> bool {
        self.seed % 7 == 5
    }

    /// Whether policies refuse honest apps at times.
    pub(crate) const fn revokes(&self) -> bool {
        self.seed % 5 == 2
    }

    /// Whether no request is marked as idempotent.
    pub(crate) const fn is_at_most_once(&self) -> bool {
        matches!(self.seed % 11, 7 | 8)
    }

    /// From here on nothing breaks any more.
    pub(crate) fn healed(&self) -> Duration {
        let is_poison = |(_, step): &(Duration, Step)| matches!(step, Step::Poison { .. });
        let ends = self.steps.iter().map(|(at, step)| *at + step.lasts());
        let last = ends.max().unwrap_or_default() + secs(1);
        // It is sent again until it has killed often enough.
        let kills = self.steps.iter().any(is_poison);
        last + if kills { secs(300) } else { Duration::ZERO }
    }
}

/// The AppId of a host.
pub(crate) const fn name(host: Host) -> &'static str {
    ["a", "b", "c", "d", "e"][host]
}

/// Two gateways refuse each other, not every app is linked with both, and apps behind a gateway seldom
/// dial each other.
fn dials(
    dice: &mut Dice,
    count: usize,
    gateways: usize,
    is_gateway: impl Fn(Host) -> bool,
) -> Vec<(Host, Host)> {
    let pairs = (0..count).flat_map(|a| (a + 1..count).map(move |b| (a, b)));
    let mut dials = Vec::new();
    for (a, b) in pairs {
        let is_spoke = gateways == 0 || is_gateway(a) || is_gateway(b);
        let is_left_out = if is_spoke {
            is_gateway(a) && is_gateway(b) || gateways == 2 && dice.one_in(5)
        } else {
            !dice.one_in(4)
        };
        if is_left_out {
            continue;
        }
        match dice.roll(3) {
            0 | 1 if is_gateway(a) => dials.push((b, a)),
            0 | 1 if is_gateway(b) => dials.push((a, b)),
            0 => dials.push((a, b)),
            1 => dials.push((b, a)),
            _ => dials.extend([(a, b), (b, a)]),
        }
    }
    dials
}

fn pair(dice: &mut Dice, count: usize) -> (Host, Host) {
    let from = dice.roll(count);
    (from, (from + 1 + dice.roll(count - 1)) % count)
}

fn step(dice: &mut Dice, count: usize) -> Step {
    let (from, to) = pair(dice, count);
    let (a, b, host) = (from, to, from);
    let lasts = ms(dice.pick(&[100, 1_000, 8_000, 15_000, 50_000]) + dice.next() % 500);
    match dice.roll(28) {
        0..=6 => Step::Request {
            from,
            to,
            work: ms(dice.pick(&[0, 5, 500, 20_000])),
            items: dice.next() % 4,
            limit: dice.one_in(8).then_some(lasts),
            size: dice.pick(&[0, 0, 0, 0, 20_000]),
        },
        7..=9 => Step::Signal { from, to },
        10 | 11 => Step::Subscribe { from, to },
        12 => Step::Unsubscribe { from, to },
        13 | 14 => Step::Emit { at: host },
        15 => Step::Disconnect { from, to },
        16 => Step::Abandon { from },
        17 | 18 => Step::Cut { a, b },
        19 => Step::Flap {
            a,
            b,
            times: dice.pick(&[1, 2, 5]),
        },
        20..=22 => Step::Silence { from, to, lasts },
        23 => Step::Dead { from, to },
        24 => Step::Slow { from, to, lasts },
        25 => Step::Restart {
            host,
            down: lasts,
            how: dice.pick(&[Stop::Fin, Stop::Reset, Stop::PowerLoss]),
        },
        _ => Step::Pause { host, lasts },
    }
}
