//! Holds a job back while a reachable worker is still stopping an attempt of it (specification, 16.3.12).

use std::collections::BTreeSet;

use nacp_proto::AppId;

use super::lifecycle;
use crate::hub::callers::Callers;
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::ids::JobId;
use crate::io::Io;

/// Replaces the jobs of which a worker runs a superseded attempt.
pub(super) fn set_lingering(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    worker: &AppId,
    jobs: &BTreeSet<JobId>,
) {
    end_lingering(io, ledger, placement, callers, worker, &|id| {
        !jobs.contains(&id)
    });
    let until = ledger.clock().after(io, ledger.config().stop_timeout);
    for id in jobs {
        placement.add_lingering(*id, worker, until);
        if ledger.state(*id) == Some(State::Queued) {
            lifecycle::requeue(io, ledger, placement, callers, *id, None);
        }
    }
}

pub(in crate::hub) fn end_lingering(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    worker: &AppId,
    has_stopped: &dyn Fn(JobId) -> bool,
) {
    for id in placement.remove_lingering(worker, has_stopped) {
        if ledger.state(id) == Some(State::Blocked) {
            lifecycle::requeue(io, ledger, placement, callers, id, None);
        }
    }
}
