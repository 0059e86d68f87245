//! A request that is repeated after a failure or an abort retries a hub's job (specification, 16.1.11).

use nacp_jobs::{AttemptEnd, JobStage};

use super::{CALLER, WORKER, direct, with_hub};
use crate::history::Fact;
use crate::hub::Stored;
use crate::scenario::{Action, CALLERS, Call, Command, HUBS, Options};
use crate::world::World;

fn at_hub() -> Call {
    Call {
        worker: Some(HUBS[0]),
        ..direct()
    }
}

impl World {
    /// Returns the first job as it was last stored in a stage, and when that was.
    fn stored_as(&self, stage: JobStage) -> (u64, &Stored) {
        let mut history = self.history().iter().rev();
        let found = history.find_map(|entry| match &entry.fact {
            Fact::HubStored(1, Some(job)) if job.stage == stage => Some((entry.at, &**job)),
            _ => None,
        });
        found.unwrap()
    }
}

#[test]
fn a_repeat_of_a_failure_keeps_the_log_and_the_checkpoint_and_takes_the_new_options() {
    let mut scenario = with_hub();
    scenario.works[0].failures = 1;
    scenario.submit(100, at_hub());
    let options = Options {
        delay: Some(3000),
        ..Options::default()
    };
    let repeat = Call {
        caller: CALLERS[1],
        options,
        ..at_hub()
    };
    scenario.submit(2000, repeat);
    let world = scenario.run();
    assert_eq!(world.starts(), [(WORKER, 0), (WORKER, 4)]);
    assert_eq!(world.reply(1), world.result(1));
    let [(_, failed), (_, running), (at, succeeded)] =
        [JobStage::Failed, JobStage::Running, JobStage::Succeeded].map(|it| world.stored_as(it));
    assert!(!failed.log.is_empty() && succeeded.log.starts_with(&failed.log));
    let ends: Vec<_> = succeeded.attempts.iter().map(|it| it.end).collect();
    assert_eq!(ends, [AttemptEnd::Failed, AttemptEnd::Succeeded].map(Some));
    assert_eq!((running.call, at / 1000), (Some(1), 5));
}

#[test]
fn a_repeat_of_an_abort_resumes_from_the_checkpoint() {
    let mut scenario = with_hub();
    scenario.submit(100, at_hub());
    scenario.at(350, CALLER, Action::Call(0, Command::Abort));
    scenario.submit(2000, at_hub());
    let world = scenario.run();
    assert_eq!(world.starts(), [(WORKER, 0), (WORKER, 2)]);
    assert_eq!(world.reply(1), world.result(1));
}
