//! The messages between a hub and its own app's calls (specification, 16.1.8).
//!
//! They become the events that a link would have produced, so neither the caller nor the hub has a second code path. Each
//! method of [`Io`] here passes any other message to the node.

use std::collections::VecDeque;

use hashbrown::{HashMap, HashSet};
use nacp_link::{
    Answer, Answered, Event, Login, Refused, Request, Requested, RunningId, Settlement, Tell,
    Token, Undelivered,
};
use nacp_proto::{AppId, MessageId, Payload, RequestKind, Signal, Text};

use super::Io;

/// Returns the name of the job that a request is for.
type NameOf = fn(&Requested) -> Option<Text>;

#[derive(Debug)]
pub(super) struct Loopback {
    /// The jobs that may be requested.
    names: HashSet<Text>,
    name_of: NameOf,
    /// The unanswered requests, statuses and parts, each with its token unless it has been abandoned.
    open: HashMap<MessageId, Option<Token>>,
    /// New requests are refused while so many messages are open.
    capacity: usize,
    events: VecDeque<Event>,
    is_closed: bool,
}

impl Loopback {
    fn settle(&mut self, token: Option<Token>, settlement: Settlement) {
        self.events
            .extend(token.map(|token| Event::Settled { token, settlement }));
    }

    fn token_of(&self, request: &MessageId) -> Option<Token> {
        *self.open.get(request)?
    }

    fn check_open(&self) -> Result<(), Undelivered> {
        (!self.is_closed)
            .then_some(())
            .ok_or(Undelivered::Terminated)
    }
}

impl Io {
    /// Opens the loopback, or replaces its names and its capacity.
    pub fn open_loopback(&mut self, names: HashSet<Text>, name_of: NameOf, capacity: usize) {
        let kept = self.loopback.take().map(|old| (old.open, old.events));
        let (open, events) = kept.unwrap_or_default();
        self.loopback = Some(Box::new(Loopback {
            names,
            name_of,
            open,
            capacity,
            events,
            is_closed: false,
        }));
    }

    /// Refuses further requests and signals. Those that are open can still be answered.
    pub fn close_loopback(&mut self) {
        if let Some(loopback) = &mut self.loopback {
            loopback.is_closed = true;
        }
    }

    pub(super) fn is_local(&self, app: &AppId) -> bool {
        self.loopback.is_some() && app == self.node.app_id()
    }

    pub(crate) fn has_local_events(&self) -> bool {
        self.loopback
            .as_ref()
            .is_some_and(|loopback| !loopback.events.is_empty())
    }

    pub(crate) fn poll_local_event(&mut self) -> Option<Event> {
        self.loopback.as_mut()?.events.pop_front()
    }

    /// Returns an id that no other run of this app has used: the hub stores it as the job's.
    fn local_id(&mut self) -> MessageId {
        let instance = u128::from_be_bytes(self.node.instance().0);
        MessageId::sequenced(self.next_id(), instance as u64)
    }

    /// As [`Node::request`](nacp_link::Node::request).
    pub(crate) fn request(
        &mut self,
        login: Login,
        request: &Request,
        token: Token,
    ) -> Result<MessageId, Refused> {
        let is_local = request.kind == RequestKind::Event && self.is_local(&request.to);
        if let Some(requested) = is_local.then(|| Requested::local(self.local_id(), request))
            && let Some(loopback) = &mut self.loopback
            && (loopback.name_of)(&requested).is_some_and(|name| loopback.names.contains(&name))
        {
            loopback.check_open()?;
            if loopback.open.len() >= loopback.capacity {
                return Err(Undelivered::Refused.into());
            }
            let id = requested.id.clone();
            loopback.open.insert(id.clone(), Some(token));
            loopback.events.push_back(Event::Request(requested));
            return Ok(id);
        }
        self.node
            .calling()
            .request_as(self.now, login, request, token)
    }

    /// As [`Node::signal`](nacp_link::Node::signal).
    pub(crate) fn signal(
        &mut self,
        to: &AppId,
        request: &MessageId,
        signal: &Signal,
        token: Token,
    ) -> Result<MessageId, Refused> {
        let Some((id, loopback)) = self
            .is_local(to)
            .then(|| self.local_id())
            .zip(self.loopback.as_mut())
        else {
            return self.node.signal(self.now, to, request, signal, Some(token));
        };
        loopback.check_open()?;
        if loopback.open.contains_key(request) {
            loopback.events.push_back(Event::Signal {
                running: RunningId::local(request.clone()),
                from: to.clone(),
                signal: signal.clone(),
            });
        }
        loopback.settle(Some(token), Settlement::Delivered);
        Ok(id)
    }

    /// Stops waiting for a message, and withdraws it if it has not been transmitted.
    pub fn abandon(&mut self, to: &AppId, (id, token): &super::Outstanding) {
        self.take(*token);
        let is_local = self.is_local(to);
        match self.loopback.as_mut().filter(|_| is_local) {
            Some(loopback) => {
                if let Some(token) = loopback.open.get_mut(id) {
                    *token = None;
                }
            }
            None => self.node.abandon(self.now, to, id),
        }
    }

    /// As [`abandon`](Self::abandon), and lets an ability's handler know.
    pub(crate) fn abandon_call(&mut self, to: &AppId, request: &super::Outstanding) {
        self.node.calling().abandon_call(self.now, to, &request.0);
        self.abandon(to, request);
    }

    /// Has the worker end a job's request, as [`Jobs::abandon_job`](nacp_link::internal::Jobs::abandon_job) does.
    pub(crate) fn abandon_job(&mut self, to: &AppId, request: &MessageId) {
        let is_local = self.is_local(to);
        let Some(loopback) = self.loopback.as_mut().filter(|_| is_local) else {
            return self.node.jobs().abandon_job(self.now, to, request);
        };
        if loopback.open.remove(request).is_some() {
            loopback.events.push_back(Event::Cancelled {
                running: RunningId::local(request.clone()),
                reason: Undelivered::Discarded,
            });
        }
    }

    /// As [`Node::progress`](nacp_link::Node::progress), which fails only if the request has been cancelled.
    pub fn progress(&mut self, running: &RunningId, update: &Payload) {
        let Some((request, loopback)) = running.as_local().zip(self.loopback.as_mut()) else {
            let _ = self.node.progress(self.now, running, update);
            return;
        };
        if let Some(token) = loopback.token_of(request) {
            loopback.events.push_back(Event::Process {
                request: request.clone(),
                token,
                payload: update.clone(),
                missed: Some(0),
            });
        }
    }

    /// As [`Jobs::tell`](nacp_link::internal::Jobs::tell).
    pub(crate) fn tell(
        &mut self,
        running: &RunningId,
        (what, payload): (Tell, &Payload),
        token: Token,
    ) -> Result<(), Refused> {
        let local = running.as_local().map(|request| (request, self.local_id()));
        let Some(((request, id), loopback)) = local.zip(self.loopback.as_mut()) else {
            return self
                .node
                .jobs()
                .tell(self.now, running, (what, payload), Some(token));
        };
        let call = loopback.token_of(request).ok_or(Undelivered::Discarded)?;
        loopback.open.insert(id.clone(), Some(token));
        loopback.events.push_back(Event::Told {
            running: RunningId::local(id),
            token: call,
            what,
            payload: payload.clone(),
        });
        Ok(())
    }

    /// As [`Node::respond`](nacp_link::Node::respond).
    pub(crate) fn respond_awaited(
        &mut self,
        running: &RunningId,
        answer: Answer,
        token: Option<Token>,
    ) {
        let Some((request, loopback)) = running.as_local().zip(self.loopback.as_mut()) else {
            let answer = crate::failure::for_user(
                &self.node,
                self.node.users().requesting_user(running),
                answer,
            );
            return self.node.respond(self.now, running, answer, token);
        };
        let Some(call) = loopback.open.remove(request) else {
            return loopback.settle(token, Settlement::Undelivered(Undelivered::Discarded));
        };
        // A failure must count as reported before its caller can repeat the request.
        loopback.settle(token, Settlement::Delivered);
        let answered = Answered::local(request.clone(), answer);
        loopback.settle(call, Settlement::Answered(answered));
    }
}
