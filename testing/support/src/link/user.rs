//! What the users of the nodes do.

use std::time::{Duration, Instant};

use nacp_link::{
    Answer, DialId, Refused, Request, RunningId, Settlement, StreamId, SubscriptionId, Tell, Token,
    Undelivered,
};
use nacp_proto::{AppId, Headers, MessageId, Payload, RequestKind, Signal, Text};

use super::text::{app, id, payload};
use super::{Site, World};

/// A send that may have to wait for room.
#[derive(Debug, Clone)]
pub(super) enum Send {
    Request(Request),
    Signal(MessageId, Signal),
    Subscribe(Text),
    Process(RunningId, Payload),
}

impl Site {
    /// Sends at once, or waits behind those who wait already.
    fn send(&mut self, at: Duration, now: Instant, to: &AppId, token: Token, send: Send) {
        let callers = self.callers.entry(to.clone()).or_default();
        callers.push_back((token, send));
        if callers.len() == 1 {
            self.retry(at, now, to);
        }
    }

    /// There is room: those who wait for it get it in the order of their calls.
    pub(super) fn retry(&mut self, at: Duration, now: Instant, to: &AppId) {
        while let Some((token, send)) = self.callers.get(to).and_then(|callers| callers.front()) {
            let (token, send) = (*token, send.clone());
            if !matches!(send, Send::Process(..)) && self.node.link(to).is_none() {
                self.addressed.insert(to.clone());
            }
            match self.submit(now, to, token, &send) {
                Err(Refused::Full) => return,
                Err(Refused::Undelivered(reason)) => {
                    self.settle(at, token, Settlement::Undelivered(reason));
                }
                Ok(()) => {}
            }
            self.callers.get_mut(to).unwrap().pop_front();
        }
    }

    fn submit(
        &mut self,
        now: Instant,
        to: &AppId,
        token: Token,
        send: &Send,
    ) -> Result<(), Refused> {
        let node = self.node();
        match send {
            Send::Request(request) => {
                let id = node.request(now, request, token)?;
                self.requests.insert(token, id);
            }
            Send::Signal(request, signal) => {
                let id = node.signal(now, to, request, signal, Some(token))?;
                self.requests.insert(token, id);
            }
            Send::Subscribe(pattern) => {
                let stream = node.subscribe(now, to, pattern, token)?;
                self.streams.insert(token, stream);
            }
            Send::Process(running, payload) => {
                node.process(now, running, payload, Some(token))?;
            }
        }
        Ok(())
    }
}

impl World {
    /// Wants an app online. The attempt, whose first connection is still to be made.
    pub fn connect(&mut self, site: usize, target: Option<AppId>) -> (DialId, Token) {
        let (now, token) = (self.now(), self.token());
        let attempt = self.node(site).connect(now, target, None, Some(token));
        let dial = self.next_dial(site);
        assert_eq!(dial, attempt, "an attempt begins with a dial");
        (dial.unwrap(), token)
    }

    /// The next connection that a node asks for.
    pub fn next_dial(&mut self, site: usize) -> Option<DialId> {
        self.drain_site(site);
        self.sites[site].dials.pop_front()
    }

    fn send(&mut self, site: usize, to: &AppId, send: Send) -> Token {
        let (at, now, token) = (self.at(), self.now(), self.token());
        self.sites[site].send(at, now, to, token, send);
        token
    }

    /// Sends a signal called by its text.
    pub fn signal(&mut self, site: usize, to: &str, label: &str) -> Token {
        let signal = Signal::Normal(payload(label));
        self.send(site, &app(to), Send::Signal(id("some-run"), signal))
    }

    /// Sends several signals, called by a letter and a number.
    pub fn signals(
        &mut self,
        site: usize,
        to: &str,
        numbers: impl IntoIterator<Item = u32>,
    ) -> Vec<Token> {
        numbers
            .into_iter()
            .map(|number| self.signal(site, to, &format!("m{number}")))
            .collect()
    }

    /// Calls an ability with a text.
    pub fn request(&mut self, site: usize, to: &str, label: &str) -> Token {
        self.ask(site, to, label, RequestKind::Ability, None)
    }

    /// As [`request`](Self::request), for a call that may be replayed to another process.
    pub fn request_idempotent(&mut self, site: usize, to: &str, label: &str) -> Token {
        let token = self.request(site, to, label);
        self.set_idempotent(site, to, token);
        token
    }

    /// Lets a request be replayed to another process, unless it was refused.
    pub fn set_idempotent(&mut self, site: usize, to: &str, request: Token) {
        if let Some(id) = self.sites[site].requests.get(&request).cloned() {
            self.node(site).set_idempotent(&app(to), &id);
        }
    }

    /// Starts an event with a text.
    pub fn start(&mut self, site: usize, to: &str, label: &str) -> (Token, MessageId) {
        let token = self.ask(site, to, label, RequestKind::Event, None);
        (token, self.sites[site].requests[&token].clone())
    }

    pub fn ask(
        &mut self,
        site: usize,
        to: &str,
        label: &str,
        kind: RequestKind,
        limit: Option<Duration>,
    ) -> Token {
        let request = Request {
            to: app(to),
            kind,
            target: Text::from_static("work"),
            payload: payload(label),
            limit,
            key: None,
            headers: Headers::default(),
        };
        self.call(site, request)
    }

    pub fn call(&mut self, site: usize, request: Request) -> Token {
        let to = request.to.clone();
        self.send(site, &to, Send::Request(request))
    }

    /// The stream is there as soon as there is room for the subscribe.
    pub fn subscribe(&mut self, site: usize, to: &str, pattern: &str) -> (Token, Option<StreamId>) {
        let token = self.send(site, &app(to), Send::Subscribe(Text::new(pattern)));
        (token, self.sites[site].streams.get(&token).copied())
    }

    pub fn unsubscribe(&mut self, site: usize, stream: StreamId) -> Token {
        let (now, token) = (self.now(), self.token());
        self.node(site).unsubscribe(now, stream, Some(token));
        token
    }

    /// An event on a node's bus: every remote subscription that it hits gets a notify.
    pub fn emit(&mut self, site: usize, name: &str, label: &str) -> Vec<Token> {
        let hit: Vec<_> = self.sites[site]
            .listeners
            .iter()
            .filter(|(_, pattern)| matches(pattern, name))
            .map(|(subscription, _)| subscription.clone())
            .collect();
        hit.into_iter()
            .map(|subscription| self.notify(site, &subscription, name, label))
            .collect()
    }

    pub fn notify(
        &mut self,
        site: usize,
        subscription: &SubscriptionId,
        name: &str,
        label: &str,
    ) -> Token {
        let (at, now, token) = (self.at(), self.now(), self.token());
        let (name, payload) = (Text::new(name), payload(label));
        let node = self.node(site);
        let refused = node.notify(now, subscription, &name, &payload, Some(token));
        if refused == Err(Refused::Full) {
            node.miss(subscription);
        }
        if let Err(refused) = refused {
            let reason = match refused {
                Refused::Full => Undelivered::Refused,
                Refused::Undelivered(reason) => reason,
            };
            self.sites[site].settle(at, token, Settlement::Undelivered(reason));
        }
        token
    }

    /// Answers the request of this label well, with the label.
    pub fn answer(&mut self, site: usize, label: &str) -> Token {
        self.answer_with(site, label, Answer::ok(payload(label)))
    }

    pub fn answer_with(&mut self, site: usize, label: &str, answer: Answer) -> Token {
        let (now, token) = (self.now(), self.token());
        let (_, running) = self.sites[site].running[label].clone();
        self.node(site).respond(now, &running, answer, Some(token));
        token
    }

    /// Sends one process item of the event of this label.
    pub fn process(&mut self, site: usize, event: &str, label: &str) -> Token {
        let (to, running) = self.sites[site].running[event].clone();
        self.process_for(site, &to, running, label)
    }

    /// Reports how far a job is, and waits for nothing.
    pub fn progress(&mut self, site: usize, event: &str, label: &str) {
        let (now, (_, running)) = (self.now(), self.sites[site].running[event].clone());
        let taken = self.node(site).progress(now, &running, &payload(label));
        assert_eq!(taken, Ok(()));
    }

    /// A job tells whoever has asked for it a part of its result.
    pub fn part(&mut self, site: usize, event: &str, label: &str) -> Token {
        let (now, token) = (self.now(), self.token());
        let (_, running) = self.sites[site].running[event].clone();
        let (what, node) = ((Tell::Part, &payload(label)), self.node(site));
        assert_eq!(node.jobs().tell(now, &running, what, Some(token)), Ok(()));
        token
    }

    pub fn process_for(
        &mut self,
        site: usize,
        to: &AppId,
        running: RunningId,
        label: &str,
    ) -> Token {
        self.send(site, to, Send::Process(running, payload(label)))
    }

    pub fn disconnect(&mut self, site: usize, from: &str) -> Token {
        let (now, token) = (self.now(), self.token());
        self.node(site).disconnect(now, &app(from), Some(token));
        token
    }

    pub fn terminate(&mut self, site: usize) -> Token {
        let (now, token) = (self.now(), self.token());
        self.node(site).terminate(now, Some(token));
        token
    }

    /// Whether this caller waits for room.
    pub fn is_waiting(&self, site: usize, token: Token) -> bool {
        let mut callers = self.sites[site].callers.values().flatten();
        callers.any(|(waiting, _)| *waiting == token)
    }

    /// How many callers of a node wait for room.
    pub fn callers(&self, site: usize) -> usize {
        self.sites[site]
            .callers
            .values()
            .map(|callers| callers.len())
            .sum()
    }
}

/// Whether a name hits a pattern: segments joined by `:`, of which `*` stands for any one.
fn matches(pattern: &str, name: &str) -> bool {
    let (wanted, given): (Vec<_>, Vec<_>) =
        (pattern.split(':').collect(), name.split(':').collect());
    wanted.len() == given.len()
        && wanted
            .iter()
            .zip(&given)
            .all(|(wanted, given)| *wanted == "*" || wanted == given)
}
