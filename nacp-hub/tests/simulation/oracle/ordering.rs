//! Queued work starts in order, on a free worker (invariant 4).

use std::collections::BTreeMap;

use super::{Oracle, Run, require};
use crate::history::Fact;
use crate::scenario::{ABILITY, Action, Command, Faults};

impl Oracle<'_> {
    /// A worker starts the jobs of one name in the order of their requests, also after a restart.
    pub(super) fn check_start_order(&self, run: &Run<'_>) {
        let is_delayed = run.start.boot > 4 // Crash suspects may be isolated.
            || run.key.is_some_and(|key| self.was_superseded(key, run.start))
            || self.did(run.start, |action| match action {
                Action::Call(call, Command::Pause | Command::Resume) => self.shares_job(call, run.call),
                Action::RemoveHandler { .. } => true,
                _ => false,
            })
            || self.runs_before(run.start).any(|earlier| earlier.request == run.request && earlier.start.same_process(run.start));
        if is_delayed {
            return;
        }
        let (arrival, ..) = self.arrivals(run.request, run.start).next().unwrap();
        for earlier in self
            .runs_before(run.start)
            .filter(|earlier| earlier.start.same_process(run.start))
        {
            // A stored job holds its slot while its start is committed, and a job without a key may use the next slot sooner.
            let may_overtake = earlier.key.is_none()
                && run.key.is_some()
                && self.scenario.cluster.slots != Some(1);
            if self.work(earlier.call).name == self.work(run.call).name && !may_overtake {
                let (first, ..) = self
                    .arrivals(earlier.request, earlier.start)
                    .last()
                    .unwrap();
                require(
                    first.seq < arrival.seq,
                    "15.7.4 a worker starts jobs out of order",
                    run.start,
                );
            }
        }
    }

    /// A dispatcher sends calls without a key in order, and without faults never more than a worker has slots.
    pub(super) fn check_dispatching(&self) {
        let (mut latest, mut assigned) = (BTreeMap::new(), BTreeMap::new());
        for entry in self.history {
            match entry.fact {
                Fact::Sent { call, worker }
                    if self.scenario.calls[call].worker.is_none()
                        && self.work(call).key.is_none() =>
                {
                    let work = self.work(call);
                    if self.last_sent(call, entry).is_none() {
                        let submitted = self.command(call, Command::Submit).unwrap().seq;
                        require(
                            latest.insert((entry.host, work.name), submitted) < Some(submitted),
                            "15.7.4 a dispatcher sends work out of order",
                            entry,
                        );
                    }
                    if self.scenario.faults == Faults::None
                        && work.name != ABILITY
                        && work.quirk.is_none()
                    {
                        let queue = (entry.host, work.name, worker);
                        assigned.insert(call, queue);
                        let load = assigned.values().filter(|other| **other == queue).count();
                        require(
                            self.scenario
                                .cluster
                                .slots
                                .is_none_or(|slots| load <= slots),
                            "15.7.4 a dispatcher sends work to a busy worker",
                            entry,
                        );
                    }
                }
                Fact::Finished { call, .. }
                | Fact::Did(Action::Call(call, Command::Release | Command::Cancel)) => {
                    assigned.remove(&call);
                }
                _ => {}
            }
        }
    }
}
