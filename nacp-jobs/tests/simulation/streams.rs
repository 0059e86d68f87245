//! Simulation of jobs with streams (specification, section 17).
//!
//! A seed gives a [`scenario`], which the [`world`] runs over a [`network`]. Each [`host`] drives an endpoint and the [`ends`] of
//! its [`jobs`]. They fill in the [`record`] of each job, which the [`oracle`] checks. [`openings`], [`windows`], [`early_ends`],
//! [`holds`], [`signals`] and [`violations`] are directed tests with a peer that is driven by [`hand`]. The [`crowd`] has many such
//! peers, some of them hostile. [`departures`], [`restarts`], [`users`] and [`watches`] each run a [`fleet`] of other programs on the
//! same network.

mod aborts;
mod coverage;
mod crowd;
mod departures;
mod early_ends;
mod ends;
mod fleet;
mod holds;
mod host;
mod jobs;
mod losses;
mod network;
mod openings;
mod oracle;
mod record;
mod restarts;
mod scenario;
mod signals;
mod silence;
mod users;
mod violations;
mod watcher;
mod watches;
mod windows;
mod world;

use nacp_test_support::seeds::{Sweep, replayed_seed};
use nacp_test_support::stream_peer::hand;

use crate::FULL_SEEDS;
use world::World;

/// Seeds that have found a bug, or reach a rare case.
const RARE_SEEDS: [u64; 4] = [78, 24846, 75128, 79922];

#[test]
fn every_seed_completes_its_streams() {
    if let Some(seed) = replayed_seed() {
        return World::new(seed, true).run();
    }
    let mut sweep = Sweep::new(FULL_SEEDS, &RARE_SEEDS);
    let mut unreached = coverage::SITUATIONS.to_vec();
    for seed in sweep.seeds() {
        let mut world = World::new(seed, false);
        sweep.run(seed, || world.run());
        let env = &world.env;
        unreached.retain(|(_, matches)| !env.jobs.iter().any(|job| matches(&env.setup, job)));
    }
    sweep.assert_passed();
    let unreached: Vec<_> = unreached.iter().map(|(name, _)| name).collect();
    assert!(
        !sweep.is_full() || unreached.is_empty(),
        "no seed reaches {unreached:?}"
    );
}

#[test]
fn a_seed_determines_its_records() {
    for seed in 0..10 {
        let [first, second] = [seed; 2].map(|seed| {
            let mut world = World::new(seed, false);
            world.run();
            (world.env.rng.bytes(), format!("{:?}", world.env.jobs))
        });
        assert_eq!(first, second, "seed {seed}");
    }
}
