//! A part waits only for a caller that may return (specification, 15.2.8).

use std::assert_matches;

use super::{CALLER, WORKER, cluster, direct, isolate, with_hub};
use crate::history::{Fact, Reply};
use crate::scenario::{Action, Call, HUBS, Host, Scenario};
use crate::world::World;

/// Returns a job with four parts at a worker and one at a hub, each with its owner.
fn owners() -> [(Scenario, Host); 2] {
    [(cluster(1), WORKER), (with_hub(), HUBS[0])].map(|(mut scenario, owner)| {
        scenario.works[0].has_parts = true;
        scenario.cluster.grace = 20_000;
        let call = Call {
            worker: Some(owner),
            ..direct()
        };
        scenario.submit(100, call);
        (scenario, owner)
    })
}

impl World {
    fn parts(&self) -> Vec<u64> {
        let parts = self.history().iter().filter_map(|entry| match entry.fact {
            Fact::Part {
                step,
                is_repeat: false,
                ..
            } => Some(step),
            _ => None,
        });
        parts.collect()
    }

    /// Returns the second in which the handler saved its last step.
    fn last_step(&self) -> u64 {
        let mut history = self.history().iter();
        let last = history.rfind(|entry| matches!(entry.fact, Fact::Checkpointed { step: 4, .. }));
        last.unwrap().at / 1000
    }
}

#[test]
fn a_job_continues_ten_seconds_after_its_caller_has_left() {
    for (mut scenario, owner) in owners() {
        scenario.at(150, CALLER, Action::Drain { time: 60_000 });
        assert_eq!(scenario.run().last_step(), 10, "{owner}");
    }
}

#[test]
fn a_caller_that_is_offline_or_resubmits_in_time_misses_no_part() {
    for outage in [15_000, 25_000] {
        for (mut scenario, owner) in owners() {
            scenario.at(150, CALLER, isolate(outage));
            let world = scenario.run();
            assert_eq!(world.parts(), [0, 1, 2, 3], "{owner}");
            assert_matches!(world.reply(0), Reply::Ok(_), "{owner}");
        }
    }
}

#[test]
fn a_restored_job_waits_thirty_seconds_for_its_caller() {
    for (outage, is_in_time) in [(25_000, true), (35_000, false)] {
        for (mut scenario, owner) in owners() {
            scenario.at(150, CALLER, isolate(outage));
            scenario.at(160, owner, Action::Crash { time: 100 });
            let world = scenario.run();
            match is_in_time {
                true => assert_eq!(world.parts(), [0, 1, 2, 3], "{owner}"),
                false => assert_eq!(world.last_step(), 30, "{owner}"),
            }
        }
    }
}
