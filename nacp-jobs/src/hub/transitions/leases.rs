//! What a worker's arrival, silence and list of attempts mean for its jobs (specification, 16.2).

use std::collections::BTreeSet;

use nacp_link::{LinkChange, LinkState, Settlement};
use nacp_proto::AppId;

use super::ending::{self, NOT_STARTED};
use super::{lingering, starting, timeouts, unconfirmed};
use crate::directory::Directory;
use crate::hub::callers::Callers;
use crate::hub::job::state::State;
use crate::hub::ledger::Ledger;
use crate::hub::pending::Commit;
use crate::hub::placement::{Listing, Placement};
use crate::hub::timers::Timers;
use crate::ids::JobId;
use crate::io::Io;
use crate::wire::Held;

pub(in crate::hub) fn handle_member(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    directory: &Directory,
    app: &AppId,
) {
    if !placement.handle_member(io, ledger, directory, app) {
        return;
    }
    let is_absent = directory.get(app).is_none();
    if is_absent {
        lingering::end_lingering(io, ledger, placement, callers, app, &|_| true);
    }
    for id in placement.attempts_of(app) {
        let Some(job) = ledger.job(id) else {
            continue;
        };
        if !io.may_offer(app, &job.record.name, false) {
            placement.expect_lingering(io, ledger, id);
            let reason = "the worker may no longer run this job";
            ending::hand_over(io, ledger, placement, callers, id, reason);
        } else if is_absent && job.state() == State::Starting {
            ending::hand_over(io, ledger, placement, callers, id, NOT_STARTED);
        }
    }
}

pub(in crate::hub) fn handle_link(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    change: &LinkChange,
) {
    let app = &change.app;
    if change.state == LinkState::Online {
        callers.readers.unblock(io, app);
    } else {
        placement.relay_all_parts(io, ledger, callers);
    }
    placement.handle_link(io, change);
    if change.cause == nacp_link::Cause::Unregistered {
        for id in placement.attempts_of(app) {
            ending::hand_over(io, ledger, placement, callers, id, "the worker shut down");
        }
    }
}

/// Leases count ticks, not time, so a hub that was suspended does not blame its workers.
pub(in crate::hub) fn handle_tick(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    timers: &mut Timers,
    directory: &Directory,
) {
    let ends_lease = timers.handle_tick(io);
    for app in placement.attempts().workers.apps() {
        if placement.handle_tick(io, ledger, directory, &app) {
            lingering::end_lingering(io, ledger, placement, callers, &app, &|_| true);
            placement.weigh_suspects(ledger, &app);
            for id in placement.attempts_of(&app) {
                let reason = "the worker was unreachable for longer than the lease";
                ending::lose(io, ledger, placement, callers, id, reason);
            }
        }
    }
    for id in placement.take_unsaved_progress() {
        ledger.save(id);
    }
    placement.end_isolations(io, ledger);
    if ends_lease {
        timeouts::save_run_time(io, ledger, placement);
    }
}

/// Sends a worker what waits for it.
pub(in crate::hub) fn serve_worker(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
) {
    while let Some((id, is_plain)) = placement.poll_ready(app) {
        if let Err(refused) = starting::send_attempt(io, ledger, placement, callers, id, is_plain) {
            placement.put_back(io, app, id, &refused);
            break;
        }
    }
    placement.update_worker(io, ledger, app);
}

pub(in crate::hub) fn handle_lease_settled(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    is_listed: bool,
    settlement: &Settlement,
) {
    let Some((listing, outage)) = placement.handle_lease(io, ledger, app, is_listed, settlement)
    else {
        return;
    };
    match listing {
        Listing::Omitted => {}
        Listing::Complete(held) => {
            let running = reconcile(io, ledger, placement, callers, app, held);
            lingering::set_lingering(io, ledger, placement, callers, app, &running);
        }
        Listing::Unsupported => {
            reconcile(io, ledger, placement, callers, app, Vec::new());
            placement.stop_orphans(io, app);
        }
    }
    timeouts::review_timeouts(io, ledger, placement, callers, app, outage);
}

/// Releases the listed attempts that are not current, and returns the jobs of those that are still running.
fn reconcile(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
    app: &AppId,
    held: Vec<Held>,
) -> BTreeSet<JobId> {
    for held in &held {
        unconfirmed::confirm_attempt(io, ledger, placement, callers, app, &held.key);
    }
    unconfirmed::rule_out_worker(io, ledger, placement, callers, app);
    let (keys, jobs) = placement.reconcile(io, ledger, app, held);
    for key in keys {
        ledger.after_commit(Commit::Release(app.clone(), key, None));
    }
    jobs
}
