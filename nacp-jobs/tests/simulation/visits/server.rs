//! One endpoint with its disk, its handlers and the visitors that are connected to it.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use nacp_jobs::http::{Errand, Plan, Problem, Reply, Verb, Visitor};
use nacp_jobs::{Change, Effect, Endpoint, Failure, Interrupted, RunId};
use nacp_link::{
    Admittance, Answer, Config, Event, Node, Origin, PeerId, RunningId, Source, Terms, Token,
    Transmit, UserId, Verdict, Wish as Right,
};
use nacp_proto::{Accepted, Account, AppId, Headers, Inbound, Message, Payload, Text};

use super::oracle::{Counts, Oracle};
use super::{CALL, JOB, Wish};
use crate::rng::Rng;

/// The header with the number of a request.
const NUMBER: &str = "number";

pub(super) struct Server {
    rng: Rng,
    epoch: Instant,
    at: Duration,
    endpoint: Endpoint,
    disk: BTreeMap<Vec<u8>, Vec<u8>>,
    write: Option<Vec<Change>>,
    /// The requests with a lower number came to an earlier process.
    first_request: usize,
    next_request: usize,
    clients: Vec<Client>,
    handlers: Vec<Handler>,
    tokens: u64,
    oracle: Oracle,
}

struct Client {
    request: usize,
    peer: PeerId,
    visitor: Visitor,
    stage: Stage,
    inbox: VecDeque<Message>,
    accepted: Accepted,
    is_closed: bool,
}

enum Stage {
    Registering,
    /// Its body has yet to arrive.
    Admitted(Errand),
    Waiting,
}

struct Handler {
    task: Task,
    answer: Answer,
    parts_left: u64,
    /// The part that has yet to be consumed.
    part: Option<Token>,
}

#[derive(PartialEq)]
enum Task {
    Call(RunningId),
    Job(RunId),
}

fn boot(rng: &mut Rng, now: Instant, at: Duration, disk: &BTreeMap<Vec<u8>, Vec<u8>>) -> Endpoint {
    let rights = |_: &AppId, it: Right<'_>| !matches!(it, Right::Steer(_) | Right::BuiltIn(_));
    let config = Config::new(AppId::new("server").unwrap())
        .admittance(Admittance::Ask)
        .rights(Some(std::sync::Arc::new(rights)));
    let node = Node::new(config, now, at.as_millis() as f64, rng.bytes()).unwrap();
    let mut endpoint = Endpoint::new(node, nacp_jobs::Config::default(), now, at);
    endpoint.add_handler(now, JOB.into(), Some(2));
    endpoint.restore(now, disk.clone().into_iter().collect());
    endpoint
}

impl Server {
    #[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
    pub(super) fn new(mut rng: Rng) -> Self {
        let (epoch, at, disk) = (Instant::now(), Duration::ZERO, BTreeMap::new());
        Self {
            endpoint: boot(&mut rng, epoch, at, &disk),
            rng,
            epoch,
            at,
            disk,
            write: None,
            first_request: 0,
            next_request: 0,
            clients: Vec::new(),
            handlers: Vec::new(),
            tokens: 0,
            oracle: Oracle::default(),
        }
    }

    fn now(&self) -> Instant {
        self.epoch + self.at
    }

    pub(super) fn wait(&mut self, millis: u64) {
        self.at += Duration::from_millis(millis);
        self.endpoint.handle_timeout(self.now());
    }

    pub(super) fn drain(&mut self) {
        self.endpoint.drain(self.now());
    }

    /// Crashes, before or after the outstanding write has reached the disk, and starts again.
    pub(super) fn restart(&mut self) {
        if let Some(changes) = self.write.take().filter(|_| self.rng.one_in(2)) {
            self.commit(changes);
            self.oracle.commit_without_start();
        }
        for client in std::mem::take(&mut self.clients) {
            let lost = Err(client.visitor.lost());
            self.oracle.end(client.request, lost, false);
        }
        self.handlers.clear();
        self.oracle.restart();
        self.first_request = self.next_request;
        let now = self.now();
        self.endpoint = boot(&mut self.rng, now, self.at, &self.disk);
    }

    pub(super) fn complete_write(&mut self) {
        if let Some(changes) = self.write.take() {
            self.commit(changes);
            if self.endpoint.health().is_draining {
                self.oracle.commit_without_start();
            }
            self.endpoint.handle_written(self.now(), Ok(()));
        }
    }

    fn commit(&mut self, changes: Vec<Change>) {
        for (key, value) in changes {
            match value {
                Some(value) => self.disk.insert(key, value.as_cbor().to_vec()),
                None => self.disk.remove(&key),
            };
        }
    }

    pub(super) fn arrive(&mut self, wish: Wish) {
        let (now, node) = (self.now(), self.endpoint.node_mut());
        let peer = node.handle_connected(now, Origin::Accepted(Source::Unknown));
        node.users_mut().set_visitor(peer);
        let random = u128::from_be_bytes(self.rng.bytes()[..16].try_into().unwrap());
        let request = self.oracle.begin(wish);
        self.next_request = request + 1;
        self.clients.push(Client {
            request,
            peer,
            visitor: Visitor::new(node.app_id().clone(), random, 1 << 20).unwrap(),
            stage: Stage::Registering,
            inbox: VecDeque::new(),
            accepted: Accepted::default(),
            is_closed: false,
        });
    }

    pub(super) fn leave(&mut self, choice: usize) {
        if let Some(index) = choice.checked_rem(self.clients.len()) {
            let (now, client) = (self.now(), self.clients.remove(index));
            let node = self.endpoint.node_mut();
            node.handle_disconnected(now, client.peer, None);
        }
    }

    /// Lets a client read what has arrived, send its body, and write. It leaves once it has a response.
    pub(super) fn advance_client(&mut self, choice: usize) {
        let Some(index) = choice.checked_rem(self.clients.len()) else {
            return;
        };
        let (now, request) = (self.now(), self.clients[index].request);
        let response = self.next_response(index);
        let client = &mut self.clients[index];
        while let Some(message) = client.visitor.poll_transmit() {
            let bytes = message.encode().to_bytes();
            let decoded = Message::decode(&bytes).unwrap();
            let node = self.endpoint.node_mut();
            node.handle_message(now, client.peer, Inbound { bytes, decoded });
        }
        if let Some(response) = response {
            let is_promised = self.oracle.is_promised(request);
            self.oracle.end(request, response, is_promised);
            self.apply_effects();
            self.leave(index);
        }
    }

    fn next_response(&mut self, index: usize) -> Option<Result<Reply, Problem>> {
        let (now, client) = (self.now(), &mut self.clients[index]);
        let wish = self.oracle.wish(client.request).clone();
        let messages = client.inbox.drain(..);
        let outcome = messages.filter_map(|it| client.visitor.handle(it)).last();
        match (
            std::mem::replace(&mut client.stage, Stage::Waiting),
            outcome,
        ) {
            (Stage::Registering, Some(Ok(_))) if !client.is_closed => {
                let (app, is_call) = (client.visitor.app(), wish.name == CALL);
                match (self.endpoint).plan_visit(now, app, wish.name.into(), is_call, wish.verb) {
                    Ok(Plan::Send(errand)) => client.stage = Stage::Admitted(errand),
                    Ok(Plan::Reply(reply)) => return Some(Ok(reply)),
                    Ok(Plan::Failure(failure)) => return Some(failure.into_reply()),
                    Err(problem) => return Some(Err(problem)),
                }
            }
            (Stage::Waiting, Some(outcome)) => return Some(outcome),
            (_, Some(Err(problem))) => return Some(Err(problem)),
            _ if client.is_closed => return Some(Err(client.visitor.lost())),
            (Stage::Admitted(errand), _) => {
                let headers = Headers::from([(NUMBER.into(), client.request.to_string())]);
                let argument = Payload::new(&wish.argument).unwrap();
                let charge = Account::default().charge(0);
                return client
                    .visitor
                    .request(errand, argument, charge, headers)
                    .err()
                    .map(Err);
            }
            (stage, _) => client.stage = stage,
        }
        None
    }

    /// Lets a handler send its next part, or return.
    pub(super) fn advance_handler(&mut self, choice: usize) {
        let Some(index) = choice.checked_rem(self.handlers.len()) else {
            return;
        };
        let (now, handler) = (self.now(), &mut self.handlers[index]);
        match handler.task {
            _ if handler.part.is_some() => {}
            Task::Job(run) if handler.parts_left > 0 => {
                self.tokens += 1;
                handler.parts_left -= 1;
                let token = *handler.part.insert(Token(self.tokens));
                self.endpoint.send_part(now, run, Payload::null(), token);
            }
            _ => {
                let Handler { task, answer, .. } = self.handlers.remove(index);
                match task {
                    Task::Job(run) => self.endpoint.handle_returned(now, run, answer),
                    Task::Call(it) => self.endpoint.node_mut().respond(now, &it, answer, None),
                }
            }
        }
    }

    pub(super) fn apply_effects(&mut self) {
        loop {
            self.transmit();
            let Some(effect) = self.endpoint.poll_effect(self.now()) else {
                return;
            };
            self.apply(effect);
        }
    }

    fn transmit(&mut self) {
        let (now, node) = (self.now(), self.endpoint.node_mut());
        while let Some(transmit) = node.poll_transmit() {
            let mut clients = self.clients.iter_mut();
            match transmit {
                Transmit::Send {
                    peer,
                    lane,
                    encoded,
                } if let Some(client) = clients.find(|it| it.peer == peer) => {
                    let decoded = Message::decode(&encoded.to_bytes()).unwrap();
                    client.inbox.extend(decoded.into_message());
                    client.accepted.count(lane);
                    node.handle_accepted(now, peer, client.accepted);
                }
                Transmit::Close { peer, .. }
                    if let Some(client) = clients.find(|it| it.peer == peer) =>
                {
                    client.is_closed = true;
                    node.handle_disconnected(now, peer, None);
                }
                _ => {}
            }
        }
    }

    fn apply(&mut self, effect: Effect) {
        let (now, node) = (self.now(), self.endpoint.node_mut());
        match effect {
            Effect::Write(changes) => self.write = Some(changes),
            Effect::Node(Event::Link(change)) => panic!("21.1.3 a visit is reported: {change:?}"),
            Effect::Node(Event::Authorize(it)) => {
                let client = self.clients.iter().find(|client| client.peer == it.peer);
                let user = self.oracle.wish(client.unwrap().request).user;
                let mut terms = Terms::default();
                terms.principal = Some(Text::new(user.to_string()));
                node.handle_admitted(now, it.id, Verdict::Admit, terms);
            }
            Effect::Node(Event::Request(it)) => {
                let user = node
                    .users()
                    .requesting_user(&it.running)
                    .unwrap()
                    .id()
                    .unwrap();
                let headers = it.options.unwrap().headers;
                self.start(Task::Call(it.running), &headers, &user, &it.payload);
            }
            Effect::Start(it) => {
                self.start(
                    Task::Job(it.run),
                    &it.headers,
                    &it.user.unwrap(),
                    &it.argument,
                );
            }
            Effect::Node(Event::Settled { token, .. }) => {
                for handler in &mut self.handlers {
                    handler.part.take_if(|part| *part == token);
                }
            }
            // Some handlers never look.
            Effect::Interrupt { run, reason } if !self.rng.one_in(4) => {
                if let Some(handler) = self
                    .handlers
                    .iter_mut()
                    .find(|it| it.task == Task::Job(run))
                {
                    handler.parts_left = 0;
                    handler.answer = match reason {
                        Interrupted::Aborted => Failure::new("aborted").of_kind(Failure::ABORTED),
                        _ => Failure::new(reason.to_string()),
                    }
                    .failed();
                }
            }
            _ => {}
        }
    }

    fn start(&mut self, task: Task, headers: &Headers, user: &UserId, argument: &Payload) {
        let request = headers[NUMBER].parse().unwrap();
        let user = user.principal().unwrap().parse().unwrap();
        let (argument, is_shed) = (argument.decode().unwrap(), self.rng.one_in(12));
        if request < self.first_request {
            self.oracle.check_restored(request);
        }
        self.oracle.start(request, user, argument, is_shed);
        // No two runs have the same outcome.
        self.tokens += 1;
        let mut failure = Failure::new(format!("run {}", self.tokens));
        failure.is_shed = is_shed;
        let answer = match self.rng.index(3) {
            _ if is_shed => failure.rejected(),
            0 => failure.failed(),
            _ => Answer::ok(Payload::new(&(user, argument, self.tokens)).unwrap()),
        };
        self.handlers.push(Handler {
            task,
            answer,
            parts_left: self.rng.pick(&[0, 0, 1, 3]) * u64::from(!is_shed),
            part: None,
        });
    }

    /// Lets everything finish, without the passage of time that would end a wait for a reader.
    fn settle(&mut self) {
        for round in 0..1000 {
            self.apply_effects();
            self.advance_client(round);
            self.apply_effects();
            self.complete_write();
            self.apply_effects();
            self.advance_handler(round);
        }
        self.apply_effects();
    }

    /// Sends a DELETE for each job that repeated crashes have quarantined, since that would never end by itself.
    fn discard_quarantined(&mut self) {
        let jobs = self.endpoint.jobs(self.now());
        for job in jobs.into_iter().filter(|it| it.quarantined.is_some()) {
            let user = job.user.unwrap();
            self.arrive(Wish {
                user: user.strip_prefix("user:").unwrap().parse().unwrap(),
                name: JOB,
                verb: Verb::Delete(job.key.map(Text::new)),
                argument: 0,
            });
            self.oracle.check_quarantined(self.next_request - 1);
            self.settle();
        }
    }

    /// Checks that nothing remains once everything has finished.
    pub(super) fn finish(mut self, counts: &mut Counts) {
        if self.endpoint.health().is_draining {
            self.restart();
        }
        self.settle();
        self.discard_quarantined();
        let waiting = Vec::from_iter(self.clients.iter().map(|it| self.oracle.wish(it.request)));
        assert!(waiting.is_empty(), "a request has no response: {waiting:?}");
        let jobs = self.endpoint.jobs(self.now());
        assert!(jobs.is_empty(), "21.2.5 a job waits for a reader: {jobs:?}");
        let info = self.endpoint.node().info();
        assert_eq!(
            (info.links, info.peers, info.memory),
            (0, 0, 0),
            "21.1.3 a visit leaves something behind"
        );
        self.oracle.finish(counts);
    }
}
