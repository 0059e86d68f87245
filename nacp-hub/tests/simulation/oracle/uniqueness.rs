//! When work may run again (invariants 2, 3 and 6).

use super::{Oracle, Run, require};
use crate::history::{End, Entry, Fact};
use crate::scenario::{Action, Command, Faults, Key};

impl Oracle<'_> {
    pub(super) fn check_uniqueness(&self, run: &Run<'_>) {
        require(
            !self.scenario.calls[run.call].is_join,
            "15.3.5 a join starts a job",
            run.start,
        );
        let Some(key) = run.key else {
            return self.check_unkeyed(run);
        };
        let (arrival, _, mode) = self.arrivals(run.request, run.start).next().unwrap();
        for earlier in self
            .runs_before(run.start)
            .filter(|earlier| earlier.key == run.key)
        {
            if earlier.start.host != run.start.host && !self.is_unique_in_group(key) {
                continue;
            }
            require(
                earlier.stop.seq < run.start.seq,
                "15.7.2 a key has two runs at once",
                run.start,
            );
            // After a restart, the wall clock decides whether an outcome answers an unmarked request (15.4.6).
            let may_be_stale = mode.is_none()
                && !earlier.stop.same_process(arrival)
                && self.did(arrival, |action| matches!(action, Action::StepClock { .. }));
            if earlier.end == Some(End::Succeeded)
                && self.has_survived(earlier, run.start)
                && !may_be_stale
                && !self.was_replaced(earlier, run)
            {
                require(
                    !self.is_within_retention(earlier.stop, arrival),
                    "15.7.2 a key runs again although its result is retained",
                    run.start,
                );
            }
        }
        self.check_resubmission(run, key, arrival);
        self.check_failover(run, arrival);
    }

    /// A job that is not idempotent leaves a worker that still runs it only when their link has been dropped.
    fn check_failover(&self, run: &Run<'_>, arrival: &Entry) {
        // A run that began after this request had arrived is the successor, and this one has been restored from a store.
        let mut earlier = self.runs_before(arrival).filter(|it| it.call == run.call);
        let has_overtaken = earlier.any(|earlier| {
            earlier.start.host != run.start.host
                && earlier.stop.seq > run.start.seq
                && run.start.at < earlier.start.at + self.scenario.cluster.grace / 2
        });
        require(
            !has_overtaken || self.scenario.calls[run.call].is_idempotent,
            "15.5.5 a started job moves within the grace period",
            run.start,
        );
    }

    /// Returns whether an unmarked request may have replaced a result that a clock step had made stale.
    fn was_replaced(&self, earlier: &Run<'_>, run: &Run<'_>) -> bool {
        self.did(run.start, |action| matches!(action, Action::StepClock { .. }))
            && self.history[earlier.stop.seq..run.start.seq].iter().any(|entry| {
                matches!(entry.fact, Fact::Received { call, mode: None, .. } if self.shares_job(call, run.call)) && !entry.same_process(earlier.stop)
            })
    }

    /// Returns whether neither exception of 15.5.4 applies to a key.
    fn is_unique_in_group(&self, key: Key) -> bool {
        let calls = || {
            self.scenario
                .calls
                .iter()
                .filter(|call| self.scenario.works[call.work].key == Some(key) && !call.is_join)
        };
        let submitted = |run: &Run<'_>| self.command(run.call, Command::Submit).unwrap();
        let runs = || self.runs.iter().filter(|run| run.key == Some(key));
        let is_simultaneous = runs().any(|a| {
            runs().any(|b| {
                a.start.seq < b.start.seq
                    && !submitted(a).same_process(submitted(b))
                    && submitted(b).seq < a.start.seq
            })
        });
        let has_one_view = self.scenario.faults == Faults::None
            && self.scenario.cluster.config.max_jobs_per_caller > self.scenario.calls.len()
            && calls().all(|call| {
                !call.placement.any_slot && self.scenario.works[call.work].quirk.is_none()
            });
        self.scenario.faults != Faults::Severe
            && calls().all(|call| call.worker.is_none())
            && (!is_simultaneous || has_one_view)
    }

    fn check_resubmission(&self, run: &Run<'_>, key: Key, arrival: &Entry) {
        let accepted = self
            .before(arrival)
            .filter(|entry| entry.fact == Fact::Accepted { call: run.call })
            .last();
        let holder = accepted
            .and_then(|entry| self.last_sent(run.call, entry))
            .map(|(_, worker)| worker);
        let mut failures = 0;
        for earlier in self
            .runs_before(run.start)
            .filter(|earlier| earlier.call == run.call)
        {
            let is_only_worker = self.scenario.faults != Faults::Severe
                || self.scenario.cluster.workers.len() == 1
                || self.scenario.calls[run.call].worker.is_some();
            let is_first = self
                .runs_before(earlier.start)
                .all(|other| other.key != run.key || other.request == earlier.request);
            let caller_knows = is_only_worker
                && is_first
                && holder == Some(earlier.start.host)
                && self.is_committed(earlier, run.start);
            if !earlier.stop.same_process(run.start) && !caller_knows {
                continue;
            }
            // A retry may follow the failure of another caller's job with the key.
            let may_retry = self.runs_before(run.start).any(|other| {
                other.key == run.key && other.call != run.call && other.end != Some(End::Succeeded)
            }) || (!is_only_worker
                && self
                    .runs_before(run.start)
                    .any(|other| other.key == run.key && other.start.host != run.start.host));
            // A stored job that a release could not decode runs again by itself, after its caller was sent a failure.
            let was_undecodable = self
                .runs_before(earlier.start)
                .any(|other| other.call == run.call && other.end == Some(End::Undecodable));
            let is_late_retry =
                was_undecodable && !self.is_within_retention(earlier.stop, run.start);
            require(
                earlier.end != Some(End::Succeeded) || may_retry || is_late_retry,
                "15.7.6 a resubmission repeats finished work",
                run.start,
            );
            failures +=
                u32::from(earlier.end == Some(End::Failed) && !self.was_superseded(key, run.start));
        }
        require(
            failures <= self.scenario.calls[run.call].retries,
            "15.7.6 a job is retried too often",
            run.start,
        );
    }

    fn check_unkeyed(&self, run: &Run<'_>) {
        let call = self.scenario.calls[run.call];
        if call.worker.is_none() && call.is_idempotent {
            return;
        }
        let mut failures = 0;
        for earlier in self
            .runs_before(run.start)
            .filter(|earlier| earlier.call == run.call)
        {
            // A link replays an unacknowledged request to a restarted worker only if it is idempotent (11.3).
            let was_replayed = call.is_idempotent
                && self
                    .arrivals(earlier.request, run.start)
                    .any(|(arrival, ..)| arrival.boot > earlier.start.boot);
            if was_replayed || earlier.end == Some(End::Declined) {
                continue;
            }
            failures += 1;
            let is_retry = matches!(earlier.end, Some(End::Failed | End::Stopped))
                && earlier.stop.seq < run.start.seq
                && failures <= call.retries;
            require(
                is_retry,
                "15.7.3 work that is not idempotent runs twice",
                run.start,
            );
        }
    }
}
