//! Keeps the requests for apps that are expected to come online, and sends them when they do (specification, section 18).
//!
//! Links still drop and clean up. The holder follows each request to such an app, and takes it back if the link reports that it
//! has not started.

mod entry;
mod holds;
mod inputs;
mod queues;
mod returning;
mod sending;
mod terms;

use std::time::Instant;

use hashbrown::HashMap;
use nacp_link::{
    Answer, Event, Login, Node, Refused, Request, Settlement, StreamEnd, StreamId, Token,
    Undelivered,
};
use nacp_proto::{AppId, Text};

use super::caller::CallerInputs;
use crate::calling::submission::Made;
use crate::decision::is_transient;
use crate::effect::{Effect, Outcome};
use crate::ids::{CallId, HoldId};
use crate::io::Io;
use entry::{Entry, Kind};
pub use holds::HoldError;
pub(crate) use holds::Holds;
pub(crate) use inputs::HolderInputs;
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

impl HolderInputs for Holder {
    fn commands(&mut self) -> &mut Holder {
        self
    }

    fn holds(&self) -> &Holds {
        &self.holds
    }

    fn holds_mut(&mut self) -> &mut Holds {
        &mut self.holds
    }

    fn name(&mut self, io: &mut Io, hold: HoldId, app: &AppId) {
        self.holds.name(hold, app);
        self.handle_link(io, app);
    }

    fn end(&mut self, io: &mut Io, hold: HoldId) {
        self.holds.remove(hold);
        for app in self.queues.apps() {
            self.queues.wake(io, &app);
        }
    }

    fn call(
        &mut self,
        io: &mut Io,
        request: &Request,
        token: Token,
        since: Instant,
        made: Made,
    ) -> Result<bool, Refused> {
        self.add_call(io, request, token, since, made)
    }

    fn cancel_call(&mut self, io: &mut Io, token: Token) {
        self.remove_call(io, token);
    }

    fn subscribe(
        &mut self,
        io: &mut Io,
        to: &AppId,
        pattern: &Text,
        waiter: Token,
        since: Instant,
        login: Login,
    ) -> Result<StreamId, Refused> {
        self.add_subscription(io, to, pattern, waiter, since, login)
    }

    fn unsubscribe(&mut self, io: &mut Io, stream: StreamId) -> Option<StreamId> {
        self.remove_subscription(io, stream)
    }

    fn disconnect(&mut self, io: &mut Io, app: &AppId) {
        self.fail_all(io, app, Undelivered::PeerGone);
        for entry in self.entries.values_mut() {
            entry.is_final |= entry.to == *app;
        }
    }

    fn terminate(&mut self, io: &mut Io) {
        self.holds = Holds::default();
        for app in self.queues.apps() {
            self.fail_all(io, &app, Undelivered::Terminated);
        }
    }

    fn intercept(&mut self, io: &mut Io, event: &mut Event, unstarted: Option<Token>) -> bool {
        self.handle_event(io, event, unstarted)
    }

    fn has_due(&self) -> bool {
        self.queues.has_due()
    }

    fn handle_link(&mut self, io: &mut Io, app: &AppId) {
        self.queues.wake(io, app);
        if self.holds.update(&io.node, app) {
            // The other apps may be behind it, or may turn out to have no route.
            for other in self.queues.apps() {
                self.handle_due(io, &other);
            }
        }
    }

    fn handle_room(&mut self, app: &AppId) {
        self.queues.handle_room(app);
    }

    fn handle_due(&mut self, io: &mut Io, app: &AppId) {
        if self.queues.wake(io, app) && io.node.link_state(app).is_none() && io.node.has_gateway() {
            io.probe(app);
        }
    }

    fn handle_expired(&mut self, io: &mut Io, token: Token) {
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

    fn advance(&mut self, io: &mut Io, mut caller: Option<&mut (dyn CallerInputs + 'static)>) {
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
}

impl Holder {
    pub(crate) fn begin(&mut self, io: &mut Io, hold: HoldId, app: Option<&AppId>) {
        self.holds.insert(hold);
        if let Some(app) = app {
            self.name(io, hold, app);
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
