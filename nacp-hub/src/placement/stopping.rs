//! Stops and removes attempts, and remembers those that may still be running (specification, 16.3).

use std::time::Duration;

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::wire;
use nacp_link::{Answer, Settlement};
use nacp_proto::{AppId, Payload, Signal, Text};

use super::Placement;
use crate::attempts::{Attempt, Channel, Kind};
use crate::job::blame::Cause;
use crate::job::state::State;
use crate::ledger::Ledger;
use crate::pending::AfterCommit;

const SHED_DELAY: Duration = Duration::from_secs(1);

impl Placement {
    pub(crate) fn set_due(&mut self, id: JobId, due: Option<u64>) {
        if let Some(attempt) = self.attempts.get_mut(id) {
            attempt.due = due;
        }
    }

    /// Returns how much of its worker's outage an attempt gets back, of at most `limit` milliseconds in all.
    pub(crate) fn excuse(&mut self, id: JobId, outage: u64, limit: u64) -> u64 {
        let Some(attempt) = self.attempts.get_mut(id) else {
            return 0;
        };
        let outage = outage.min(limit.saturating_sub(attempt.excused));
        attempt.excused += outage;
        outage
    }

    /// Has a job's worker list its attempts. Returns `false` if the job has no attempt.
    pub(crate) fn request_list(&mut self, id: JobId) -> bool {
        let Some((_, worker)) = self.attempts.with_worker(id) else {
            return false;
        };
        worker.wants_list = true;
        true
    }

    /// Schedules a lease request that lists the attempts which a job's worker must stop. Returns `false` if it cannot stop one.
    pub(crate) fn request_stop(&mut self, id: JobId) -> bool {
        let Some((_, worker)) = self.attempts.with_worker(id) else {
            return false;
        };
        let can_stop = worker.kind == Some(Kind::Leasing);
        worker.wants_list |= can_stop;
        can_stop
    }

    /// Notes that an attempt's request has ended. Returns its worker, and whether the request was a join.
    pub(crate) fn detach(&mut self, id: JobId, settlement: &Settlement) -> Option<(AppId, bool)> {
        let attempt = self.attempts.get_mut(id)?;
        let channel = std::mem::replace(&mut attempt.channel, Channel::Detached);
        if !matches!(settlement, Settlement::Answered(_)) {
            self.scheduler.deliver(&attempt.worker, &mut attempt.claim);
        }
        let is_join = matches!(channel, Channel::Attached { is_join: true, .. });
        Some((attempt.worker.clone(), is_join))
    }

    pub(crate) fn handle_refusal(
        &mut self,
        ledger: &Ledger,
        id: JobId,
        app: &AppId,
        answer: &Answer,
    ) {
        let Some(job) = ledger.job(id) else {
            return;
        };
        let is_full = answer.why() == Some("limit-reached");
        self.scheduler.note_refusal(app, &job.record.name, is_full);
        let mut delay = None;
        if answer.why() == Some("forbidden") {
            tracing::warn!(job = %job.record.name, key = job.record.key.as_str(), worker = %app, "the worker does not let the hub start this job");
            // The refusal may concern only this job, which must not block those behind it.
            delay = Some(ledger.config().lease);
        }
        if let Some(attempt) = self.attempts.get_mut(id) {
            attempt.delay_after = delay;
        }
    }

    /// Delays a service's job that middleware has shed. That may concern only its user, so the replica continues with the others.
    pub(crate) fn handle_shed(&mut self, id: JobId) {
        if let Some(attempt) = self.attempts.get_mut(id) {
            attempt.delay_after = Some(SHED_DELAY);
        }
    }

    pub(crate) fn weigh_suspects(&mut self, ledger: &Ledger, app: &AppId) {
        let is_sent = |id| ledger.state(id) != Some(State::Starting);
        self.attempts.weigh_suspects(app, is_sent);
    }

    /// Resynchronizes the worker of an attempt that is given up. Returns what must follow the commit if it cannot list its attempts.
    pub(crate) fn disown(&mut self, io: &mut Io, id: JobId, name: &Text) -> Option<AfterCommit> {
        let (attempt, worker) = self.attempts.with_worker(id)?;
        let app = &attempt.worker;
        worker.resync(io, app);
        if worker.kind == Some(Kind::Leasing) {
            return None;
        }
        if let Channel::Attached { request, .. } = &attempt.channel
            && !io.is_native(app)
        {
            // A foreign worker cannot be joined. If this fails, the end of the link stops the run.
            let _ = io
                .node
                .signal(io.now, app, &request.0, &Signal::Abort, None);
        }
        let release = AfterCommit::Release(app.clone(), attempt.key.clone(), Some(name.clone()));
        Some(release)
    }

    /// Removes an attempt, and frees its slot.
    pub(crate) fn end_attempt(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        id: JobId,
        cause: Cause,
    ) -> Option<Attempt> {
        let attempt = self.attempts.remove(id)?;
        if let Channel::Attached { request, .. } = &attempt.channel {
            io.abandon(&attempt.worker, request);
        }
        for part in &attempt.parts {
            io.respond(
                &part.receipt,
                Answer::not_ok(wire::SUPERSEDED, Payload::empty()),
            );
        }
        let record = ledger.record(id)?;
        let (slot, now) = ((&attempt.worker, &record.name), ledger.now(io));
        self.note_duration(&record.name, &attempt, cause, now);
        self.scheduler.vacate(
            slot,
            (record.ticket(id), attempt.claim),
            cause.evidence(),
            now,
        );
        Some(attempt)
    }

    /// Call it before giving up an attempt whose worker can say when that has stopped.
    pub(crate) fn expect_lingering(&mut self, io: &Io, ledger: &Ledger, id: JobId) {
        if let Some(attempt) = self.attempts.get(id)
            && ledger.state(id) != Some(State::Starting)
            && io.is_online(&attempt.worker)
            && io.is_native(&attempt.worker)
        {
            let until = ledger.clock().after(io, ledger.config().stop_timeout);
            let worker = attempt.worker.clone();
            self.attempts.lingering.insert(id, &worker, until);
        }
    }

    pub(crate) fn add_lingering(&mut self, id: JobId, worker: &AppId, until: u64) {
        self.attempts.lingering.insert(id, worker, until);
    }

    /// Forgets a worker's superseded attempts that have stopped, and returns their jobs.
    pub(crate) fn remove_lingering(
        &mut self,
        worker: &AppId,
        has_stopped: &dyn Fn(JobId) -> bool,
    ) -> Vec<JobId> {
        self.attempts.lingering.remove(worker, has_stopped)
    }

    pub(crate) fn add_orphan(&mut self, app: AppId, name: Text, key: Text) {
        self.attempts.workers.add_orphan(app, name, key);
    }

    pub(crate) fn release(&mut self, app: AppId, key: Text, running: Option<Text>) {
        self.attempts.workers.release(app, key, running);
    }
}
