//! Checks a history in which the hub's store goes back in time, so that job numbers repeat (specification, 16.6.7).

use nacp_jobs::{AttemptEnd, JobStage};

use crate::history::{Entry, Fact};
use crate::oracle::require;
use crate::scenario::Scenario;

pub(super) fn check(scenario: &Scenario, history: &[Entry]) {
    for entry in history {
        let Fact::HubStored(_, Some(job)) = &entry.fact else {
            continue;
        };
        let logged = job
            .log
            .lines()
            .map(|line| line.split(' ').next().unwrap().parse().unwrap());
        for run in job.checkpoint.map(|(_, run)| run).into_iter().chain(logged) {
            let Fact::Started { call, .. } = history[run].fact else {
                unreachable!("a run is named by its start");
            };
            let work = |call: usize| scenario.calls[call].work;
            require(
                job.call.is_none_or(|creator| work(creator) == work(call)),
                "16.6.7 a job gets the checkpoint or log of another",
                entry,
            );
        }
        if let Some(last) = job.attempts.last().filter(|last| last.end.is_some()) {
            // A handler's error is the name of its run.
            let is_own = last
                .error
                .as_ref()
                .is_some_and(|error| error.parse::<usize>().is_ok());
            require(
                is_own || (job.stage != JobStage::Failed && last.end != Some(AttemptEnd::Failed)),
                "16.6.7 a job pays for a rewind",
                entry,
            );
        }
    }
}
