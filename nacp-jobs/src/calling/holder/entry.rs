//! One request that the holder follows, from its send to its end.

use std::time::{Duration, Instant};

use nacp_link::{Login, Refused, Request, Settlement, StreamId, Token};
use nacp_proto::{AppId, MessageId, Text};

use super::queues::Queues;
use super::terms::{Limit, Terms};
use crate::calling::caller::Caller;
use crate::calling::submission::Made;
use crate::failure::Failure;
use crate::ids::CallId;
use crate::io::{Alarm, Io, Timer};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) to: AppId,
    pub(super) kind: Kind,
    /// Counts the sends of all kinds.
    order: u64,
    pub(super) terms: Terms,
    /// The app's last refusal, while the request is held.
    pub(super) refusal: Option<Box<Settlement>>,
    /// Whether this app has disconnected from the other, so that it is not held again.
    pub(super) is_final: bool,
    /// The end of its backoff, which not even a new link shortens.
    pub(super) not_before: Option<Instant>,
    expiry: Alarm,
}

#[derive(Debug)]
pub(super) enum Kind {
    Call {
        /// The link forgets a request at its ACK.
        request: Request,
        id: Option<MessageId>,
        made: Made,
    },
    /// The caller has the request, and says when it has returned.
    Job {
        call: CallId,
        retry: u32,
    },
    Subscription(Subscription),
}

#[derive(Debug)]
pub(super) struct Subscription {
    pub(super) pattern: Text,
    pub(super) login: Login,
    /// The driver's token, until the app has first responded.
    pub(super) waiter: Option<Token>,
    /// Its id on the present link.
    pub(super) linked: Option<StreamId>,
    /// Whether an unknown number of events has been lost since the last one.
    pub(super) has_gap: bool,
    /// The renewals in a row that have called for a backoff.
    pub(super) failures: u32,
}

impl Entry {
    pub(super) fn is_shed_call(&self) -> bool {
        matches!((&self.kind, self.refusal.as_deref()), (Kind::Call { .. }, Some(Settlement::Answered(refusal)))
            if Failure::read(&refusal.response.payload).is(Failure::OVERLOADED))
    }

    pub(super) fn new(io: &mut Io, to: &AppId, kind: Kind, terms: Terms) -> Self {
        Self {
            to: to.clone(),
            kind,
            order: io.next_id(),
            terms,
            refusal: None,
            is_final: false,
            not_before: None,
            expiry: Alarm::default(),
        }
    }

    /// Begins to be held.
    pub(super) fn enter(
        &mut self,
        io: &mut Io,
        queues: &mut Queues,
        token: Token,
        delay: Option<Duration>,
    ) {
        queues.insert(io, &self.to, (self.order, token), self.terms.bytes, delay);
        self.arm(io, token);
    }

    pub(super) fn arm(&mut self, io: &mut Io, token: Token) {
        // A deadline in the past would pass for a suspension of the process.
        let expiry = self.terms.expiry(io).map(|at| at.max(io.now));
        io.set(&mut self.expiry, Timer::Held(token), expiry);
    }

    /// Ends being held, if it is.
    pub(super) fn leave(&mut self, io: &mut Io, queues: &mut Queues, token: Token) {
        queues.remove(io, &self.to, (self.order, token), self.terms.bytes);
        io.set(&mut self.expiry, Timer::Held(token), None);
        self.refusal = None;
    }

    /// Returns a subscription's id on the present link.
    pub(super) const fn linked(&self) -> Option<StreamId> {
        match &self.kind {
            Kind::Subscription(subscription) => subscription.linked,
            Kind::Call { .. } | Kind::Job { .. } => None,
        }
    }

    /// Forgets the id that a link has given it. Returns that of a subscription.
    pub(super) fn unlink(&mut self) -> Option<StreamId> {
        match &mut self.kind {
            Kind::Call { id, .. } => *id = None,
            Kind::Job { .. } => {}
            Kind::Subscription(subscription) => {
                subscription.has_gap = subscription.waiter.is_none();
                return subscription.linked.take();
            }
        }
        None
    }

    /// Hands a held request to the node.
    pub(super) fn send(
        &mut self,
        io: &mut Io,
        caller: Option<&mut Caller>,
        token: Token,
    ) -> Result<(), Refused> {
        match &mut self.kind {
            Kind::Call { request, id, made } => {
                if let Limit::Timeout(at) = self.terms.limit {
                    request.limit = Some(at.saturating_duration_since(io.now));
                }
                *id = Some(io.send_call(io.now, *made, request, token)?);
            }
            Kind::Job { call, .. } => caller.map_or(Ok(()), |it| it.send_held(io, *call))?,
            Kind::Subscription(it) => {
                it.linked = Some(io.node.calling().subscribe_as(
                    io.now,
                    it.login,
                    &self.to,
                    &it.pattern,
                    token,
                )?);
            }
        }
        Ok(())
    }
}
