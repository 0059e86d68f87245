//! What a worker's arrival, silence and list of attempts mean for its jobs (specification, 16.2).

use nacp_jobs::ids::{IdSet, JobId};
use nacp_jobs::io::Io;
use nacp_jobs::wire::Held;
use nacp_jobs::{Directory, service};
use nacp_link::{LinkChange, LinkState, Settlement};
use nacp_proto::AppId;

use super::ending::NOT_STARTED;
use crate::hub::Hub;
use crate::job::state::State;
use crate::pending::AfterCommit;
use crate::placement::Listing;

impl Hub {
    pub(crate) fn handle_member(&mut self, io: &mut Io, directory: &Directory, app: &AppId) {
        if !self
            .placement
            .handle_member(io, &self.ledger, directory, app)
        {
            return;
        }
        let is_absent = directory.get(app).is_none();
        if is_absent {
            self.end_lingering(io, app, &|_| true);
        }
        for id in self.placement.attempts_of(app) {
            let Some(job) = self.ledger.job(id) else {
                continue;
            };
            if service::has_lost_right(io, app, &job.record.name) {
                self.placement.expect_lingering(io, &self.ledger, id);
                self.hand_over(io, id, "the worker may no longer run this job");
            } else if is_absent && job.state() == State::Starting {
                self.hand_over(io, id, NOT_STARTED);
            }
        }
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, change: &LinkChange) {
        let app = &change.app;
        if change.state == LinkState::Online {
            self.callers.readers.unblock(io, app);
        } else {
            self.placement
                .relay_all_parts(io, &self.ledger, &mut self.callers);
        }
        self.placement.handle_link(io, change);
        if change.cause == nacp_link::Cause::Unregistered {
            for id in self.placement.attempts_of(app) {
                self.hand_over(io, id, "the worker shut down");
            }
        }
    }

    /// Leases count ticks, not time, so a hub that was suspended does not blame its workers.
    pub(crate) fn handle_lease_tick(&mut self, io: &mut Io, directory: &Directory) {
        let ends_lease = self.timers.handle_tick(io);
        for app in self.placement.attempts().workers.apps() {
            if self
                .placement
                .handle_tick(io, &self.ledger, directory, &app)
            {
                self.end_lingering(io, &app, &|_| true);
                self.placement.weigh_suspects(&self.ledger, &app);
                for id in self.placement.attempts_of(&app) {
                    let reason = "the worker was unreachable for longer than the lease";
                    self.lose_attempt(io, id, reason);
                }
            }
        }
        for id in self.placement.take_unsaved_progress() {
            self.ledger.save(id);
        }
        self.placement.end_isolations(io, &self.ledger);
        if ends_lease {
            self.save_run_time(io);
        }
    }

    pub(crate) fn handle_lease_settled(
        &mut self,
        io: &mut Io,
        app: &AppId,
        is_listed: bool,
        settlement: &Settlement,
    ) {
        let Some((listing, outage)) =
            self.placement
                .handle_lease(io, &self.ledger, app, is_listed, settlement)
        else {
            return;
        };
        match listing {
            Listing::Omitted => {}
            Listing::Complete(held) => {
                let running = self.reconcile_attempts(io, app, held);
                self.set_lingering(io, app, &running);
            }
            Listing::Unsupported => {
                self.reconcile_attempts(io, app, Vec::new());
                self.placement.stop_orphans(io, app);
            }
        }
        self.review_timeouts(io, app, outage);
    }

    /// Releases the listed attempts that are not current, and returns the jobs of those that are still running.
    fn reconcile_attempts(&mut self, io: &mut Io, app: &AppId, held: Vec<Held>) -> IdSet<JobId> {
        for held in &held {
            self.confirm_attempt(io, app, &held.key);
        }
        self.rule_out_worker(io, app);
        let (keys, jobs) = self.placement.reconcile(io, &self.ledger, app, held);
        for key in keys {
            self.ledger
                .after_commit(AfterCommit::Release(app.clone(), key, None));
        }
        jobs
    }
}
