//! Holds a job back while a reachable worker is still stopping an attempt of it (specification, 16.3.12).

use nacp_jobs::ids::{IdSet, JobId};
use nacp_jobs::io::Io;
use nacp_proto::AppId;

use crate::hub::Hub;
use crate::job::state::State;

impl Hub {
    /// Replaces the jobs of which a worker runs a superseded attempt.
    pub(super) fn set_lingering(&mut self, io: &mut Io, worker: &AppId, jobs: &IdSet<JobId>) {
        self.end_lingering(io, worker, &|id| !jobs.contains(&id));
        let stop_timeout = self.ledger.config().stop_timeout;
        let until = self.ledger.clock().after(io, stop_timeout);
        for id in jobs.iter() {
            self.placement.add_lingering(id, worker, until);
            if self.ledger.state(id) == Some(State::Queued) {
                self.requeue(io, id, None);
            }
        }
    }

    pub(crate) fn end_lingering(
        &mut self,
        io: &mut Io,
        worker: &AppId,
        has_stopped: &dyn Fn(JobId) -> bool,
    ) {
        for id in self.placement.remove_lingering(worker, has_stopped) {
            if self.ledger.state(id) == Some(State::Blocked) {
                self.requeue(io, id, None);
            }
        }
    }
}
