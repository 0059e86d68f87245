//! New requests, and their cancellation. A request is held only if it has no link, or older ones are waiting.

use std::time::Instant;

use nacp_link::{Login, Refused, Request, StreamId, Token, Undelivered};
use nacp_proto::{AppId, Text};

use super::entry::{Entry, Kind, Subscription};
use super::terms::{Limit, Terms};
use super::{Holder, stream_of};
use crate::calling::caller::Caller;
use crate::calling::submission::Made;
use crate::calling::submission::Submission;
use crate::decision::Routing;
use crate::ids::CallId;
use crate::io::Io;

impl Holder {
    /// Returns whether the call is held.
    pub(crate) fn call(
        &mut self,
        io: &mut Io,
        request: &Request,
        token: Token,
        since: Instant,
        made: Made,
    ) -> Result<bool, Refused> {
        let (to, terms) = (&request.to, Terms::of(io, request, since));
        let id = self.send(io, to, terms, |io| {
            io.send_call(io.now, made, request, token)
        })?;
        let (is_held, request) = (id.is_none(), request.clone());
        let entry = Entry::new(io, to, Kind::Call { request, id, made }, terms);
        self.insert(io, token, entry, is_held);
        Ok(is_held)
    }

    pub(crate) fn cancel_call(&mut self, io: &mut Io, token: Token) {
        if let Some(entry) = self.remove(io, token)
            && let Kind::Call { id: Some(id), .. } = entry.kind
        {
            io.node.calling().abandon_call(io.now, &entry.to, &id);
        }
    }

    pub(crate) fn submit(
        &mut self,
        io: &mut Io,
        caller: &mut Caller,
        submission: &Submission,
        since: Instant,
    ) -> Result<CallId, Refused> {
        let request = &submission.request;
        let (to, terms) = (&request.to, Terms::of(io, request, since));
        let sent = self.send(io, to, terms, |io| {
            caller.submit(io, submission, Routing::Held)
        })?;
        let call = sent.unwrap_or_else(|| caller.create_held(io, submission.clone()));
        let entry = Entry::new(io, to, Kind::Job { call, retry: 0 }, terms);
        self.insert(io, Io::internal(call.0), entry, sent.is_none());
        Ok(call)
    }

    pub(crate) fn subscribe(
        &mut self,
        io: &mut Io,
        to: &AppId,
        pattern: &Text,
        waiter: Token,
        since: Instant,
        login: Login,
    ) -> Result<StreamId, Refused> {
        let token = Io::internal(io.next_id());
        let terms = Terms {
            bytes: pattern.len() as u64,
            since,
            limit: Limit::Grace,
        };
        let linked = self.send(io, to, terms, |io| {
            io.node
                .calling()
                .subscribe_as(io.now, login, to, pattern, token)
        })?;
        let subscription = Subscription {
            pattern: pattern.clone(),
            login,
            waiter: Some(waiter),
            linked,
            has_gap: false,
            failures: 0,
        };
        let ids = linked.into_iter().chain([stream_of(token)]);
        self.streams.extend(ids.map(|id| (id, token)));
        let entry = Entry::new(io, to, Kind::Subscription(subscription), terms);
        self.insert(io, token, entry, linked.is_none());
        Ok(stream_of(token))
    }

    /// Stops renewing a subscription. Returns its id on the present link.
    pub(crate) fn unsubscribe(&mut self, io: &mut Io, stream: StreamId) -> Option<StreamId> {
        let token = *self.streams.get(&stream)?;
        let Kind::Subscription(subscription) = self.remove(io, token)?.kind else {
            return None;
        };
        if let Some(waiter) = subscription.waiter {
            io.settle(waiter, Err(Undelivered::Discarded));
        }
        subscription.linked
    }

    /// Returns `None` if the request is to be held.
    fn send<T>(
        &mut self,
        io: &mut Io,
        to: &AppId,
        terms: Terms,
        send: impl FnOnce(&mut Io) -> Result<T, Refused>,
    ) -> Result<Option<T>, Refused> {
        // A request that the app then refuses could not be turned away.
        if self.queues.has(to) {
            self.queues.admit(io, to, terms.bytes)?;
        }
        if self.queues.first(to).is_some() {
            return Ok(None);
        }
        // The node would report a route error for what is only a wait.
        let may_have_route = io.node.apps().has_gateway()
            || io.node.link_state(to).is_some()
            || to == io.node.app_id();
        let sent = if may_have_route {
            send(io)
        } else {
            Err(Undelivered::NoRoute.into())
        };
        match sent {
            Err(Refused::Undelivered(Undelivered::NoRoute)) => {
                self.queues.admit(io, to, terms.bytes).map(|()| None)
            }
            sent => sent.map(Some),
        }
    }

    fn insert(&mut self, io: &mut Io, token: Token, mut entry: Entry, is_held: bool) {
        if is_held {
            entry.enter(io, &mut self.queues, token, None);
        }
        self.entries.insert(token, Box::new(entry));
    }
}
