//! Keeps the requests for apps that are expected to come online, and sends them when they do (specification, section 18).
//!
//! Links still drop and clean up. The holder follows each request to such an app, and takes it back if the link reports that it
//! has not started.

mod entry;
mod holds;
mod queues;
mod returning;
mod sending;
mod terms;

use hashbrown::HashMap;
use nacp_link::{
    Answer, Event, Node, Refused, Settlement, StreamEnd, StreamId, Token, Undelivered,
};
use nacp_proto::{AppId, Text};

use super::caller::Caller;
use crate::decision::is_transient;
use crate::effect::{Effect, Outcome};
use crate::ids::{CallId, HoldId};
use crate::io::Io;
use entry::{Entry, Kind};
pub use holds::HoldError;
pub(crate) use holds::Holds;
use queues::{Queues, RETRY};
pub(crate) use terms::Terms;

#[derive(Debug, Default)]
pub(crate) struct Holder {
    holds: Holds,
    /// A call has the driver's token, and anything else an internal one. Boxed, because the map keeps its capacity.
    entries: HashMap<Token, Box<Entry>>,
    /// The subscriptions, by the id that the driver knows and by that of the present link.
    streams: HashMap<StreamId, Token>,
    queues: Queues,
    /// The held jobs that the caller has yet to finish.
    failed_jobs: Vec<(CallId, Outcome)>,
}

impl Holder {
    pub(crate) const fn holds(&self) -> &Holds {
        &self.holds
    }

    pub(crate) const fn holds_mut(&mut self) -> &mut Holds {
        &mut self.holds
    }

    /// Gives a hold the name that its peer has revealed.
    pub(crate) fn name(&mut self, io: &mut Io, hold: HoldId, app: &AppId) {
        self.holds.name(hold, app);
        self.handle_link(io, app);
    }

    pub(crate) fn end(&mut self, io: &mut Io, hold: HoldId) {
        self.holds.remove(hold);
        for app in self.queues.apps() {
            self.queues.wake(io, &app);
        }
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

    /// Returns whether it must be advanced.
    pub(crate) fn has_due(&self) -> bool {
        self.queues.has_due()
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
        if self.queues.wake(io, app)
            && io.node.link_state(app).is_none()
            && io.node.apps().has_gateway()
        {
            io.probe(app);
        }
    }

    pub(crate) fn handle_expired(&mut self, io: &mut Io, token: Token) {
        let Some(entry) = self.entries.get_mut(&token) else {
            return;
        };
        let settlement = match entry.refusal.take().filter(|_| io.is_online(&entry.to)) {
            Some(refusal) => *refusal,
            None => match entry.terms.expire(io, &entry.to) {
                Ok(()) => return entry.arm(io, token),
                Err(reason) => Settlement::Undelivered(reason),
            },
        };
        self.fail(io, token, settlement);
    }

    /// Sends what can leave. The node's events must have been handled, so that all that has returned is in its place.
    pub(crate) fn advance(&mut self, io: &mut Io, mut caller: Option<&mut Caller>) {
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

    pub(crate) fn begin(&mut self, io: &mut Io, hold: HoldId, app: Option<&AppId>) {
        self.holds.insert(hold);
        if let Some(app) = app {
            self.name(io, hold, app);
        }
    }

    fn flush(&mut self, io: &mut Io, mut caller: Option<&mut Caller>, app: &AppId) {
        if !self.holds.covers(app) && io.node.link_state(app).is_none() {
            return self.fail_all(io, app, Undelivered::NoRoute);
        }
        while io.is_online(app)
            && let Some(token) = self.queues.first(app)
            && let Some(entry) = self.entries.get_mut(&token)
        {
            if let Some(at) = entry.not_before.filter(|at| *at > io.now) {
                // The timer is shared with the app's refused requests, which must not wait longer.
                let delay = (at - io.now).min(RETRY.1);
                entry.leave(io, &mut self.queues, token);
                entry.enter(io, &mut self.queues, token, Some(delay));
                continue;
            }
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

    fn remove(&mut self, io: &mut Io, token: Token) -> Option<Box<Entry>> {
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
                let outcome = self.outcome_of(&io.node, &entry.to, settlement);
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

    fn outcome_of(&self, node: &Node, app: &AppId, settlement: Settlement) -> Outcome {
        match refusal_of(settlement) {
            Ok(refusal) => Outcome::local_error(refusal),
            Err(Undelivered::Unreachable) => Outcome::Unreachable(self.holds.explain(node, app)),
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
