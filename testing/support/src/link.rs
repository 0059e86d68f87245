//! Nodes, wires and one clock.
//!
//! A [`World`] holds nodes and the wires between them, in virtual time. Every message crosses a wire
//! as bytes: what a node gives out is encoded, what it gets is decoded. Nothing moves but in
//! [`World::run`] and [`World::advance_to`]. A deadline that is due at an instant precedes what
//! arrives at that instant; a driver that is late reads before it looks at the clock.

mod fabric;
mod hand;
mod site;
mod text;
mod told;
mod user;
pub mod users;
mod way;
mod wire;

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use nacp_link::{Config, Interest, Node, Token};
use nacp_proto::{AppId, MessageId};

pub use crate::dice::Dice;
pub use fabric::Carried;
pub use hand::{Hand, ack};
pub use site::{Serve, Site};
pub use text::{app, id, payload, text_of};
pub use way::{Bottleneck, CLOSES, Crossing, Intake, KILLS, Way};
pub use wire::{End, Stop, Wire};

/// The wall clock at the start of every world, in milliseconds since 1970.
pub const UNIX_MS: f64 = 1_700_000_000_000.0;

/// The dialling end of a wire.
pub const DIALLER: usize = 0;
/// The accepting end of a wire.
pub const ACCEPTOR: usize = 1;

/// Nodes, the wires between them, and one clock.
#[derive(Debug)]
pub struct World {
    epoch: Instant,
    now: Instant,
    /// The nodes, in the order in which they were added.
    pub sites: Vec<Site>,
    /// The wires, in the order in which they were laid.
    pub wires: Vec<Wire>,
    /// Wires that somebody still holds an end of.
    open: Vec<usize>,
    /// What the fabric has yet to deliver.
    carried: VecDeque<Carried>,
    /// Every control message that a gateway has given to the fabric, including those that it lost.
    pub gossip: Vec<Carried>,
    /// Gateways whose messages the fabric loses, in both directions.
    pub cut_off: HashSet<usize>,
    /// What crossed a wire, in the order in which it left its node.
    pub log: Vec<Crossing>,
    /// Whether the log is kept.
    pub is_logged: bool,
    /// Whether a line of the log describes a good message. Otherwise it only names the type, which is much cheaper.
    pub is_described: bool,
    labels: HashMap<MessageId, String>,
    launched: u64,
    tokens: u64,
}

#[expect(
    clippy::disallowed_methods,
    reason = "std has no other way to an Instant"
)]
fn some_instant() -> Instant {
    Instant::now()
}

/// The defaults without heartbeats.
pub fn quiet(name: &str) -> Config {
    Config::new(app(name)).heartbeat_interval(None)
}

/// So many milliseconds.
pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// So many seconds.
pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

impl World {
    /// A world with a node for each configuration. Every report of theirs is collected.
    pub fn with(configs: impl IntoIterator<Item = Config>) -> Self {
        let epoch = some_instant();
        let mut world = Self {
            epoch,
            now: epoch,
            sites: Vec::new(),
            wires: Vec::new(),
            open: Vec::new(),
            carried: VecDeque::new(),
            gossip: Vec::new(),
            cut_off: HashSet::new(),
            log: Vec::new(),
            is_logged: true,
            is_described: true,
            labels: HashMap::new(),
            launched: 0,
            tokens: 0,
        };
        for (index, config) in configs.into_iter().enumerate() {
            let node = world.build(config, [u8::try_from(index).unwrap(); 32]);
            world.sites.push(Site::new(node));
        }
        world
    }

    fn build(&self, config: Config, seed: [u8; 32]) -> Node {
        let unix_ms = UNIX_MS + self.at().as_secs_f64() * 1000.0;
        let mut node = Node::new(config, self.now, unix_ms, seed).unwrap();
        node.set_interest(Interest::ALL);
        node
    }

    /// A new process in the place of one that was stopped.
    pub fn boot(&mut self, site: usize, config: Config, seed: [u8; 32]) {
        let node = self.build(config, seed);
        self.sites[site].reborn(node);
    }

    /// The process of a node dies without a word, and starts again: its wires end, its memory goes.
    pub fn restart(&mut self, site: usize, config: Config, seed: [u8; 32]) {
        self.stop(site, Stop::Reset);
        self.boot(site, config, seed);
    }

    pub fn now(&self) -> Instant {
        self.now
    }

    /// Time since the world began.
    pub fn at(&self) -> Duration {
        self.now - self.epoch
    }

    pub fn node(&mut self, site: usize) -> &mut Node {
        self.sites[site].node()
    }

    pub fn app_of(&self, site: usize) -> AppId {
        self.sites[site].node.app_id().clone()
    }

    pub fn token(&mut self) -> Token {
        self.tokens += 1;
        Token(self.tokens)
    }

    /// Everything that is due at this instant.
    pub fn run(&mut self) {
        for turn in 0.. {
            assert!(turn < 1_000_000, "the world does not come to rest");
            self.drain();
            let is_moving = self.fire(Instant::eq)
                || self.carry()
                || self.convey()
                || self.fire(|due, now| due < now);
            if !is_moving {
                return;
            }
        }
    }

    /// Goes to the next instant at which something is due, but no further than `at`, and runs it.
    /// Whether there may be more on the way.
    pub fn tick_to(&mut self, at: Duration) -> bool {
        let target = self.epoch + at;
        let next = self.next_due().map_or(target, |next| next.min(target));
        self.now = next.max(self.now);
        self.run();
        self.now < target
    }

    /// Goes to a time since the world began, and runs everything on the way and at it.
    pub fn advance_to(&mut self, at: Duration) {
        assert!(at >= self.at(), "time does not go back");
        self.run();
        while self.tick_to(at) {}
    }

    pub fn advance(&mut self, by: Duration) {
        self.advance_to(self.at() + by);
    }

    /// Goes to a time without running anything on the way: every driver is late.
    pub fn oversleep_to(&mut self, at: Duration) {
        self.now = self.epoch + at;
    }

    /// The next deadline or arrival.
    fn next_due(&self) -> Option<Instant> {
        let timers = self.sites.iter().filter_map(Site::deadline);
        let arrival = self.next_arrival().map(|(at, ..)| at);
        timers.chain(arrival).min()
    }

    /// Lets one node look at the clock, if it has a deadline of this kind.
    fn fire(&mut self, is_due: impl Fn(&Instant, &Instant) -> bool) -> bool {
        let now = self.now;
        let due = |site: &&mut Site| site.deadline().is_some_and(|due| is_due(&due, &now));
        let Some(site) = self.sites.iter_mut().find(due) else {
            return false;
        };
        site.node().handle_timeout(now);
        let rest = site.node.poll_timeout();
        assert!(
            rest.is_none_or(|due| due > now),
            "{rest:?} is due after its handle_timeout"
        );
        true
    }
}
