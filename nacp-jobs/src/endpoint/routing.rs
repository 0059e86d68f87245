//! Passes the node's events to the machines that they concern.

use std::time::Instant;

use nacp_link::{Answer, Cause, Event, Evidence, LinkChange, Requested, Settlement, Tell, Token};
use nacp_proto::{AppId, Payload, RequestKind};

use super::Endpoint;
use crate::directory;
use crate::effect::Effect;
use crate::ids::CallId;
use crate::io::{Io, Purpose, consumed};
use crate::wire::Status;

impl Endpoint {
    /// Returns the next thing that the driver must do.
    #[must_use = "an effect that is dropped is lost"]
    #[inline]
    pub fn poll_effect(&mut self, now: Instant) -> Option<Effect> {
        // Each step waits until those above it have nothing left, so that it never acts on stale state.
        loop {
            if let Some(effect) = self.io.poll_effect() {
                if !self.relay_takes_effect(&effect) && !self.streams_take_effect(&effect) {
                    return Some(effect);
                }
            } else if let Some(event) = self.io.node.poll_event() {
                if let Some(event) = self.route(now, event) {
                    return Some(Effect::Node(event));
                }
            } else if self.has_stream_work {
                self.advance_streams(now);
            } else if self.is_dirty {
                self.advance(now);
            } else {
                return None;
            }
        }
    }

    /// Routes the events between a hub and its own app, as those of a link.
    pub(super) fn route_local(&mut self, now: Instant) {
        while let Some(event) = self.io.poll_local_event() {
            if let Some(event) = self.route(now, event) {
                self.io.emit(Effect::Node(event));
            }
        }
    }

    /// Offers an event to each part in turn, until one takes it. A part may also act on an event that it leaves to the later ones.
    ///
    /// Returns the event if it bypasses the machines. If they leave one to the driver, it follows their effects.
    #[inline]
    fn route(&mut self, now: Instant, mut event: Event) -> Option<Event> {
        let mut evidence = Evidence::None;
        if let Event::Settled { settlement, .. } = &mut event {
            evidence = settlement.take_evidence();
        }
        // The holder is first, because what it takes back has not ended for anyone else.
        if self.holder.is_some() && self.holder_takes(now, &mut event, evidence) {
            return None;
        }
        if is_for_driver(&event) {
            return Some(event);
        }
        // Segments leave the job machines alone, so they precede `touch`.
        if self.streams_take(now, &event) {
            return None;
        }
        self.touch(now);
        if !self.act_as_sender(&event) {
            return None;
        }
        // The worker is last, because it would start a key that is the relay's, and refuse a name that is the hub's.
        if !self.relay_takes(&event) && !self.hub_takes(&event) {
            self.route_to_machines(event, evidence);
        }
        self.io.node.users_mut().act_as(None);
        None
    }

    fn holder_takes(&mut self, now: Instant, event: &mut Event, evidence: Evidence) -> bool {
        self.io.now = self.io.now.max(now);
        let holder = self.holder.as_mut();
        let is_taken = holder.is_some_and(|it| it.takes(&mut self.io, event, evidence));
        // The end of one call can release the next.
        let is_call = matches!(event, Event::Settled { token, .. } if !Io::is_internal(*token));
        self.is_dirty |= is_taken || is_call && self.holder.as_ref().is_some_and(|it| it.has_due());
        is_taken
    }

    fn hub_takes(&mut self, event: &Event) -> bool {
        let hub = self.hub.as_mut();
        hub.is_some_and(|hub| hub.takes(&mut self.io, event))
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other events are the driver's"
    )]
    fn route_to_machines(&mut self, event: Event, evidence: Evidence) {
        match event {
            Event::Settled { token, settlement } => {
                self.handle_settled(token, settlement, evidence)
            }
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
                        let status = payload.decode().unwrap_or_else(|_| Status {
                            is_accepted: true,
                            ..Status::default()
                        });
                        self.with_caller(|it, io| it.handle_status(io, call, status));
                        self.with_relay(|it, _| it.handle_status(call, status));
                    }
                    (None, _) => {}
                }
                self.io.respond(&running, Answer::ok(Payload::empty()));
            }
            event => {
                if !self.machines_take(&event) {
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
    fn machines_take(&mut self, event: &Event) -> bool {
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

    pub(super) fn handle_room(&mut self, app: &AppId) {
        self.with_worker(|worker, io| worker.handle_room(io, app));
        self.with_hub(|hub, io| hub.handle_room(io, app));
        self.with_relay(|relay, io| relay.handle_room(io, app));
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

    fn handle_settled(&mut self, token: Token, settlement: Settlement, evidence: Evidence) {
        let (io, was_sent) = (&mut self.io, evidence != Evidence::Unsent);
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
            Some(Purpose::RelayQuery) => self.handle_queried(token, &settlement),
            Some(Purpose::Call(call)) => {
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
                | Purpose::RelayedSignal(_)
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
