//! Routes each of the endpoint's effects to its part, under the lock.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use nacp_jobs::Effect;
use nacp_link::{Cause, Event, PeerId, RunningId};

use super::deferred::Deferred;
use super::{Driver, State, authorize, dial, redial, store};
use crate::clock::now;
use crate::events::observers::notices::Notice;
use crate::pending::streams::Half;

impl State {
    #[inline]
    pub(crate) fn route_effects(&mut self, now: Instant, driver: &Arc<Driver>, out: &mut Deferred) {
        #[cfg(feature = "hub")]
        super::hub::set_clock(driver, &mut self.endpoint, now);
        let login = self.endpoint.node().users().login().0;
        if driver.login.load(Relaxed) != login {
            driver.login.store(login, Relaxed);
        }
        let mut may_transmit = true;
        while std::mem::take(&mut may_transmit) {
            let node = self.endpoint.node_mut();
            self.connections.transmit(now, node, &mut out.writes);
            while let Some(effect) = self.endpoint.poll_effect(now) {
                if let Effect::Node(event) = effect {
                    self.route_event(now, event, driver, out);
                } else {
                    // The node's own events cause no transmits.
                    may_transmit = true;
                    self.route(now, effect, driver, out);
                }
            }
        }
        if self.serving.is_draining() {
            driver.calls_changed.notify_waiters();
        }
        let is_busy = |(peer, _): &(PeerId, _)| self.endpoint.node().apps().is_busy(*peer);
        out.may_batch = out.may_batch && out.writes.flushes.iter().any(is_busy);
        if self.flusher.handle_drained(self.poll_timeout()) {
            driver.timer.notify_one();
        }
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.endpoint.poll_timeout();
        match self.start_order.poll_timeout() {
            Some(reserved) => Some(next.map_or(reserved, |next| next.min(reserved))),
            None => next,
        }
    }

    /// Routes the events that come with each message.
    #[expect(clippy::wildcard_enum_match_arm, reason = "they are rare")]
    #[inline]
    fn route_event(
        &mut self,
        now: Instant,
        event: Event,
        driver: &Arc<Driver>,
        out: &mut Deferred,
    ) {
        let (pending, observers, wakes) = (&mut self.pending, &mut self.observers, &mut out.wakes);
        match event {
            Event::Settled { token, settlement } => {
                if let Some(attempt) = self.dialler.settle(token) {
                    redial::handle_settled(driver, self, attempt, &settlement, wakes);
                }
                self.pending.tokens.settle(token, settlement, wakes);
            }
            Event::Request(request) => {
                let handler = self.handlers.of_request(&request);
                let value = self.endpoint.node().policy_value(&request.running);
                let user = self
                    .endpoint
                    .node()
                    .users()
                    .requesting_user(&request.running);
                let request = self.serving.add_request(now, request);
                if let Some(user) = user.and_then(nacp_link::User::id) {
                    request.0.set_user(user);
                }
                if let Some(value) = value {
                    request.0.attach(value);
                }
                self.start_order.push(handler, request, &mut out.queues);
            }
            Event::Notified {
                stream,
                from,
                hit_sub_name,
                payload,
                missed,
            } => {
                if let Some(subscription) = pending.subscriptions.get(&stream) {
                    pending.arrivals += 1;
                    let event = (pending.arrivals, (from, hit_sub_name, payload));
                    wakes.pushed(subscription.push(event, missed, &mut observers.notices));
                }
            }
            event => self.route_rare_event(event, driver, out),
        }
    }

    // The enums are non-exhaustive, so the compiler demands a last arm. The lint fails if a known variant can reach it.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn route_rare_event(&mut self, event: Event, driver: &Arc<Driver>, out: &mut Deferred) {
        let (pending, observers, wakes) = (&mut self.pending, &mut self.observers, &mut out.wakes);
        match event {
            Event::Abandoned { running, .. } => self.serving.abandon(&running, wakes),
            Event::Cancelled { running, reason } => {
                self.serving
                    .cancel(self.endpoint.node_mut(), &running, reason, wakes);
            }
            Event::Dial(id) => {
                if let Some(attempt) = self.dialler.attempt(id) {
                    if let Some(forever) = &attempt.forever
                        && let Some(app) = self.node().apps().dial_target(id).cloned()
                    {
                        self.name_forever(now(), forever, &app);
                    }
                    dial::spawn_dial(driver, id, &attempt);
                }
            }
            Event::Room(app) => wakes.wake(pending.senders.waker(&app)),
            Event::Authorize(authorize) => {
                let identity = self.connections.identity(authorize.peer);
                authorize::ask_policy(driver, *authorize, identity);
            }
            Event::StreamEnded { stream, reason } => {
                let ended = pending.subscriptions.remove(&stream);
                wakes.wake(ended.and_then(|ended| ended.events.end(reason)));
            }
            Event::Subscribed {
                subscription,
                app,
                pattern,
            } => observers.remotes.add(subscription, &app, &pattern),
            Event::Unsubscribed { subscription } => observers.remotes.remove(&subscription),
            Event::Link(change) => {
                observers.watches.push(&change, wakes);
                if change.cause == Cause::PrincipalChanged {
                    pending.senders.handle_principal_changed(&change.app);
                    pending.watched.end(&change.app);
                }
                wakes.wake(pending.senders.waker(&change.app));
                if self.dialler.handle_link(&change.app) {
                    wakes.wake(pending.senders.wakers());
                }
            }
            Event::Report(report) => observers.notices.push(Notice::Report(report)),
            Event::Terminated => {
                while let Some(deadline) = self.start_order.poll_timeout() {
                    self.start_order.handle_timeout(deadline, &mut out.queues);
                }
                observers.notices.end();
                observers.watches.end(wakes);
                wakes.wake(pending.senders.wakers());
                driver.announce_drain();
                driver.ended.cancel();
                driver.tasks.close();
                self.stop_all_dialling(now());
            }
            // `route_event` has taken these.
            Event::Settled { .. } | Event::Request(_) | Event::Notified { .. } => {}
            // An ability's caller has no reader for progress or parts.
            Event::Process { .. } | Event::Told { .. } => {}
            // Only the endpoint's machines use these.
            Event::Signal { .. } | Event::Elsewhere(_) | Event::Segment { .. } => {}
            _ => warn_of_unknown("an event of nacp-link"),
        }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn route(&mut self, now: Instant, effect: Effect, driver: &Arc<Driver>, out: &mut Deferred) {
        let (notices, wakes) = (&mut self.observers.notices, &mut out.wakes);
        match effect {
            Effect::Write(changes) => store::spawn_write(driver, changes),
            Effect::HubWrite(_) | Effect::HubRead(_) | Effect::HubRewound => {
                #[cfg(feature = "hub")]
                super::hub::route(driver, effect);
            }
            Effect::Starting(caller) => self.start_order.reserve(now, &caller),
            Effect::Start(start) => {
                let (handler, job) = (self.handlers.of_job(&start), self.serving.add_job(*start));
                self.start_order.push(handler, job, &mut out.queues);
            }
            Effect::Signal {
                request,
                run,
                signal,
                charge,
            } => {
                if driver.are_requests_heard() {
                    notices.push(Notice::Signal(request, signal.clone()));
                }
                self.serving.signal(run, signal, charge, wakes);
            }
            Effect::Interrupt { run, reason } => self.serving.interrupt(run, reason, wakes),
            Effect::Skipped { request, answer } => notices.push(Notice::Response(request, answer)),
            Effect::HandlerReleased(id) => {
                let handler = self.handlers.release(id);
                wakes.call(|| drop(handler));
            }
            Effect::Controlled { token, answer } => {
                self.pending.tokens.answer(token, answer, wakes)
            }
            Effect::Sent { .. }
            | Effect::Status { .. }
            | Effect::Created { .. }
            | Effect::Progress { .. }
            | Effect::Part { .. }
            | Effect::Finished { .. } => {
                let receipt = self.pending.inboxes.handle(effect, notices, wakes);
                self.consume_parts(now, receipt);
            }
            Effect::MembersChanged => {
                let driver = Arc::clone(driver);
                wakes.call(move || driver.members_changed.notify_waiters());
            }
            Effect::Writable(owner) => {
                for half in [Half::Writer, Half::Delivery] {
                    wakes.wake(self.pending.streams.remove(&(owner, half)));
                }
            }
            Effect::Readable(owner) => {
                wakes.wake(self.pending.streams.remove(&(owner, Half::Reader)))
            }
            Effect::RoutesChanged => wakes.wake(self.pending.senders.wakers()),
            // `route_effects` routes the node's events, and transmits again after any other effect.
            Effect::Transmit if self.endpoint.is_closing() => self.stop_all_dialling(now),
            Effect::Node(_) | Effect::Transmit => {}
            _ => warn_of_unknown("an effect of nacp-jobs"),
        }
    }

    pub(crate) fn consume_parts(
        &mut self,
        now: Instant,
        receipts: impl IntoIterator<Item = RunningId>,
    ) {
        for receipt in receipts {
            self.endpoint.consume_part(now, &receipt);
        }
    }
}

/// A later version of a lower crate can add a variant.
fn warn_of_unknown(output: &str) {
    tracing::warn!(output, "ignoring an unknown output: update nacp-runtime");
}
