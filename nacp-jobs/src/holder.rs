//! Keeps the requests for apps that are expected to come online, and sends them when they do (specification, section 18).
//!
//! Links still drop and clean up. The holder follows each request to such an app, and takes it back if the link reports that it
//! has not started.

mod entry;
mod holds;
mod queues;
mod returning;
mod sending;

use hashbrown::HashMap;
use nacp_link::{Answer, Event, Refused, Settlement, StreamEnd, StreamId, Token, Undelivered};
use nacp_proto::{AppId, Text};

use crate::caller::CallerInputs;
use crate::effect::{Effect, Outcome};
use crate::ids::{CallId, HoldId};
use crate::io::{Io, is_transient};
use entry::{Entry, Kind, Limit};
use holds::Holds;
use queues::Queues;

#[derive(Debug, Default)]
pub(crate) struct Holder {
    holds: Holds,
    /// A call has the driver's token, and anything else an internal one.
    entries: HashMap<Token, Entry>,
    /// The subscriptions, by the id that the driver knows and by that of the present link.
    streams: HashMap<StreamId, Token>,
    queues: Queues,
    /// The held jobs that the caller has yet to finish.
    failed_jobs: Vec<(CallId, Outcome)>,
}

impl Holder {
    pub(crate) fn begin(&mut self, io: &mut Io, hold: HoldId, app: Option<&AppId>) {
        self.holds.insert(hold, app.cloned());
        if let Some(app) = app {
            self.handle_link(io, app);
        }
    }

    pub(crate) fn set_error(&mut self, hold: HoldId, error: Text) {
        self.holds.set_error(hold, error);
    }

    pub(crate) fn end(&mut self, io: &mut Io, hold: HoldId) {
        self.holds.remove(hold);
        for app in self.queues.apps() {
            self.queues.wake(io, &app);
        }
    }

    /// Returns whether a new request is followed. An app that has connected by other means is not expected behind a gateway.
    pub(crate) fn covers(&self, io: &Io, app: &AppId) -> bool {
        let is_behind = || self.holds.covers(app) && io.node.here(app).is_none() && !app.is_any();
        (self.holds.dials(app) || is_behind()) && app != io.node.app_id()
    }

    pub(crate) fn explain(&self, app: &AppId) -> Text {
        self.holds.explain(app)
    }

    /// Returns a connection error if no app is online.
    pub(crate) fn outage(&self, io: &Io) -> Option<Text> {
        let error = self.holds.first_error()?;
        io.node.online().next().is_none().then(|| error.clone())
    }

    /// Fails what is held for an app, and lets what is under way end with its link.
    pub(crate) fn disconnect(&mut self, io: &mut Io, app: &AppId) {
        self.fail_all(io, app, Undelivered::PeerGone);
        for entry in self.entries.values_mut() {
            entry.is_final |= entry.to == *app;
        }
    }

    pub(crate) fn terminate(&mut self, io: &mut Io) {
        self.holds = Holds::default();
        for app in self.queues.apps() {
            self.fail_all(io, &app, Undelivered::Terminated);
        }
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, app: &AppId) {
        self.queues.wake(io, app);
        if self.holds.update(&io.node, app) {
            // The other apps may be behind it, or may turn out to have no route.
            for other in self.queues.apps() {
                self.handle_due(io, &other);
            }
        }
    }

    pub(crate) fn handle_room(&mut self, app: &AppId) {
        self.queues.handle_room(app);
    }

    /// Retries an app's refused requests, or looks for it behind the gateways.
    pub(crate) fn handle_due(&mut self, io: &mut Io, app: &AppId) {
        if self.queues.wake(io, app) && io.node.link_state(app).is_none() && io.node.has_gateway() {
            io.probe(app);
        }
    }

    pub(crate) fn handle_expired(&mut self, io: &mut Io, token: Token) {
        let Some(entry) = self.entries.get_mut(&token) else {
            return;
        };
        let settlement = match entry.refusal.take() {
            _ if !io.is_online(&entry.to) => Settlement::Undelivered(Undelivered::Unreachable),
            Some(refusal) => *refusal,
            // Only the link's backpressure holds it up, which has no limit.
            None if entry.terms.limit == Limit::Grace => return entry.extend(io, token),
            None => Settlement::Undelivered(Undelivered::Timeout),
        };
        self.fail(io, token, settlement);
    }

    /// Sends what can leave. The node's events must have been handled, so that all that has returned is in its place.
    pub(crate) fn advance(
        &mut self,
        io: &mut Io,
        mut caller: Option<&mut (dyn CallerInputs + 'static)>,
    ) {
        while let Some((call, note)) = caller.as_mut().and_then(|it| it.poll_hold_note()) {
            self.handle_note(io, call, note);
        }
        while let Some(app) = self.queues.poll_due() {
            self.flush(io, caller.as_deref_mut(), &app);
        }
        if let Some(caller) = caller {
            for (call, outcome) in std::mem::take(&mut self.failed_jobs) {
                caller.finish_held(io, call, outcome);
            }
        }
        if self.queues.poll_room() {
            io.emit(Effect::RoutesChanged);
        }
    }

    fn flush(
        &mut self,
        io: &mut Io,
        mut caller: Option<&mut (dyn CallerInputs + 'static)>,
        app: &AppId,
    ) {
        if !self.holds.covers(app) && io.node.link_state(app).is_none() {
            return self.fail_all(io, app, Undelivered::NoRoute);
        }
        while io.is_online(app)
            && let Some(token) = self.queues.first(app)
            && let Some(entry) = self.entries.get_mut(&token)
        {
            match entry.send(io, caller.as_deref_mut(), token) {
                Ok(()) => {
                    self.streams.extend(entry.linked().map(|id| (id, token)));
                    entry.leave(io, &mut self.queues, token);
                }
                Err(Refused::Full) => return,
                Err(Refused::Undelivered(reason)) if is_transient(reason) => break,
                Err(Refused::Undelivered(reason)) => {
                    self.fail(io, token, Settlement::Undelivered(reason));
                }
            }
        }
        self.queues.arm_probe(io, app);
    }

    fn remove(&mut self, io: &mut Io, token: Token) -> Option<Entry> {
        let mut entry = self.entries.remove(&token)?;
        entry.leave(io, &mut self.queues, token);
        if let Kind::Subscription(_) = entry.kind {
            for id in entry.linked().into_iter().chain([stream_of(token)]) {
                self.streams.remove(&id);
            }
        }
        Some(entry)
    }

    fn fail_all(&mut self, io: &mut Io, app: &AppId, reason: Undelivered) {
        for token in self.queues.tokens(app) {
            self.fail(io, token, Settlement::Undelivered(reason));
        }
    }

    /// Ends a request that no link has.
    fn fail(&mut self, io: &mut Io, token: Token, settlement: Settlement) {
        let Some(entry) = self.remove(io, token) else {
            return;
        };
        let event = match entry.kind {
            Kind::Call { .. } => Event::Settled { token, settlement },
            Kind::Job { call, .. } => {
                let outcome = self.outcome_of(&entry.to, settlement);
                return self.failed_jobs.push((call, outcome));
            }
            Kind::Subscription(subscription) => match subscription.waiter {
                Some(token) => Event::Settled { token, settlement },
                None => Event::StreamEnded {
                    stream: stream_of(token),
                    reason: end_of(settlement),
                },
            },
        };
        io.emit(Effect::Node(event));
    }

    fn outcome_of(&self, app: &AppId, settlement: Settlement) -> Outcome {
        match refusal_of(settlement) {
            Ok(refusal) => Outcome::local_error(refusal),
            Err(Undelivered::Unreachable) => Outcome::Unreachable(self.explain(app)),
            Err(reason) => Outcome::Unanswered(reason),
        }
    }
}

/// Returns the id by which the driver knows a subscription.
fn stream_of(token: Token) -> StreamId {
    StreamId::unlinked(token.0)
}

fn end_of(settlement: Settlement) -> StreamEnd {
    match refusal_of(settlement) {
        Ok(refusal) => StreamEnd::Refused {
            why: refusal.why().map(Text::new),
        },
        Err(reason) => StreamEnd::Undelivered(reason),
    }
}

/// Returns the response of a failed request, or why it has none.
fn refusal_of(settlement: Settlement) -> Result<Answer, Undelivered> {
    let reason = settlement.undelivered().unwrap_or(Undelivered::Discarded);
    if let Settlement::Answered(answered) = settlement
        && let nacp_proto::Outcome::NotOk { why } = answered.response.outcome
    {
        return Ok(Answer::not_ok(
            why.unwrap_or_default(),
            answered.response.payload,
        ));
    }
    Err(reason)
}
