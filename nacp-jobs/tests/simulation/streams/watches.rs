//! Simulation of watches, resumed downloads, and jobs that nobody waits for (specification, 8.5, 17.2.6, 17.5.7, 17.9 and 17.10).
//!
//! A seed gives a [`plan`], which the [`world`] runs. Each [`process`] is a [`client`], a [`server`] or the gateway. They check
//! each event as it happens, and the [`oracle`] checks their state once the faults have stopped.
//!
//! A second sweep adds [`downloads`] to each seed's plan, each with a [`reader`] and a [`writer`], and clients that leave a
//! draining server (4.10).

mod acks;
mod client;
mod downloads;
mod follower;
mod oracle;
mod plan;
mod process;
mod reader;
mod server;
mod shutdown;
mod world;
mod writer;

use std::collections::BTreeMap;

use nacp_test_support::seeds::{Sweep, replayed_seed};

use world::World;

const FULL_SEEDS: u64 = 200;

/// What the seeds must reach for a pass to mean something.
const SITUATIONS: &[&str] = &[
    "skipped value",
    "value beyond the first window",
    "resumed stream",
    "failover",
    "reopened after a drain",
    "reopened after no-route",
    "reopened after peer-gone",
    "reopened after session-lost",
    "longest delay",
    "reset backoff",
    "own error",
    "refused permission",
    "last value",
    "end of the grace period",
    "drain with an offline watcher",
    "slow download",
    "download without credit",
    "abort after a release",
    "abort after a cancel",
    "abort after a stop",
    "queued job",
    "dropped job with a key",
    "job that survives a disconnect",
    "deadline of an offline caller",
    "awaited start",
];

/// What the seeds with downloads must reach.
const DOWNLOAD_SITUATIONS: &[&str] = &[
    "complete download",
    "download with its own error",
    "download that continues at another server",
    "download that continues after a drain",
    "download that continues after a termination",
    "download that continues after peer-gone",
    "download that continues after session-lost",
    "download that continues twice",
    "download that continues after its last item",
    "item taken after its job has ended",
    "item beyond the first window",
    "writer without credit",
    "success at the news of a drain",
    "success at the news of a termination",
    "drain with an offline reader",
    "dropped download",
    "end of the grace period",
    "departure",
    "second departure",
];

/// Later seeds that have found a bug, or reach a rare case.
const RARE_SEEDS: [u64; 2] = [3890, 24624];

#[test]
fn every_seed_brings_its_watches_up_to_date() {
    run_sweep(World::new, &RARE_SEEDS, SITUATIONS);
}

#[test]
fn every_seed_completes_its_resumed_downloads() {
    run_sweep(World::with_downloads, &[], DOWNLOAD_SITUATIONS);
}

fn run_sweep(new: fn(u64, bool) -> World, rare: &'static [u64], situations: &[&str]) {
    if let Some(seed) = replayed_seed() {
        return new(seed, true).run();
    }
    let mut sweep = Sweep::new(FULL_SEEDS, rare);
    let mut reached = BTreeMap::<_, u64>::new();
    for seed in sweep.seeds() {
        let mut world = new(seed, false);
        sweep.run(seed, || world.run());
        for situation in world.scene.reached {
            *reached.entry(situation).or_default() += 1;
        }
    }
    println!("{reached:#?}");
    sweep.assert_passed();
    let mut unreached = situations.to_vec();
    unreached.retain(|it| !reached.contains_key(it));
    assert!(
        !sweep.is_full() || unreached.is_empty(),
        "no seed reaches {unreached:?}"
    );
}

#[test]
fn a_seed_determines_its_records() {
    let worlds = [World::new, World::with_downloads];
    for (new, seed) in worlds
        .into_iter()
        .flat_map(|new| (0..5).map(move |it| (new, it)))
    {
        let [first, second] = [seed; 2].map(|seed| {
            let mut world = new(seed, false);
            world.run();
            (
                world.scene.env.rng.bytes(),
                format!("{:?}", world.scene.attempts),
            )
        });
        assert_eq!(first, second, "seed {seed}");
    }
}
