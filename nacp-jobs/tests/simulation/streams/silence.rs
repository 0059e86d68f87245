//! A connection that goes silent during a transfer (specification, 17.4.6).

use super::host::Input;
use super::record::Record;
use super::scenario::{Fault, Plan, Script, Setup};
use super::world::World;
use crate::rng::Rng;

/// The pause, the hosts' ACK timeout, and the time between two items.
const LIMIT: u64 = 2500 + 5000 + 50;

fn script(items: usize) -> Script {
    Script {
        write_time: 50,
        ..Script::even(items, 1)
    }
}

#[test]
fn both_sides_notice_silence_during_a_transfer() {
    for seed in 0..100 {
        let mut rng = Rng::new(seed);
        let mut setup = Setup::new(&mut rng);
        (setup.apps, setup.jobs, setup.mishaps, setup.ends_links) = (2, 0, None, true);
        let (mut job, caller) = (Record::new(&mut rng, &setup), rng.index(2));
        job.plan = Plan::duplex(caller);
        [job.input.script, job.output.script] =
            rng.pick(&[[0, 200], [200, 0], [200, 200]]).map(script);
        let (at, frozen) = (rng.range(2000..=4000), rng.index(2));
        let mut world = World::of(setup, rng, false);
        world.env.wake(job.plan.at, caller, Input::Submit(0));
        world.env.wake(at, frozen, Input::Fault(Fault::Freeze));
        world.env.jobs.push(job);
        world.run();
        let expected = at..=at + LIMIT + 2 * setup.latency;
        let noticed = &world.env.first_offline[..2];
        assert!(
            noticed
                .iter()
                .all(|it| it.is_some_and(|it| expected.contains(&it))),
            "17.4.6 silence goes unnoticed: seed {seed}, {noticed:?} for {expected:?}"
        );
    }
}
