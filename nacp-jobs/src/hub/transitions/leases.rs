//! Finds workers, checks that they are alive, and releases the attempts that are over (specification, 16.2).

use std::collections::BTreeSet;

use nacp_link::{LinkChange, LinkState, Refused, Settlement};
use nacp_proto::{AppId, Signal, Text};

use super::ending::NOT_STARTED;
use super::starting::join_request;
use crate::directory::Directory;
use crate::failure::Failure;
use crate::hub::attempts::Kind;
use crate::hub::config::TICKS;
use crate::hub::job::blame::Cause;
use crate::hub::job::state::State;
use crate::hub::scheduler::Presence;
use crate::hub::storage::format::job_of_attempt;
use crate::hub::{Commit, Hub};
use crate::ids::{JobId, is_key};
use crate::io::{HubPurpose, Io, Purpose, result_of};
use crate::wire::{self, Held, Lease, Leased};

/// The slots of a worker that declares no limit, and the most of any worker.
const DEFAULT_SLOTS: u64 = 256;
const MAX_SLOTS: u64 = 4096;
/// For so many milliseconds, other traffic stands in for a response to `NApp.lease`. A stuck worker may still send ACKs.
const MAX_TRANSFER: u64 = 3_600_000;
/// The most keys released in one request, and taken from one list.
const MAX_RELEASED: usize = 2048;

impl Hub {
    pub(in crate::hub) fn handle_member(
        &mut self,
        io: &mut Io,
        directory: &Directory,
        app: &AppId,
    ) {
        let member = directory.get(app);
        let declared = member.iter().flat_map(|(_, decl)| &decl.events);
        let (offers, denied): (Vec<_>, Vec<_>) = declared
            .filter(|entry| self.catalog.has_name(&entry.name))
            .partition(|entry| io.may_offer(app, &entry.name, false));
        if let Some(entry) = denied.first() {
            tracing::warn!(%app, job = %entry.name, "ignoring a worker that lacks the permission to offer this job");
        }
        if offers.is_empty() && self.attempts.workers.get(app).is_none() {
            return;
        }
        let worker = self.attempts.workers.change_or_insert(app);
        worker.resync(io, app);
        worker.is_reachable = member.is_some();
        worker.via_gateway = member.map_or(worker.via_gateway, |(gateway, _)| gateway.is_some());
        worker.was_unreachable |= member.is_none();
        if member.is_none() {
            self.scheduler
                .set_presence(app, Presence::Absent, self.clock.now(io));
        }
        let offers = offers.into_iter().map(|entry| {
            let slots = entry.at_most.unwrap_or(DEFAULT_SLOTS).min(MAX_SLOTS);
            (entry.name.clone(), slots)
        });
        self.scheduler.set_offers(app, offers);
        if member.is_none() {
            self.end_lingering(io, app, |_| true);
        }
        for id in self.attempts.workers.attempts_of(app) {
            let Some(job) = self.catalog.get(id) else {
                continue;
            };
            if !io.may_offer(app, &job.record.name, false) {
                self.expect_lingering(io, id);
                let reason = "the worker may no longer run this job";
                self.give_up(io, id, Cause::HandedOver, reason);
            } else if member.is_none() && job.state() == State::Starting {
                self.give_up(io, id, Cause::HandedOver, NOT_STARTED);
            }
        }
    }

    pub(in crate::hub) fn handle_link(&mut self, io: &mut Io, change: &LinkChange) {
        let app = &change.app;
        if change.state == LinkState::Online {
            self.readers.unblock(io, app);
        } else {
            self.relay_all_parts(io);
        }
        match self.attempts.workers.change(app) {
            Some(worker) if change.state == LinkState::Online => worker.resync(io, app),
            Some(worker) => worker.back_off(io, app),
            None => {}
        }
        if change.cause == nacp_link::Cause::Unregistered {
            for id in self.attempts.workers.attempts_of(app) {
                self.give_up(io, id, Cause::HandedOver, "the worker shut down");
            }
        }
    }

    /// Leases count ticks, not time, so a hub that was suspended does not blame its workers.
    pub(in crate::hub) fn handle_tick(&mut self, io: &mut Io, directory: &Directory) {
        let ends_lease = self.timers.handle_tick(io);
        for app in self.attempts.workers.apps() {
            let Some(worker) = self.attempts.workers.change(&app) else {
                continue;
            };
            worker.wants_list = true;
            self.scheduler.handle_tick(&app);
            // Its response to `NApp.lease` may be waiting behind a large message, in either direction.
            // So may the introduction that brings its link online. Only its gateway's receipts arrive meanwhile.
            let activity = io.node.activity(&app).or_else(|| {
                let link = io.node.link(&app).filter(|_| worker.via_gateway)?;
                Some(link.messages_in)
            });
            let before = std::mem::replace(&mut worker.activity, activity);
            let waited = worker.asked_at.map(|at| self.clock.now(io) - at);
            if waited.is_some_and(|waited| waited < MAX_TRANSFER) {
                io.node.probe(io.now, &app);
                if activity
                    .zip(before)
                    .is_some_and(|(now, before)| now != before)
                {
                    worker.silent_ticks = 0;
                }
            }
            let is_excused = worker.via_gateway && directory.is_cut_off(true);
            worker.silent_ticks = if is_excused {
                0
            } else {
                worker.silent_ticks.saturating_add(1)
            };
            if worker.silent_ticks % (TICKS + 1) == 0 && !is_excused {
                worker.resync(io, &app);
                self.end_lingering(io, &app, |_| true);
                self.weigh_suspects(&app);
                for id in self.attempts.workers.attempts_of(&app) {
                    self.lose(
                        io,
                        id,
                        "the worker was unreachable for longer than the lease",
                    );
                }
            }
        }
        self.save_progress();
        self.end_isolations(io);
        if ends_lease {
            self.save_run_time(io);
        }
    }

    /// Sends a worker what waits for it.
    pub(in crate::hub) fn serve_worker(&mut self, io: &mut Io, app: &AppId) {
        while let Some(worker) = self
            .attempts
            .workers
            .change(app)
            .filter(|worker| worker.is_synced)
            && let Some(id) = worker.ready.pop_first()
        {
            let is_plain = worker.kind == Some(Kind::Plain);
            if let Err(refused) = self.send_attempt(io, id, is_plain) {
                let worker = self.attempts.workers.change_or_insert(app);
                worker.ready.insert(id);
                if refused != Refused::Full {
                    worker.back_off(io, app);
                }
                break;
            }
        }
        self.send_lease(io, app);
        self.attempts
            .workers
            .update(app, &mut self.scheduler, self.clock.now(io));
    }

    fn send_lease(&mut self, io: &mut Io, app: &AppId) {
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
        worker.asked_at.get_or_insert_with(|| self.clock.now(io));
        let is_plain = worker.is_synced && worker.kind == Some(Kind::Plain);
        let is_stopping = |id| list && self.catalog.state(id) == Some(State::Stopping);
        let stop = self.attempts.keys_at(app, is_stopping);
        let purpose = Purpose::Hub(HubPurpose::Lease(app.clone(), list));
        let sent = if is_plain {
            io.heartbeat(purpose, app)
        } else {
            // Within the integers that JavaScript represents exactly.
            let lease_ms =
                (self.config.tick().as_millis() * u128::from(TICKS)).min(u32::MAX.into()) as u64;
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

    pub(in crate::hub) fn handle_lease_settled(
        &mut self,
        io: &mut Io,
        app: &AppId,
        is_listed: bool,
        settlement: &Settlement,
    ) {
        let Some(worker) = self.attempts.workers.change(app) else {
            return;
        };
        worker.lease = None;
        let Settlement::Answered(answered) = settlement else {
            return worker.back_off(io, app);
        };
        let outage = worker.note_response(self.clock.now(io));
        if let Some(leased) =
            result_of(settlement).and_then(|payload| payload.decode::<Leased>().ok())
        {
            (worker.kind, worker.is_accepting) = (Some(Kind::Leasing), leased.is_accepting);
            worker.can_stop = leased.can_stop;
            if is_listed {
                self.scheduler.set_shared(app, &leased.shared);
                let running = self.reconcile(io, app, leased.attempts);
                self.set_lingering(io, app, &running);
            }
        } else if Failure::read(&answered.response.payload).is_temporary() {
            worker.back_off(io, app);
        } else {
            if worker.kind.replace(Kind::Plain) != Some(Kind::Plain) {
                tracing::warn!(worker = %app, "this worker sends no checkpoints or logs: upgrade it, or let the hub run `NApp.attempt` there");
            }
            (worker.is_accepting, worker.can_stop) = (true, false);
            self.scheduler.set_shared(app, &[]);
            self.reconcile(io, app, Vec::new());
            self.attempts.workers.stop_orphans(app, |name, key| {
                io.wire(app) == 0 || abort(io, app, name, key).is_ok()
            });
        }
        self.review_timeouts(io, app, outage);
    }

    /// Releases the listed attempts that are not current, and returns the jobs of those that are still running.
    fn reconcile(&mut self, io: &mut Io, app: &AppId, mut held: Vec<Held>) -> BTreeSet<JobId> {
        for held in &held {
            self.confirm_attempt(io, app, &held.key);
        }
        self.rule_out_worker(io, app);
        held.retain(|held| is_key(&held.key) && self.attempts.find(app, &held.key).is_none());
        held.truncate(MAX_RELEASED);
        let is_store_working = self.store.error().is_none();
        let worker = self.attempts.workers.change_or_insert(app);
        worker.is_synced = true;
        let (mut names, mut jobs) = (Vec::new(), BTreeSet::new());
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
                self.store
                    .after_commit(Commit::Release(app.clone(), key, None));
            }
        }
        self.scheduler.set_stale(app, &names);
        jobs
    }
}

/// Aborts a keyed job at a plain worker.
fn abort(io: &mut Io, worker: &AppId, name: &Text, key: &Text) -> Result<(), Refused> {
    let request = join_request(worker, name, key);
    let (id, _) = io.send(
        Purpose::Hub(HubPurpose::Stop(Box::new((
            worker.clone(),
            name.clone(),
            key.clone(),
        )))),
        |node, now, token| node.request(now, &request, token),
    )?;
    io.node
        .signal(io.now, worker, &id, &Signal::Abort, None)
        .map(drop)
}
