//! The NACP lifecycle, section by section.
//!
//! Every test runs under `OverflowPolicy::Strict`, which follows the lifecycle literally, and under the default policy.
//! `policy.expect(strict, default)` marks each difference.

mod capacity;
mod links;
mod messages;

use nacp_link::{Config, OverflowPolicy};
use nacp_test_support::link::{Hand, World, quiet, secs};

const POLICIES: [Policy; 2] = [Policy::Strict, Policy::Default];

#[derive(Clone, Copy)]
enum Policy {
    Strict,
    Default,
}

impl Policy {
    fn expect<T>(self, strict: T, default: T) -> T {
        match self {
            Self::Strict => strict,
            Self::Default => default,
        }
    }

    fn quiet(self, name: &str) -> Config {
        self.expect(quiet(name).overflow(OverflowPolicy::Strict), quiet(name))
    }

    fn beating(self, name: &str) -> Config {
        self.quiet(name).heartbeat_interval(Some(secs(60)))
    }

    /// Returns the linked nodes `a` and `b` with this count cap, and their connection.
    fn pair(self, cap: usize) -> (World, usize) {
        let mut world = World::with(["a", "b"].map(|name| self.quiet(name).queue_max_count(cap)));
        let wire = world.link(0, 1);
        (world, wire)
    }
}

/// Returns a node at which the scripted app `a` has registered.
fn accepting(config: Config) -> (World, Hand) {
    let mut world = World::with([config]);
    let hand = world.native(0, "a");
    (world, hand)
}
