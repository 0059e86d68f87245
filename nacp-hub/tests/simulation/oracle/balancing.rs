//! Dispatched work finds a free worker, and a refusal ends it only when no worker is left (15.5.8 to 15.5.10).

use super::{Oracle, Run, require};
use crate::history::{End, Entry, Fact, Reply};
use crate::scenario::{Action, Command, Faults, Host, Quirk};

/// How long a job may wait beside a free slot: the turns of three dispatchers, and a few round trips through a gateway.
const MOVE_TIME: u64 = 700;

impl Oracle<'_> {
    pub(super) fn check_waiting(&self, run: &Run<'_>) {
        let is_dispatched = self.scenario.calls[run.call].worker.is_none();
        if !is_dispatched || self.work(run.call).quirk.is_some() || !self.shows_all_slots() {
            return;
        }
        let submitted = self.command(run.call, Command::Submit).unwrap();
        let is_sent =
            |entry: &&Entry| matches!(entry.fact, Fact::Sent { call, .. } if call == run.call);
        let limit = MOVE_TIME + (25 << self.before(run.start).filter(is_sent).count().min(7));
        for worker in self.scenario.cluster.workers {
            let mut free_since = None;
            for entry in &self.history[submitted.seq..=run.start.seq] {
                require(
                    free_since.is_none_or(|since| entry.at <= since + limit),
                    "15.5.8 a job waits while another worker is free",
                    run.start,
                );
                free_since = free_since
                    .or(Some(entry.at))
                    .filter(|_| self.has_slot(worker, run.call, entry));
            }
        }
    }

    /// Returns whether only running handlers hold slots, and every job can move.
    fn shows_all_slots(&self) -> bool {
        let scenario = self.scenario;
        scenario.faults == Faults::None
            && scenario
                .actions
                .iter()
                .all(|(.., it)| matches!(it, Action::Call(_, Command::Submit)))
            && scenario.works.iter().all(|it| {
                it.key.is_none() && it.failures == 0 && it.quirk != Some(Quirk::RespondsEarly)
            })
    }

    fn has_slot(&self, worker: Host, call: usize, after: &Entry) -> bool {
        let cluster = &self.scenario.cluster;
        let busy = self.runs.iter().filter(|run| {
            run.start.host == worker
                && (run.start.seq..run.stop.seq).contains(&after.seq)
                && (cluster.shares_slots || self.work(run.call).name == self.work(call).name)
        });
        cluster.slots.is_none_or(|slots| busy.count() < slots)
    }

    pub(super) fn check_declined(&self, entry: &Entry) {
        let Fact::Finished {
            call,
            reply: Reply::Failed(run),
            ..
        } = entry.fact
        else {
            return;
        };
        let plan = self.scenario.calls[call];
        if plan.worker.is_some()
            || self.work(call).quirk != Some(Quirk::DeclinesAlways)
            || self.command(call, Command::Abort).is_some()
        {
            return;
        }
        let has_declined_once = |worker: &Host| {
            self.runs
                .iter()
                .filter(|run| run.call == call && run.start.host == *worker)
                .count()
                == 1
        };
        require(
            plan.placement.fails_if_declined
                && self.run(run).end == Some(End::Declined)
                && (self.scenario.faults != Faults::None
                    || self.scenario.cluster.workers.iter().all(has_declined_once)),
            "15.5.10 work fails although not every worker has declined it once",
            entry,
        );
    }
}
