//! A gateway that drops what exceeds its buffer for a slow reader (specification, 17.4.7).

use nacp_link::OverflowPolicy;

use super::host::Input;
use super::record::Record;
use super::scenario::{Ending, Handler, Plan, Returns, Script, Setup};
use super::world::World;
use crate::rng::Rng;

const ITEM: usize = 30_000;
const START: u64 = 500;

fn script(items: usize) -> Script {
    Script {
        sizes: vec![ITEM; items],
        write_time: 0,
        read_time: 0,
        ending: Ending::Close,
        stalls_at: None,
        leaves_at: None,
    }
}

/// Prepares an upload or a download to a reader that takes `rate` bytes per millisecond.
fn transfer(mut rng: Rng, items: usize, rate: u64) -> World {
    let mut setup = Setup::new(&mut rng);
    (setup.apps, setup.jobs, setup.has_gateway) = (2, 0, true);
    (setup.mishaps, setup.ends_links) = (None, false);
    (setup.overflow, setup.bandwidth) = (OverflowPolicy::EvictOffline, u64::MAX);
    (setup.max_count, setup.max_bytes, setup.memory_max) = (1024, 1 << 30, 1 << 30);
    (setup.max_item, setup.window) = (64 << 10, 8 << 20);
    let mut job = Record::new(&mut rng, &setup);
    job.plan = Plan {
        at: START,
        caller: 0,
        worker: Some(1),
        handler: Handler::Duplex,
        is_plain: false,
        timeout: None,
        returns: Returns::Last,
        error: None,
    };
    [job.input.script, job.output.script] = rng.pick(&[[0, items], [items, 0]]).map(script);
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
fn a_transfer_through_an_overflowing_gateway_keeps_the_pace_of_its_reader() {
    for seed in 0..60 {
        let mut rng = Rng::new(seed);
        // A short transfer loses its last segments, which no later one reveals.
        let (items, rate) = (rng.pick(&[8, 12, 16, 60]), rng.pick(&[200, 1000]));
        let mut world = transfer(rng, items, rate);
        let took = run_online(&mut world, seed);
        let (bytes, dropped) = ((items * ITEM) as u64, world.env.network.dropped);
        // A marker waits for one round trip through the full buffers.
        let most = (bytes + (128 << 10)) / rate + 500 + 60 * world.env.setup.latency;
        assert!(took <= most, "seed {seed}: {took} ms, above {most}");
        // The first burst may lose most of the stream, but little is lost twice.
        assert!((1..=bytes).contains(&dropped), "seed {seed}: {dropped}");
    }
}

#[test]
fn a_transfer_continues_after_its_segments_and_first_markers_are_all_lost() {
    for seed in 0..30 {
        let mut world = transfer(Rng::new(seed), 100, 1000);
        let from = START + 1000 + 20 * seed;
        world.env.network.full_during = from..from + 1500;
        run_online(&mut world, seed);
    }
}
