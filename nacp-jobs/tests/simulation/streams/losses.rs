//! A gateway that drops what exceeds its buffer for a slow reader (specification, 17.4.7).

use nacp_link::OverflowPolicy;

use super::host::Input;
use super::record::Record;
use super::scenario::{Plan, START, Script, Setup};
use super::world::World;
use crate::rng::Rng;

const ITEM: usize = 30_000;
/// A largest message that is no sign of a small gateway.
const LARGE: u64 = 16 << 20;

/// Prepares an upload or a download to a reader that takes `rate` bytes per millisecond.
fn transfer(mut rng: Rng, items: usize, rate: u64, max_message: u64) -> World {
    let mut setup = Setup::new(&mut rng);
    (setup.apps, setup.jobs, setup.has_gateway) = (2, 0, true);
    (setup.mishaps, setup.ends_links) = (None, false);
    (setup.overflow, setup.bandwidth) = (OverflowPolicy::EvictOffline, u64::MAX);
    (setup.max_count, setup.max_bytes, setup.memory_max) = (1024, 1 << 30, 1 << 30);
    (setup.max_item, setup.window) = (LARGE as usize, 8 << 20);
    setup.gateway_max_message = max_message;
    let mut job = Record::new(&mut rng, &setup);
    job.plan = Plan::duplex(0);
    let counts = rng.pick(&[[0, items], [items, 0]]);
    [job.input.script, job.output.script] = counts.map(|items| Script::even(items, ITEM));
    let mut world = World::of(setup, rng, false);
    world.env.network.slow_readers = Some(rate);
    world.env.wake(START, 0, Input::Submit(0));
    world.env.jobs.push(job);
    world
}

/// Returns the milliseconds that the job took.
fn run_online(world: &mut World, seed: u64) -> u64 {
    world.run();
    assert_eq!(world.env.first_offline[..2], [None, None], "seed {seed}");
    assert!(world.env.jobs[0].has_succeeded(), "seed {seed}");
    world.env.jobs[0].seen.finished_at.unwrap() - START
}

#[test]
#[ignore = "slow"]
fn a_transfer_through_an_overflowing_gateway_keeps_the_pace_of_its_reader() {
    for (seed, max_message) in (0..60).flat_map(|seed| [(seed, 64 << 10), (seed, LARGE)]) {
        let mut rng = Rng::new(seed);
        // A short transfer loses its last segments, which no later one reveals.
        let (items, rate) = (rng.pick(&[8, 12, 16, 60]), rng.pick(&[200, 1000]));
        let mut world = transfer(rng, items, rate, max_message);
        let took = run_online(&mut world, seed);
        let (bytes, dropped) = ((items * ITEM) as u64, world.env.network.dropped);
        // A marker waits for one round trip through the full buffers.
        let most = (bytes + (128 << 10)) / rate + 500 + 60 * world.env.setup.latency;
        assert!(took <= most, "seed {seed}: {took} ms, above {most}");
        // The first burst may lose most of the stream, but little is lost twice.
        let lost = u64::from(max_message == LARGE)..=bytes;
        assert!(lost.contains(&dropped), "seed {seed}: {dropped}");
    }
}

#[test]
#[ignore = "slow"]
fn a_transfer_continues_after_its_segments_and_first_markers_are_all_lost() {
    for seed in 0..60 {
        let max_message = if seed < 30 { 64 << 10 } else { LARGE };
        let mut world = transfer(Rng::new(seed), 100, 1000, max_message);
        let from = START + 1000 + 20 * (seed % 30);
        world.env.network.full_during = from..from + 1500;
        run_online(&mut world, seed);
    }
}

/// A call that the gateway dropped among the segments would wait for an ACK timeout.
#[test]
#[ignore = "slow"]
fn a_transfer_does_not_overflow_a_small_gateway_that_announces_no_window() {
    // With 1 MiB of memory, it takes messages of an eighth of that, and drops beyond three eighths (6.2.6).
    for seed in 0..30 {
        let mut rng = Rng::new(seed);
        let rate = rng.pick(&[200, 1000]);
        let mut world = transfer(rng, 60, rate, 128 << 10);
        world.env.network.spare_memory = 320 << 10;
        run_online(&mut world, seed);
        assert_eq!(world.env.network.dropped, 0, "seed {seed}");
    }
}

#[test]
fn a_stream_of_small_items_continues_after_a_flight_of_the_most_segments_is_lost() {
    for seed in 0..10 {
        let mut world = transfer(Rng::new(seed), 2000, 1000, LARGE);
        let job = &mut world.env.jobs[0];
        for script in [&mut job.input.script, &mut job.output.script] {
            script.sizes.fill(1);
            script.write_time = 1;
        }
        world.env.network.full_during = START + 500..START + 2000;
        run_online(&mut world, seed);
        // Each of the 248 segments has a header of 25 bytes.
        assert!(world.env.network.dropped > 248 * 25, "seed {seed}");
    }
}
