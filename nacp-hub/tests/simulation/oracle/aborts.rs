//! An abort is final (invariant 5).

use nacp_link::LinkState;
use nacp_proto::MessageId;

use super::{Oracle, Run, require};
use crate::history::{Entry, Fact};
use crate::scenario::Faults;
use crate::stored::Record;

impl Oracle<'_> {
    pub(super) fn check_aborts(&self, entry: &Entry) {
        match &entry.fact {
            Fact::AbortConfirmed { call } => self.check_confirmed(entry, *call),
            Fact::Aborted(request) => self.check_not_revived(entry, request),
            _ => {}
        }
    }

    /// Once `abort` has succeeded, the call's job has been interrupted and does not start.
    fn check_confirmed(&self, entry: &Entry, index: usize) {
        let call = self.scenario.calls[index];
        // A failover leaves a run behind, which stops only when its worker is reachable again. Then the next worker confirms.
        let may_be_left_behind = call.worker.is_none()
            && match self.work(index).key {
                Some(_) => self.scenario.faults == Faults::Severe,
                None => call.is_idempotent,
            };

        let has_joined = |run: &Run<'_>| {
            self.scenario.calls[run.call].work == call.work
                && self.before(entry).any(|arrival| {
                    matches!(&arrival.fact, Fact::Received { call, request, .. } if *call == index && self.arrivals(request, run.start).next().is_none())
                        && arrival.same_process(run.start)
                        && arrival.seq > run.start.seq
                })
        };
        for run in self
            .runs
            .iter()
            .filter(|run| run.stop.seq > entry.seq && (run.call == index || has_joined(run)))
        {
            let was_lost = self.before(entry).any(|link| {
                link.host == entry.host
                    && matches!(
                        link.fact,
                        Fact::Link(_, LinkState::Offline | LinkState::Dropped)
                    )
            });
            let has_moved = self.before(entry).any(|sent| {
                matches!(sent.fact, Fact::Sent { call, worker } if call == index && worker != run.start.host)
            });
            if (may_be_left_behind && was_lost && has_moved) || self.was_refused(run) {
                continue;
            }
            let is_interrupted = self.before(entry).any(|earlier| matches!(earlier.fact, Fact::Interrupted { run: name, .. } if name == run.start.seq));
            require(
                is_interrupted,
                "15.7.5 a job runs after its abort was confirmed",
                run.start,
            );
        }
    }

    /// Returns whether the job was refused for a write that had taken effect, and was then restored (15.4.2).
    fn was_refused(&self, run: &Run<'_>) -> bool {
        let is_stored = |entry: &&Entry| matches!(&entry.fact, Fact::Stored(_, Record::Unfinished { request, .. }) if request == run.request);
        let report = self
            .history
            .iter()
            .skip_while(|entry| !is_stored(entry))
            .find(|entry| !matches!(entry.fact, Fact::Stored(..)));
        report.is_some_and(|entry| {
            matches!(entry.fact, Fact::Written { is_ok: false, .. })
                && !entry.same_process(run.start)
        })
    }

    /// While a worker retains an abort, only an unmarked request starts the key there.
    fn check_not_revived(&self, entry: &Entry, request: &MessageId) {
        let Some(key) = self
            .arrivals(request, entry)
            .next()
            .and_then(|(_, call, _)| self.work(call).key)
        else {
            return;
        };
        let Some(run) = self.runs.iter().find(|run| {
            run.start.seq > entry.seq && run.start.host == entry.host && run.key == Some(key)
        }) else {
            return;
        };
        let is_durable = match self.has_store(entry.host) {
            true => self
                .commits(entry.host, key, run.start)
                .any(|(commit, record)| {
                    commit.seq > entry.seq
                        && commit.same_process(entry)
                        && self.is_acknowledged(commit)
                        && matches!(
                            record,
                            Record::Aborted
                                | Record::Unfinished {
                                    is_aborted: true,
                                    ..
                                }
                        )
                }),
            false => run.start.same_process(entry),
        };
        let is_explicit = self.history[..run.start.seq].iter().any(|arrival| {
            matches!(&arrival.fact, Fact::Received { call, mode: None, request: id } if id != request && self.shares_job(*call, run.call) && !self.scenario.calls[*call].is_join)
                && arrival.host == entry.host && arrival.at >= entry.at
        });
        // A later outcome evicts the abort, which leaves no key (15.3.14).
        let mut later = self.history[entry.seq + 1..run.start.seq].iter();
        let may_be_evicted = self.scenario.cluster.evicts()
            && later.any(|it| {
                it.host == entry.host && matches!(it.fact, Fact::Ended { .. } | Fact::Aborted(_))
            });
        if is_durable && !may_be_evicted && self.is_within_retention(entry, run.start) {
            require(is_explicit, "15.7.5 an aborted job is revived", run.start);
        }
    }
}
