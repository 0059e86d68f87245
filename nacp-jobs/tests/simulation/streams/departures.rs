//! Simulation of clients that leave a draining server (specification, 4.10).
//!
//! Two hosts take turns as one app behind a proxy. A seed gives a [`plan`] of deploys and of [`requests`] in both directions, which
//! the [`world`] runs. Each [`process`] is a client, or a server with a [`drain`]. Nothing else fails, so a request has almost no
//! excuse. The [`monitor`] of each client derives from its messages when it must depart, and the [`oracle`] checks the requests.

mod drain;
mod monitor;
mod oracle;
mod pace;
mod plan;
mod process;
mod requests;
mod world;

use std::collections::BTreeMap;

use nacp_test_support::seeds::{Sweep, replayed_seed};

pub(super) use pace::Pace;
use world::World;

const FULL_SEEDS: u64 = 200;

/// What the seeds must reach for a pass to mean something.
const SITUATIONS: &[&str] = &[
    "departure at once",
    "departure after the wait",
    "departure after an own request",
    "departure after a served request",
    "departure while serving a watch",
    "longest wait",
    "wait that starts over",
    "return to the same process",
    "move before the exit",
    "client that must have moved",
    "client without the option",
    "request while the client is away",
    "server's request while the client is away",
    "server's request that crosses a departure",
    "exempt: server's request to a client that has moved",
];

#[test]
fn every_seed_leaves_its_draining_servers() {
    if let Some(seed) = replayed_seed() {
        return World::new(seed, true).run();
    }
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    let mut reached = BTreeMap::<_, u64>::new();
    for seed in sweep.seeds() {
        let mut world = World::new(seed, false);
        sweep.run(seed, || world.run());
        for situation in world.scene.reached {
            *reached.entry(situation).or_default() += 1;
        }
    }
    println!("{reached:#?}");
    sweep.assert_passed();
    let mut unreached = SITUATIONS.to_vec();
    unreached.retain(|it| !reached.contains_key(it));
    assert!(
        !sweep.is_full() || unreached.is_empty(),
        "no seed reaches {unreached:?}"
    );
}

#[test]
fn a_seed_determines_its_records() {
    for seed in 0..5 {
        let [first, second] = [seed; 2].map(|seed| {
            let mut world = World::new(seed, false);
            world.run();
            (
                world.scene.env.rng.bytes(),
                format!("{:?}", world.scene.records),
            )
        });
        assert_eq!(first, second, "seed {seed}");
    }
}
