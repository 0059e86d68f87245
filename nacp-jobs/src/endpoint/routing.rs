//! Passes the node's events and the timers to the machines that they concern.

use std::time::{Duration, Instant};

use nacp_link::{Answer, Cause, Event, LinkChange, Requested, Settlement, Tell, Token};
use nacp_proto::{AppId, Payload, RequestKind};

use super::Endpoint;
use crate::calling::caller::Caller;
use crate::decision::Evidence;
use crate::directory;
use crate::effect::Effect;
use crate::ids::CallId;
use crate::io::{Io, Purpose, Timer, consumed};
use crate::worker::Worker;

/// A timer that is so late means that the process was suspended.
const SUSPENDED: Duration = Duration::from_millis(500);

impl Endpoint {
    /// Returns the next thing that the driver must do.
    #[must_use = "an effect that is dropped is lost"]
    #[inline]
    pub fn poll_effect(&mut self, now: Instant) -> Option<Effect> {
        loop {
            if let Some(effect) = self.io.poll_effect() {
                if self.show_streams(&effect) {
                    return Some(effect);
                }
                continue;
            }
            let mut next = self.io.node.poll_event();
            if self.holder.is_some() && next.as_mut().is_some_and(|it| self.show_holder(now, it)) {
                continue;
            }
            match next {
                Some(event) if is_for_driver(&event) => return Some(Effect::Node(event)),
                Some(event) => self.route(now, event),
                None if self.has_stream_work => self.advance_streams(now),
                None if self.is_dirty => self.advance(now),
                None => return None,
            }
        }
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) must be called next.
    #[must_use = "without the timeout nothing expires"]
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        match (self.io.node.poll_timeout(), self.io.next_deadline()) {
            (Some(node), Some(own)) => Some(node.min(own)),
            (node, own) => node.or(own),
        }
    }

    /// Fires the timers that are due. Calling it early is harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.io.node.handle_timeout(now);
        // They fire after the node's events, which may have ended what they wait for.
        self.is_dirty |= self.io.next_deadline().is_some_and(|at| at <= now);
    }

    /// Returns `true` if the event concerns nothing else.
    fn show_holder(&mut self, now: Instant, event: &mut Event) -> bool {
        self.io.now = self.io.now.max(now);
        let holder = self.holder.as_mut();
        let is_taken = holder.is_some_and(|it| it.intercept(&mut self.io, event, self.unstarted));
        if let Event::Settled { token, .. } = event
            && !Io::is_internal(*token)
        {
            // A held call settles again under the same token.
            self.unstarted = None;
            self.is_dirty |= self.holder.as_ref().is_some_and(|it| it.has_due());
        }
        self.is_dirty |= is_taken;
        is_taken
    }

    pub(super) fn route_local(&mut self, now: Instant) {
        while let Some(event) = self.io.poll_local_event() {
            if is_for_driver(&event) {
                self.io.emit(Effect::Node(event));
            } else {
                self.route(now, event);
            }
        }
    }

    fn advance(&mut self, now: Instant) {
        self.touch(now);
        self.route_local(now);
        if self
            .io
            .next_deadline()
            .is_some_and(|at| now.saturating_duration_since(at) >= SUSPENDED)
        {
            self.directory.note_reconnect(now);
        }
        while let Some(timer) = self.io.pop_due() {
            self.fire(timer);
        }
        self.with_worker(Worker::advance);
        let members = self.directory.take_changes(&mut self.io);
        if let Some(hub) = &mut self.hub {
            hub.advance(&mut self.io, &self.directory, members.as_ref());
        }
        if !self.hub.as_ref().is_some_and(|hub| hub.is_finishing()) {
            self.with_worker(Worker::notify_idle);
        }
        self.with_dispatcher(|it, parts| it.advance(parts, members));
        if let Some(holder) = &mut self.holder {
            holder.advance(&mut self.io, self.caller.as_deref_mut());
        }
        self.with_caller(Caller::advance);
        self.advance_delivery();
        self.is_dirty = false;
        self.advance_shutdown();
        self.is_dirty |= self.caller.as_deref_mut().is_some_and(|it| it.has_notes())
            || self.io.has_local_events();
        self.io.emit(Effect::Transmit);
    }

    fn fire(&mut self, timer: Timer) {
        let io = &mut self.io;
        match timer {
            Timer::Retention => self.worker.expire(io),
            Timer::Uptime => self.worker.save_uptime(io),
            Timer::StoreLinger => self.worker.flush(io),
            Timer::StoreRetry => self.worker.handle_store_retry(),
            Timer::Positions(handler) => self.worker.handle_positions_due(handler),
            // Both advance after any timer.
            Timer::Vacancies | Timer::Delivery => {}
            Timer::Readers(app) => self.handle_room(&app),
            Timer::Absence => {
                self.with_worker(Worker::end_absences);
                self.with_hub(|hub, io| hub.end_absences(io));
            }
            Timer::AttemptReport(job) => self.worker.handle_report_due(io, job),
            Timer::HubSilent(hub) => self.worker.handle_hub_silent(io, &hub),
            Timer::Hub(timer) => {
                if let Some(hub) = &mut self.hub {
                    hub.fire(io, &self.directory, &timer);
                }
            }
            Timer::Control(job) => self.worker.complete_controls(io, job),
            Timer::Call(call) => {
                if let Some(caller) = self.caller.as_deref_mut() {
                    let holds = self.holder.as_ref().map(|it| it.holds());
                    let outage = holds.and_then(|it| it.outage(&io.node));
                    caller.handle_call_due(io, call, outage);
                }
            }
            Timer::Probe(app) => self.with_caller(|it, io| it.handle_probe_due(io, &app)),
            Timer::Watch(app) => self.with_caller(|it, io| it.handle_watch_due(io, &app)),
            Timer::Members(gateway) => self.directory.handle(io, &gateway, directory::Input::Due),
            Timer::Feed => self.feed.iter_mut().for_each(|feed| feed.handle_due(io)),
            Timer::Declare(app) => self.announcer.handle_due(io, &app),
            Timer::StreamStop(owner) => self.streams(self.io.now).handle_stop_due(owner),
            Timer::StreamDrain(run) => {
                self.has_stream_work = true;
                self.streams.handle_drain_due(io, run);
            }
            Timer::StreamDeadline(run) => self.streams(self.io.now).handle_deadline(run),
            Timer::StreamMemory => {
                self.has_stream_work = true;
                self.streams.handle_memory_due(io);
            }
            Timer::StreamPause(app) => self.streams.handle_pause_due(io, &app),
            Timer::StreamMarker(app) => self.streams.handle_marker_due(io, &app),
            Timer::Held(token) => self.with_holder(|it, io| it.handle_expired(io, token)),
            Timer::Holder(app) => self.with_holder(|it, io| it.handle_due(io, &app)),
            Timer::Routes => self.startup.update(io),
            Timer::Shutdown => self.advance_shutdown(),
            Timer::Group(group) => self.with_dispatcher(|it, _| it.handle_group_due(group)),
            Timer::Task(call) => {
                self.with_dispatcher(|it, parts| it.handle_task_due(parts, call));
            }
            Timer::Supersede(app) => {
                self.with_dispatcher(|it, parts| it.stop_superseded(parts, &app));
            }
        }
    }

    fn route(&mut self, now: Instant, event: Event) {
        if self.route_to_streams(now, &event) {
            return;
        }
        self.touch(now);
        self.route_as_sender(event);
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other events are the driver's"
    )]
    pub(super) fn route_to_machines(&mut self, event: Event) {
        let hub = self.hub.as_mut();
        if hub.is_some_and(|hub| hub.intercept(&mut self.io, &event)) {
            return;
        }
        match event {
            Event::Unsent(token) => self.unsent = Some(token),
            Event::Unstarted(token) => self.unstarted = Some(token),
            Event::Settled { token, settlement } => self.handle_settled(token, settlement),
            Event::Signal {
                running,
                from,
                signal,
            } => self
                .worker
                .handle_signal(&mut self.io, &running, &from, signal),
            Event::Process {
                token,
                payload,
                missed,
                ..
            } => {
                if let Some(call) = self.call_of(token) {
                    self.with_caller(|it, io| it.handle_progress(io, call, payload, missed));
                }
            }
            Event::Told {
                running,
                token,
                what,
                payload,
            } => {
                match (self.call_of(token), what) {
                    (Some(call), Tell::Part) => {
                        return self
                            .with_caller(|it, io| it.handle_part(io, call, payload, running));
                    }
                    (Some(call), Tell::State) => {
                        self.with_caller(|it, io| it.handle_status(io, call, &payload))
                    }
                    (None, _) => {}
                }
                self.io.respond(&running, Answer::ok(Payload::empty()));
            }
            event => {
                if !self.observe(&event) {
                    self.io.emit(Effect::Node(event));
                }
            }
        }
    }

    /// Returns whether the event has been handled, so that the driver does not need it.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other events are the driver's"
    )]
    fn observe(&mut self, event: &Event) -> bool {
        match event {
            Event::Request(request) if request.kind == RequestKind::Event => {
                return self.serve_streams(request)
                    || self.refuse_options(request)
                    || self.worker.handle_request(&mut self.io, request);
            }
            Event::Request(request) => return self.serve_reserved(request),
            Event::Cancelled { running, reason } => {
                self.feed
                    .iter_mut()
                    .for_each(|feed| feed.handle_cancelled(running));
                return self.worker.handle_cancelled(&mut self.io, running, *reason);
            }
            Event::Abandoned { running, .. } => {
                return self.worker.handle_abandoned(&mut self.io, running);
            }
            Event::Room(app) => {
                self.handle_room(app);
                self.with_holder(|it, _| it.handle_room(app));
                self.with_caller(|it, _| it.handle_room(app));
                self.with_dispatcher(|it, _| it.handle_room(app));
            }
            Event::Link(change) => self.handle_link(change),
            Event::Elsewhere(app) => self
                .feed
                .iter_mut()
                .for_each(|feed| feed.handle_change(&mut self.io, app)),
            Event::Terminated => {
                self.has_terminated = true;
                self.with_holder(|it, io| it.terminate(io));
                self.worker.handle_terminated(&mut self.io);
                self.with_caller(|it, io| it.handle_terminated(io));
            }
            _ => {}
        }
        false
    }

    fn handle_room(&mut self, app: &AppId) {
        self.with_worker(|worker, io| worker.handle_room(io, app));
        self.with_hub(|hub, io| hub.handle_room(io, app));
    }

    fn call_of(&self, token: Token) -> Option<CallId> {
        if let Purpose::Call(call) = self.io.purpose(token)? {
            Some(*call)
        } else {
            None
        }
    }

    fn handle_link(&mut self, change: &LinkChange) {
        if change.cause == Cause::PrincipalChanged {
            // What was meant for one user must not be sent again to the next.
            self.with_holder(|it, io| it.disconnect(io, &change.app));
            self.with_caller(|it, io| it.handle_replaced(io, &change.app));
        }
        self.with_worker(|worker, io| worker.handle_link(io, &change.app, change.state));
        self.with_caller(|it, io| it.handle_link(io, &change.app));
        self.with_holder(|it, io| it.handle_link(io, &change.app));
        self.with_dispatcher(|it, _| it.handle_link(change));
        self.announcer.announce(&mut self.io, &change.app);
        self.startup.update(&mut self.io);
        if change.cause == Cause::Unregistered {
            self.directory
                .handle(&mut self.io, &change.app, directory::Input::Left);
        }
        self.handle_member(&change.app);
    }

    pub(super) fn handle_member(&mut self, app: &AppId) {
        self.directory
            .handle(&mut self.io, app, directory::Input::Link);
        if let Some(feed) = &mut self.feed {
            feed.handle_change(&mut self.io, app);
        }
    }

    fn handle_settled(&mut self, token: Token, settlement: Settlement) {
        let (io, was_sent) = (&mut self.io, self.unsent.take() != Some(token));
        match io.take(token) {
            Some(Purpose::Status(reader)) => {
                self.worker.handle_status_settled(io, reader, &settlement)
            }
            Some(Purpose::Item(reader)) => self.worker.handle_item_settled(io, reader, &settlement),
            Some(Purpose::Report(outcome)) if settlement == Settlement::Delivered => {
                self.worker.handle_reported(outcome)
            }
            Some(Purpose::Part(token)) => io.settle(token, consumed(&settlement)),
            Some(Purpose::AttemptReport(job)) => {
                self.worker.handle_report_settled(io, job, &settlement)
            }
            Some(Purpose::Hub(purpose)) => {
                self.with_hub(|hub, io| hub.handle_settled(io, &purpose, settlement, was_sent))
            }
            Some(Purpose::Call(call)) => {
                let evidence = if !was_sent {
                    Evidence::Unsent
                } else if self.unstarted == Some(token) {
                    Evidence::Unstarted
                } else {
                    Evidence::None
                };
                self.with_caller(|it, io| it.handle_settled(io, call, settlement, evidence))
            }
            Some(Purpose::Signal(call, sequence, token)) => {
                self.with_caller(|it, io| {
                    it.handle_signal_settled(
                        io,
                        (call, sequence, token),
                        settlement.undelivered(),
                        was_sent,
                    )
                });
            }
            Some(Purpose::Members(gateway)) => {
                self.directory
                    .handle(io, &gateway, directory::Input::Page(&settlement))
            }
            Some(Purpose::Declare(app)) => self.announcer.handle_settled(io, &app, &settlement),
            Some(Purpose::Supersede(app, key)) => self.with_dispatcher(|it, parts| {
                it.handle_superseded(parts.io, &app, &key, &settlement)
            }),
            Some(Purpose::Locate(group, app)) => {
                self.with_dispatcher(|it, parts| {
                    it.handle_located(parts, group, &app, &settlement)
                });
            }
            Some(Purpose::Vacancy(group, app)) => {
                self.with_dispatcher(|it, parts| {
                    it.handle_vacancy(parts, group, &app, &settlement)
                });
            }
            Some(Purpose::StreamPart(run)) => self
                .streams(self.io.now)
                .handle_part_settled(run, settlement.undelivered()),
            Some(
                Purpose::Report(_)
                | Purpose::OptionalResponse
                | Purpose::Probe
                | Purpose::Segment(_),
            )
            | None => {}
        }
    }
}

/// Recognises the events of ability calls and subscriptions, which bypass the machines.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other events take the slow path"
)]
#[inline]
fn is_for_driver(event: &Event) -> bool {
    match event {
        Event::Settled { token, .. } | Event::Process { token, .. } | Event::Told { token, .. } => {
            !Io::is_internal(*token)
        }
        Event::Request(Requested {
            kind: RequestKind::Ability,
            target: Some(name),
            ..
        }) => !name.starts_with("NApp."),
        Event::Notified { .. } | Event::Report(_) => true,
        _ => false,
    }
}
