//! Applies the endpoint's effects to the driver's tables, under the lock.

use std::sync::{Arc, Weak};
use std::time::Instant;

use nacp_jobs::{CallId, Effect, Interrupted};
use nacp_link::{Event, LinkChange, PeerId, Settlement, Token};
use nacp_proto::AppId;

use super::deferred::{Deferred, Wake};
use super::{Driver, State};
use crate::clock::wall_clock_at;
use crate::inbox::{CallStatus, Item};
use crate::run::Run;

impl State {
    pub(super) fn drain(&mut self, now: Instant, driver: &Arc<Driver>, deferred: &mut Deferred) {
        self.unsent = 0;
        if driver.options.hub.is_some() {
            self.endpoint.set_hub_clock(now, wall_clock_at(now));
        }
        loop {
            while let Some(transmit) = self.node().poll_transmit() {
                self.transmit(now, transmit, deferred);
            }
            let mut is_drained = true;
            while let Some(effect) = self.endpoint.poll_effect(now) {
                if let Effect::Node(event) = effect {
                    self.handle_event(now, event, driver, deferred);
                } else {
                    // The node's own events cause no transmits.
                    is_drained = false;
                    self.handle_effect(now, effect, driver, deferred);
                }
            }
            if is_drained {
                break;
            }
        }
        if self.draining.is_some() {
            driver.calls_changed.notify_waiters();
        }
        let is_busy = |(peer, _): &(PeerId, _)| self.endpoint.node().is_busy(*peer);
        deferred.may_batch = deferred.may_batch && deferred.flushes.iter().any(is_busy);
        let next = self.next_deadline();
        if next.is_some_and(|next| self.armed.is_none_or(|armed| next < armed)) {
            self.armed = next;
            driver.timer.notify_one();
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.endpoint
            .poll_timeout()
            .into_iter()
            .chain(self.start_order.poll_timeout())
            .chain(self.flush_due)
            .min()
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the endpoint handles the other events"
    )]
    fn handle_event(
        &mut self,
        now: Instant,
        event: Event,
        driver: &Arc<Driver>,
        deferred: &mut Deferred,
    ) {
        match event {
            Event::Settled { token, settlement } => {
                self.settle(token, settlement, driver, deferred)
            }
            Event::Request(request) => self.launch_request(now, request, deferred),
            Event::Abandoned { running, .. } => {
                if let Some(run) = self.abilities.get(&running) {
                    run.input.lock().is_abandoned = true;
                    deferred.wakes.push(Wake::Handler(Arc::clone(run)));
                }
            }
            Event::Cancelled { running, reason } => {
                interrupt(
                    self.abilities.remove(&running),
                    Interrupted::Cancelled(reason),
                    deferred,
                );
            }
            Event::Dial(dial) => {
                if let Some(attempt) = self.dials.get(dial).and_then(Weak::upgrade) {
                    driver.spawn_dial(dial, &attempt);
                }
            }
            Event::Room(app) => self.wake_sender(&app, deferred),
            Event::Authorize(authorize) => {
                let peer = self.peers.get_mut(authorize.peer);
                driver.ask_policy(*authorize, peer);
            }
            Event::Notified {
                stream,
                from,
                hit_sub_name,
                payload,
                missed,
            } => {
                if let Some(stream) = self.streams.get(&stream) {
                    deferred.pushed(stream.push(
                        (from, hit_sub_name, payload),
                        missed,
                        &mut self.notices,
                    ));
                }
            }
            Event::StreamEnded { stream, reason } => {
                deferred.wake(
                    self.streams
                        .remove(&stream)
                        .and_then(|stream| stream.events.end(reason)),
                );
            }
            Event::Subscribed {
                subscription,
                app,
                pattern,
            } => self.remotes.add(subscription, app, &pattern),
            Event::Unsubscribed { subscription } => self.remotes.remove(&subscription),
            Event::Link(change) => self.handle_link(&change, deferred),
            Event::Report(report) => self.notices.report(report),
            Event::Terminated => self.handle_terminated(driver, deferred),
            _ => {}
        }
    }

    // Out of line, so that the path of ability calls stays small.
    #[inline(never)]
    fn handle_effect(
        &mut self,
        now: Instant,
        effect: Effect,
        driver: &Arc<Driver>,
        deferred: &mut Deferred,
    ) {
        match effect {
            Effect::Write(changes) => driver.spawn_write(changes),
            Effect::HubWrite(changes) => driver.spawn_hub_write(changes),
            Effect::HubRead(keys) => driver.spawn_hub_read(keys),
            Effect::HubRewound => driver.spawn_fence(),
            Effect::Starting(caller) => self.start_order.reserve(now, &caller),
            Effect::Start(start) => self.launch_job(*start, deferred),
            Effect::Signal {
                request,
                run,
                signal,
                charge,
            } => {
                if driver.has_audience() {
                    self.notices.signal(&request, &signal);
                }
                if let Some(run) = run.and_then(|run| self.jobs.get(&run)) {
                    run.deliver(signal, charge);
                    deferred.wakes.push(Wake::Handler(Arc::clone(run)));
                }
            }
            Effect::Interrupt { run, reason } => {
                interrupt(self.jobs.get(&run).cloned(), reason, deferred)
            }
            Effect::Skipped { request, answer } => self.notices.response(request, answer),
            Effect::HandlerReleased(handler) => deferred
                .wakes
                .push(Wake::Drop(Box::new(self.handlers.release(handler)))),
            Effect::Controlled { token, answer } => {
                if let Some(slot) = self.controlled.remove(&token) {
                    slot.get_or_init(|| answer);
                }
                self.settle(token, Settlement::Delivered, driver, deferred);
            }
            Effect::Sent {
                call,
                worker,
                request,
            } => {
                self.update_call(call, deferred, |status| {
                    status.request = Some((worker, request))
                });
            }
            Effect::Status {
                call,
                state,
                is_accepted,
            } => {
                self.update_call(call, deferred, |status| {
                    (status.state, status.is_accepted) = (state, is_accepted)
                });
            }
            Effect::Created { call, is_created } => {
                if let Some(inbox) = self.calls.get(&call) {
                    inbox.status.lock().is_created = Some(is_created);
                }
            }
            Effect::Progress {
                call,
                payload,
                missed,
            } => {
                if let Some(inbox) = self.calls.get(&call) {
                    deferred.pushed(inbox.push(Item::Progress(payload), missed, &mut self.notices));
                }
            }
            Effect::Part {
                call,
                part,
                receipt,
            } => {
                let (pushed, receipt) = match self.calls.get(&call) {
                    Some(inbox) => inbox.push_part(part, receipt, &mut self.notices),
                    None => (crate::queue::Pushed::default(), Some(receipt)),
                };
                deferred.pushed(pushed);
                self.consume_parts(now, receipt);
            }
            Effect::Finished { call, outcome } => {
                if let Some(inbox) = self.calls.remove(&call) {
                    inbox
                        .finish(outcome)
                        .into_iter()
                        .for_each(|reader| deferred.wake(reader));
                    deferred.wakes.push(Wake::Call(inbox));
                }
            }
            Effect::MembersChanged => deferred.wakes.push(Wake::Members),
            Effect::RoutesChanged => deferred
                .wakes
                .extend(self.wait_queues.all().map(Wake::Sender)),
            Effect::Node(_) | Effect::Transmit | _ => {}
        }
    }

    fn settle(
        &mut self,
        token: Token,
        settlement: Settlement,
        driver: &Arc<Driver>,
        deferred: &mut Deferred,
    ) {
        let Some(waiter) = self.waiters.remove(token) else {
            return;
        };
        if let Some(attempt) = waiter.attempt {
            if let Settlement::Connected(app) = &settlement {
                self.keep_online(driver, app, &attempt);
            }
            // After `appId-in-use`, this server is the one that has our session.
            if let Settlement::DialFailed(error) = &settlement
                && !matches!(error.as_str(), "appId-in-use" | "terminated")
            {
                deferred
                    .wakes
                    .push(Wake::AttemptFailed(Arc::clone(&attempt)));
            }
            deferred.wakes.push(Wake::Drop(Box::new(attempt)));
        }
        deferred
            .wakes
            .push(Wake::Settled(waiter.sender, settlement));
    }

    fn update_call(
        &self,
        call: CallId,
        deferred: &mut Deferred,
        update: impl FnOnce(&mut CallStatus),
    ) {
        if let Some(inbox) = self.calls.get(&call) {
            update(&mut inbox.status.lock());
            deferred.wakes.push(Wake::Call(Arc::clone(inbox)));
        }
    }

    fn wake_sender(&self, app: &AppId, deferred: &mut Deferred) {
        deferred
            .wakes
            .extend(self.wait_queues.get(app).map(Wake::Sender));
    }

    fn handle_link(&mut self, change: &LinkChange, deferred: &mut Deferred) {
        self.watches.retain(|watch| {
            watch
                .upgrade()
                .inspect(|watch| deferred.wake(watch.push(change.clone(), None).reader))
                .is_some()
        });
        self.wake_sender(&change.app, deferred);
        if let Some(reconnector) = self.reconnectors.get(&change.app) {
            reconnector.link_changed.notify_one();
            if reconnector.is_gateway && reconnector.holds_requests {
                deferred
                    .wakes
                    .extend(self.wait_queues.all().map(Wake::Sender));
            }
        }
    }

    fn handle_terminated(&mut self, driver: &Driver, deferred: &mut Deferred) {
        self.reconnectors.clear();
        while let Some(deadline) = self.start_order.poll_timeout() {
            self.start_order
                .handle_timeout(deadline, &mut deferred.queues);
        }
        self.notices.end();
        for watch in self.watches.drain(..).filter_map(|watch| watch.upgrade()) {
            deferred.wake(watch.end(()));
        }
        deferred
            .wakes
            .extend(self.wait_queues.all().map(Wake::Sender));
        driver.ended.cancel();
        driver.tasks.close();
    }
}

pub(super) fn interrupt(run: Option<Arc<Run>>, reason: Interrupted, deferred: &mut Deferred) {
    if let Some(run) = run {
        run.input.lock().interrupted = Some(reason);
        deferred.wakes.push(Wake::Handler(run));
    }
}
