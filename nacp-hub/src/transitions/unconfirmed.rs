//! Finds out which worker, if any, an earlier run of the hub has sent a reserved job to (specification, 16.3.15).
//!
//! Until then the attempt counts as that of the first candidate that has not listed its attempts, so that leases, limits and
//! signals apply as to any other. Such a worker is sent nothing. Others see the job as queued.

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_link::Answer;
use nacp_proto::AppId;

use crate::hub::Hub;
use crate::job::blame::Cause;
use crate::job::reservation::Candidate;
use crate::job::state::Input;
use crate::storage::format::job_of_attempt;

const UNCONFIRMED: &str = "the hub restarted, and no worker confirmed the start";

impl Hub {
    /// Notes that a worker has listed an attempt key, or reported for it.
    pub(crate) fn confirm_attempt(&mut self, io: &mut Io, app: &AppId, key: &str) {
        if !self.placement.attempts().unconfirmed.is_empty()
            && let Some(id) = job_of_attempt(key)
            && self.placement.attempt(id).is_some_and(|it| it.key == key)
            && let Some(record) = self.ledger.record(id)
            && let Some(worker) = record
                .reservation
                .as_ref()
                .and_then(|it| it.candidate(app).cloned())
            && !nacp_jobs::service::has_lost_right(io, app, &record.name)
        {
            if let Some(mut record) = self.ledger.edit(id) {
                record.reservation = None;
            }
            self.move_attempt(io, id, worker);
            self.apply(io, id, Input::Send);
        }
    }

    /// Notes that a worker has none of the attempts that are still unconfirmed.
    pub(super) fn rule_out_worker(&mut self, io: &mut Io, app: &AppId) {
        for id in self.placement.attempts().unconfirmed.clone() {
            self.rule_out_candidates(io, id, &|it| it.app == *app);
        }
    }

    /// Stops waiting for the worker that an unconfirmed attempt counts against.
    pub(super) fn give_up_candidate(&mut self, io: &mut Io, id: JobId, cause: Cause) {
        let Some(Candidate { app, via_gateway }) = self.placement.current_candidate(id) else {
            return;
        };
        // The others have been silent for as long, but a gateway's outage excuses those behind it.
        let is_lost =
            |it: &Candidate| matches!(cause, Cause::Lost(_)) && (via_gateway || !it.via_gateway);
        let is_out = |it: &Candidate| it.app == app || is_lost(it);
        self.rule_out_candidates(io, id, &is_out);
    }

    fn rule_out_candidates(&mut self, io: &mut Io, id: JobId, is_out: &dyn Fn(&Candidate) -> bool) {
        let record = self.ledger.record(id);
        let reservation = record.and_then(|it| it.reservation.as_ref());
        if !reservation.is_some_and(|it| it.workers.iter().any(is_out)) {
            return;
        }
        let next = self.ledger.edit(id).and_then(|mut record| {
            let workers = &mut record.reservation.as_mut()?.workers;
            workers.retain(|it| !is_out(it));
            workers.first().cloned()
        });
        match next {
            Some(next) => self.move_attempt(io, id, next),
            None => self.end_attempt(io, id, Cause::HandedOver, Answer::failed(UNCONFIRMED)),
        }
    }

    fn move_attempt(&mut self, io: &Io, id: JobId, to: Candidate) {
        let now = self.ledger.now(io);
        let Some(mut record) = self.ledger.edit(id) else {
            return;
        };
        record.via_gateway = to.via_gateway;
        if let Some(last) = record.attempts.last_mut() {
            last.worker = to.app.clone();
        }
        self.placement.move_attempt(id, &record, to.app, now);
    }
}
