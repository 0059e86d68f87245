//! Finds workers, and checks that they are alive (specification, 16.2).

use nacp_jobs::failure::{self, Failure};
use nacp_jobs::ids::{IdSet, JobId, is_key};
use nacp_jobs::io::{Io, result_of};
use nacp_jobs::wire::{self, Held, Lease, Leased};
use nacp_jobs::{Directory, return_time, service};
use nacp_link::{LinkChange, LinkState, Settlement};
use nacp_proto::{AppId, Outcome, Text};

use super::{Listing, Placement};
use crate::attempts::Kind;
use crate::awaited::HubPurpose;
use crate::config::TICKS;
use crate::job::state::State;
use crate::ledger::Ledger;
use crate::scheduler::Presence;
use crate::storage::format::job_of_attempt;

/// The slots of a worker that declares no limit, and the most of any worker.
const DEFAULT_SLOTS: u64 = 256;
const MAX_SLOTS: u64 = 4096;

/// For so many milliseconds, other traffic stands in for a response to `NApp.lease`. A stuck worker may still send ACKs.
const MAX_TRANSFER: u64 = 3_600_000;

/// The most keys released in one request, and taken from one list.
const MAX_RELEASED: usize = 2048;

impl Placement {
    /// Waits briefly for a worker that served this name before the hub's start.
    pub(crate) fn await_return(&mut self, app: &AppId, name: &Text, now: u64) {
        self.scheduler.await_return(app, name, now, 0);
    }

    /// Takes over what an app offers. Returns whether it is or was a worker.
    pub(crate) fn handle_member(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        directory: &Directory,
        app: &AppId,
    ) -> bool {
        let member = directory.get(app);
        let declared = member.iter().flat_map(|(_, decl)| &decl.events);
        let (offers, denied): (Vec<_>, Vec<_>) = declared
            .filter(|entry| {
                ledger.catalog().has_name(&entry.name) || service::split(&entry.name).is_some()
            })
            .partition(|entry| service::may_work(io, app, &entry.name));
        if let Some(entry) = denied.first() {
            let right = service::split(&entry.name).map_or(&*entry.name, |(prefix, _)| prefix);
            tracing::warn!(%app, job = %entry.name, "ignoring a worker that may not offer this job: add `offer = [{right:?}]` under [apps.{:?}] in the configuration file, or grant it `Allowed::offer`, or the option `workers`", app.kind().as_ref().unwrap_or(app).as_str());
        }
        if offers.is_empty() && self.attempts.workers.get(app).is_none() {
            return false;
        }
        let worker = self.attempts.workers.change_or_insert(app);
        worker.resync(io, app);
        worker.is_reachable = member.is_some();
        worker.via_gateway = member.map_or(worker.via_gateway, |(gateway, _)| gateway.is_some());
        worker.was_unreachable |= member.is_none();
        if member.is_none() {
            self.scheduler
                .set_presence(app, Presence::Absent, ledger.now(io));
        }
        let offers = offers.into_iter().map(|entry| {
            let slots = entry.at_most.unwrap_or(DEFAULT_SLOTS).min(MAX_SLOTS);
            (entry.name.clone(), slots)
        });
        self.scheduler.set_offers(app, offers);
        true
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, change: &LinkChange) {
        let app = &change.app;
        match self.attempts.workers.change(app) {
            Some(worker) if change.state == LinkState::Online => worker.resync(io, app),
            Some(worker) => worker.back_off(io, app),
            None => {}
        }
    }

    pub(crate) fn handle_room(&mut self, app: &AppId) {
        self.attempts.workers.change(app);
    }

    pub(crate) fn note_heard(&mut self, app: &AppId) {
        if let Some(worker) = self.attempts.workers.change(app) {
            worker.silent_ticks = 0;
        }
    }

    pub(crate) fn back_off(&mut self, io: &mut Io, app: &AppId) {
        let worker = self.attempts.workers.change_or_insert(app);
        worker.back_off(io, app);
    }

    pub(crate) fn end_delay(&mut self, app: &AppId) {
        if let Some(worker) = self.attempts.workers.change(app) {
            worker.end_delay();
        }
    }

    /// Counts a tick of a worker's lease, and returns whether that has expired.
    pub(crate) fn handle_tick(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        directory: &Directory,
        app: &AppId,
    ) -> bool {
        let Some(worker) = self.attempts.workers.change(app) else {
            return false;
        };
        worker.wants_list = true;
        self.scheduler.handle_tick(app);
        // Its response to `NApp.lease` may be waiting behind a large message, in either direction.
        // So may the introduction that brings its link online. Only its gateway's receipts arrive meanwhile.
        let activity = io.node.apps().activity(app).or_else(|| {
            let link = io.node.link(app).filter(|_| worker.via_gateway)?;
            Some(link.messages_in)
        });
        let before = std::mem::replace(&mut worker.activity, activity);
        let waited = worker.asked_at.map(|at| ledger.now(io) - at);
        if waited.is_some_and(|waited| waited < MAX_TRANSFER) {
            io.node.apps_mut().probe(io.now, app);
            if activity
                .zip(before)
                .is_some_and(|(now, before)| now != before)
            {
                worker.silent_ticks = 0;
            }
        }
        let is_excused = worker.via_gateway && directory.is_cut_off(true);
        worker.was_cut_off |= is_excused;
        // A short lease must not end while the worker may still be in the backoff that its gateway's outage has caused.
        let since = io.now.saturating_duration_since(directory.reconnected_at());
        let may_return = worker.was_cut_off && since < return_time(io);
        if worker.silent_ticks == TICKS && !is_excused && may_return {
            return false;
        }
        worker.silent_ticks = if is_excused {
            0
        } else {
            worker.silent_ticks.saturating_add(1)
        };
        let has_expired = worker.silent_ticks % (TICKS + 1) == 0 && !is_excused;
        if has_expired {
            worker.resync(io, app);
        }
        has_expired
    }

    /// Returns a worker that may have something to be sent.
    pub(crate) fn poll_worker(&mut self) -> Option<AppId> {
        self.attempts.workers.poll_changed()
    }

    /// Sends `NApp.lease` if a renewal is due or attempts await their release, and passes its changes on to the scheduler.
    pub(crate) fn update_worker(&mut self, io: &mut Io, ledger: &Ledger, app: &AppId) {
        self.send_lease(io, ledger, app);
        self.attempts
            .workers
            .update(app, &mut self.scheduler, ledger.now(io));
    }

    fn send_lease(&mut self, io: &mut Io, ledger: &Ledger, app: &AppId) {
        let Some(worker) = self
            .attempts
            .workers
            .change(app)
            .filter(|worker| worker.is_reachable && worker.lease.is_none())
        else {
            return;
        };
        let list = std::mem::take(&mut worker.wants_list);
        if !list && (worker.release.is_empty() || !worker.is_synced) {
            return;
        }
        let release = worker
            .release
            .split_off(worker.release.len().saturating_sub(MAX_RELEASED));
        worker.asked_at.get_or_insert_with(|| ledger.now(io));
        let is_plain = worker.is_synced && worker.kind == Some(Kind::Plain);
        let is_stopping = |id| list && ledger.state(id) == Some(State::Stopping);
        let stop = self.attempts.keys_at(app, is_stopping);
        let purpose = HubPurpose::Lease(app.clone(), list).into();
        let sent = if is_plain {
            io.heartbeat(purpose, app)
        } else {
            // Within the integers that JavaScript represents exactly.
            let lease_ms = (ledger.config().tick().as_millis() * u128::from(TICKS))
                .min(u32::MAX.into()) as u64;
            io.call(
                purpose,
                app,
                wire::LEASE,
                wire::encode(&Lease {
                    lease_ms,
                    release,
                    list,
                    stop,
                }),
            )
        };
        let worker = self.attempts.workers.change_or_insert(app);
        match sent {
            Ok(request) => worker.lease = Some(request),
            Err(_) => worker.back_off(io, app),
        }
    }

    /// Returns what the worker has listed and for how long it was out of contact, if it has responded.
    pub(crate) fn handle_lease(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        app: &AppId,
        is_listed: bool,
        settlement: &Settlement,
    ) -> Option<(Listing, u64)> {
        let worker = self.attempts.workers.change(app)?;
        worker.lease = None;
        let Settlement::Answered(answered) = settlement else {
            worker.back_off(io, app);
            return None;
        };
        let outage = worker.note_response(ledger.now(io));
        if let Some(leased) =
            result_of(settlement).and_then(|payload| payload.decode::<Leased>().ok())
        {
            (worker.kind, worker.is_accepting) = (Some(Kind::Leasing), leased.is_accepting);
            if is_listed {
                self.scheduler.set_shared(app, &leased.shared);
                return Some((Listing::Complete(leased.attempts), outage));
            }
        } else if Failure::read(&answered.response.payload).is_temporary() {
            worker.back_off(io, app);
        } else if matches!(&answered.response.outcome, Outcome::NotOk { why: Some(why) } if why == "forbidden")
        {
            // Its jobs would otherwise run without checkpoints, logs or a lease.
            if !std::mem::replace(&mut worker.has_refused, true) {
                tracing::warn!(worker = %app, "this worker gets no jobs, since it does not accept this hub: {}", failure::GRANT_ATTEMPTS);
            }
            (worker.kind, worker.is_accepting) = (Some(Kind::Leasing), false);
        } else {
            if worker.kind.replace(Kind::Plain) != Some(Kind::Plain) {
                tracing::warn!(worker = %app, "this worker sends no checkpoints or logs, since it does not serve `NApp.attempt`");
            }
            worker.is_accepting = true;
            self.scheduler.set_shared(app, &[]);
            return Some((Listing::Unsupported, outage));
        }
        Some((Listing::Omitted, outage))
    }

    /// Finds the listed attempts that are not current. Returns the keys to release, and the jobs of those that are still running.
    pub(crate) fn reconcile(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        app: &AppId,
        mut held: Vec<Held>,
    ) -> (Vec<Text>, IdSet<JobId>) {
        held.retain(|held| is_key(&held.key) && self.attempts.find(app, &held.key).is_none());
        held.truncate(MAX_RELEASED);
        let is_store_working = ledger.store().error().is_none();
        let worker = self.attempts.workers.change_or_insert(app);
        worker.is_synced = true;
        let (mut names, mut keys, mut jobs) = (Vec::new(), Vec::new(), IdSet::default());
        let released = std::mem::take(&mut worker.stale);
        for Held {
            name,
            key,
            is_running,
        } in held
        {
            if is_running {
                names.push(name);
                jobs.extend(job_of_attempt(&key));
                worker.list_later(io, app);
            }
            if is_store_working && worker.stale.insert(key.clone()) && !released.contains(&key) {
                keys.push(key);
            }
        }
        self.scheduler.set_stale(app, &names);
        (keys, jobs)
    }
}
