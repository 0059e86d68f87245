//! Each outcome of a call has a cause (invariants 8, 11 and 12).

use nacp_link::Undelivered;

use super::{Oracle, require};
use crate::history::{End, Entry, Fact, Reply};
use crate::scenario::{Action, Command, Faults, GATEWAYS};

impl Oracle<'_> {
    pub(super) fn check_outcome(&self, entry: &Entry) {
        let Fact::Finished {
            call: index,
            ref reply,
            ..
        } = entry.fact
        else {
            return;
        };
        let call = self.scenario.calls[index];
        match reply {
            Reply::Ok(run) | Reply::Failed(run) => {
                let run = self.run(*run);
                let is_own = self.shares_job(index, run.call)
                    && (call.is_join || self.scenario.calls[run.call].work == call.work);
                require(
                    is_own,
                    "15.7.11 a call receives the outcome of another argument",
                    entry,
                );
                require(
                    matches!(reply, Reply::Ok(_)) == (run.end == Some(End::Succeeded)),
                    "15.7.8 an outcome is altered",
                    entry,
                );
                if run.end == Some(End::Failed) && self.command(index, Command::Abort).is_none() {
                    require(
                        self.requests(index) > call.retries,
                        "15.3.8 a failure is not retried",
                        entry,
                    );
                }
            }
            Reply::Error(kind) => self.check_error(entry, index, kind),
            Reply::Unanswered(reason) => require(
                self.may_be_unanswered(entry, index, *reason),
                "15.3.8 a call is given up without cause",
                entry,
            ),
            Reply::NoWorker => require(
                call.placement.now_or_never,
                "15.5.1 a call does not wait for a worker",
                entry,
            ),
        }
    }

    fn requests(&self, index: usize) -> u32 {
        self.history
            .iter()
            .filter(|entry| matches!(entry.fact, Fact::Sent { call, .. } if call == index))
            .count() as u32
    }

    fn check_error(&self, entry: &Entry, index: usize, kind: &str) {
        let (call, calls, faults) = (
            self.scenario.calls[index],
            &self.scenario.calls,
            self.scenario.faults,
        );
        let has_cause = match kind {
            "key-in-use" => {
                let has_rival = (0..calls.len())
                    .any(|other| self.shares_job(index, other) && calls[other].work != call.work);
                return require(has_rival, "15.7.11 an equal argument is refused", entry);
            }
            "limit-reached" => {
                let own = (0..calls.len()).filter(|other| {
                    calls[*other].caller == call.caller && self.work(*other).key.is_some()
                });
                return require(
                    own.count() > self.scenario.cluster.config.max_jobs_per_caller,
                    "15.7.12 a caller is refused for the jobs of others",
                    entry,
                );
            }
            "not-found" if !call.is_join => {
                call.worker.is_some()
                    && self.did(entry, |action| {
                        matches!(action, Action::RemoveHandler { .. })
                    })
            }
            "expired" if self.may_be_evicted(entry, index) => true,
            // A restarted worker no longer knows that it has had the job.
            "unknown-here" => {
                self.may_be_evicted(entry, index)
                    && (self.before(entry)).any(|it| matches!(it.fact, Fact::Exited(_)))
            }
            "not-found" | "expired" => return self.check_forgotten(entry, index),
            "aborted" => self.before(entry).any(|earlier| match &earlier.fact {
                Fact::Did(Action::Call(other, Command::Abort)) => *other == index,
                Fact::Aborted(request) => self
                    .arrivals(request, earlier)
                    .any(|(_, other, _)| self.shares_job(index, other)),
                _ => false,
            }),
            "bad-argument" => self.did(entry, |action| matches!(action, Action::BadRelease { .. })),
            "quarantined" => matches!(faults, Faults::Poison | Faults::Severe),
            "unavailable" => call.worker.is_some() && faults != Faults::None,
            _ => false,
        };
        require(has_cause, "15.3.7 a call fails without cause", entry);
    }

    /// Returns whether a job with the call's key has ended at a worker that evicts outcomes.
    fn may_be_evicted(&self, entry: &Entry, call: usize) -> bool {
        let has_ended = |earlier: &Entry| match &earlier.fact {
            Fact::Ended { run, .. } => self.shares_job(call, self.run(*run).call),
            Fact::Did(Action::Call(other, Command::Abort)) => self.shares_job(call, *other),
            _ => false,
        };
        self.scenario.cluster.evicts() && self.before(entry).any(has_ended)
    }

    fn check_forgotten(&self, entry: &Entry, call: usize) {
        let (sent, worker) = self.last_sent(call, entry).unwrap();
        let key = self.work(call).key.unwrap();
        let is_retained = self.runs_before(sent).any(|run| {
            run.key == Some(key)
                && run.start.host == worker
                && (run.end == Some(End::Succeeded)
                    || (run.end == Some(End::Failed) && !self.scenario.cluster.evicts()))
                && self.has_survived(run, entry)
                && self.is_within_retention(run.stop, entry)
        });
        require(
            !is_retained || self.was_superseded(key, entry),
            "15.7.8 a retained outcome cannot be read",
            entry,
        );
        if !self.scenario.calls[call].is_join {
            let arrivals: Vec<_> = self.before(entry).filter(|earlier| matches!(earlier.fact, Fact::Received { call: found, .. } if found == call)).collect();
            let may_have_expired = |first: &&Entry| {
                let is_remembered = self.has_store(first.host)
                    || arrivals
                        .iter()
                        .any(|later| later.seq > first.seq && later.same_process(first));
                is_remembered
                    && (!self.is_within_retention(first, entry) || self.was_superseded(key, entry))
            };
            require(
                arrivals.iter().any(may_have_expired),
                "15.3.8 a job expires instead of being resubmitted",
                entry,
            );
        }
    }

    fn may_be_unanswered(&self, entry: &Entry, index: usize, reason: Undelivered) -> bool {
        let (call, faults) = (self.scenario.calls[index], self.scenario.faults);
        let elapsed = entry.at - self.command(index, Command::Submit).unwrap().at;
        match reason {
            Undelivered::Timeout => call.timeout.is_some_and(|timeout| timeout <= elapsed),
            Undelivered::Terminated => self.before(entry).any(|earlier| {
                matches!(earlier.fact, Fact::Did(Action::Drain { .. }))
                    && earlier.same_process(entry)
            }),
            Undelivered::PeerGone if call.max_away.is_some_and(|limit| limit <= elapsed) => true,
            Undelivered::Poisoned => matches!(faults, Faults::Poison | Faults::Severe),
            _ if call.worker.is_none()
                && (self.work(index).key.is_some() || call.is_idempotent) =>
            {
                let has_lost_worker = faults == Faults::Poison
                    || self.before(entry).any(|earlier| match earlier.fact {
                        Fact::Did(Action::Drain { .. }) => GATEWAYS.contains(&earlier.host),
                        Fact::Did(action) => !matches!(action, Action::Call(..)),
                        _ => false,
                    });
                has_lost_worker && self.requests(index) >= self.scenario.cluster.config.max_attempts
            }
            _ => self.work(index).key.is_none() && faults != Faults::None,
        }
    }
}
