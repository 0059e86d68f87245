//! One endpoint with its disk, its handlers and the visitors that are connected to it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nacp_jobs::http::{Errand, Plan, Problem, Reply, Signature, Update, Verb};
use nacp_jobs::{Change, Effect, Endpoint, Failure, Interrupted, RunId, Streaming};
use nacp_link::{
    Admittance, Answer, Config, Event, Node, RunningId, Token, Transmit, UserId, Wish as Right,
};
use nacp_proto::{AppId, Headers, Message, MessageId, Payload, Text};

use super::link::{Link, inbound};
use super::oracle::{Counts, Oracle};
use super::{CALL, DOWNLOAD, JOB, Wish};
use crate::rng::Rng;

/// The header with the number of a request.
const NUMBER: &str = "number";

/// What a link is charged for itself. That is rounded up, so it could hide a few records.
const LINK_COST: u64 = 8 << 10;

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
    /// Those that have ended stay, so that a client's index is stable.
    links: Vec<Link>,
    clients: Vec<Client>,
    handlers: Vec<Handler>,
    tokens: u64,
    oracle: Oracle,
}

struct Client {
    request: usize,
    link: usize,
    stage: Stage,
}

enum Stage {
    Admitted,
    /// Its body has yet to arrive.
    Planned(Errand),
    /// With when it stops waiting.
    Sent(MessageId, Option<Instant>),
}

struct Handler {
    task: Task,
    answer: Answer,
    parts_sent: u64,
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
    let download = endpoint.add_handler(now, DOWNLOAD.into(), None);
    endpoint.set_streaming(download, Streaming::Output);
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
            links: Vec::new(),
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
            self.oracle
                .end(client.request, Err(self.lost(&client)), false);
        }
        self.links.clear();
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

    fn lost(&self, client: &Client) -> Problem {
        Problem::lost(match &client.stage {
            Stage::Sent(id, _) => self.links[client.link].visitor.is_repeatable(id),
            Stage::Admitted | Stage::Planned(_) => true,
        })
    }

    pub(super) fn arrive(&mut self, wish: Wish) {
        let (now, node, user) = (self.now(), self.endpoint.node_mut(), wish.user);
        let request = self.oracle.begin(wish);
        self.next_request = request + 1;
        let mut known = self.links.iter();
        let known = known.rposition(|it| it.user == user && node.visits().begin(it.peer));
        let random = u128::from_be_bytes(self.rng.bytes()[..16].try_into().unwrap());
        let opened = || {
            let link = Link::open(node, now, user, random)?;
            node.visits().begin(link.peer);
            self.links.push(link);
            Some(self.links.len() - 1)
        };
        match known.or_else(opened) {
            Some(link) => self.clients.push(Client {
                request,
                link,
                stage: Stage::Admitted,
            }),
            None => self.oracle.end(request, Err(Problem::lost(true)), false),
        }
    }

    pub(super) fn leave(&mut self, choice: usize) {
        if let Some(index) = choice.checked_rem(self.clients.len()) {
            let (now, client) = (self.now(), self.clients.remove(index));
            let (node, link) = (self.endpoint.node_mut(), &mut self.links[client.link]);
            if let Stage::Sent(id, _) = &client.stage {
                link.visitor.leave(id);
                link.write(node, now);
            }
            node.visits().end(link.peer);
        }
    }

    fn choose_link(&self, choice: usize) -> Option<usize> {
        let open = (0..self.links.len()).filter(|it| !self.links[*it].has_ended());
        let open = Vec::from_iter(open);
        Some(open[choice.checked_rem(open.len())?])
    }

    pub(super) fn advance_link(&mut self, choice: usize) {
        if let Some(index) = self.choose_link(choice) {
            let now = self.now();
            self.links[index].read(self.endpoint.node_mut(), now);
        }
    }

    /// Ends a link, as when it is idle, or evicted with its requests.
    pub(super) fn close_link(&mut self, choice: usize) {
        if let Some(index) = self.choose_link(choice) {
            let (now, link) = (self.now(), &mut self.links[index]);
            link.is_closed = true;
            (self.endpoint.node_mut()).handle_disconnected(now, link.peer, None);
        }
    }

    /// Lets a client take its next step. It leaves once it has a response.
    pub(super) fn advance_client(&mut self, choice: usize) {
        let Some(index) = choice.checked_rem(self.clients.len()) else {
            return;
        };
        let (now, request) = (self.now(), self.clients[index].request);
        let response = self.next_response(index);
        self.links[self.clients[index].link].write(self.endpoint.node_mut(), now);
        if let Some(response) = response {
            let is_promised = self.oracle.is_promised(request);
            self.oracle.end(request, response, is_promised);
            self.apply_effects();
            self.leave(index);
        }
    }

    fn next_response(&mut self, index: usize) -> Option<Result<Reply, Problem>> {
        let (now, lost) = (self.now(), Some(Err(self.lost(&self.clients[index]))));
        let client = &mut self.clients[index];
        let (link, node) = (&mut self.links[client.link], self.endpoint.node_mut());
        let wish = self.oracle.wish(client.request).clone();
        client.stage = match &client.stage {
            Stage::Admitted if !node.visits().is_visited(link.peer) => return lost,
            Stage::Admitted => {
                let call = (wish.head.name == CALL).then(Signature::default);
                let signatures = (call, Signature::default());
                match (self.endpoint).plan_visit(now, &link.app, &wish.head, signatures) {
                    Ok(Plan::Send(errand)) => Stage::Planned(errand),
                    Ok(Plan::Reply(reply)) => return Some(Ok(reply)),
                    Ok(Plan::Failure(failure)) => return Some(failure.into_reply()),
                    Err(problem) => return Some(Err(problem)),
                }
            }
            Stage::Planned(errand) => {
                let headers = Headers::from([(NUMBER.into(), client.request.to_string())]);
                let argument = Payload::new(&wish.argument).unwrap();
                let message = link.visitor.request(errand.clone(), argument, headers);
                let message = message.unwrap();
                if !(node.visits()).request(now, link.peer, inbound(&message), None) {
                    return lost;
                }
                Stage::Sent(message.id, errand.wait.map(|wait| now + wait))
            }
            Stage::Sent(id, deadline) => {
                if deadline.is_some_and(|it| it <= now) {
                    link.visitor.stop_waiting(id);
                }
                match link.visitor.poll(id) {
                    Some(Update::End(response, _)) => return Some(response),
                    Some(Update::Item(item)) => {
                        self.oracle.receive(client.request, item.decode().unwrap());
                        return None;
                    }
                    None if link.has_ended() => return lost,
                    _ => return None,
                }
            }
        };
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
                let part = Payload::new(&handler.parts_sent).unwrap();
                handler.parts_sent += 1;
                self.endpoint.send_part(now, run, part, token);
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
            let mut links = self.links.iter_mut().filter(|it| !it.is_closed);
            match transmit {
                Transmit::Send {
                    peer,
                    lane,
                    encoded,
                } if let Some(link) = links.find(|it| it.peer == peer) => {
                    let decoded = Message::decode(&encoded.to_bytes()).unwrap();
                    (link.inbox).extend(decoded.into_message().map(|it| (lane, it)));
                }
                Transmit::Close { peer, .. }
                    if let Some(link) = links.find(|it| it.peer == peer) =>
                {
                    link.is_closed = true;
                    node.handle_disconnected(now, peer, None);
                }
                _ => {}
            }
        }
    }

    fn apply(&mut self, effect: Effect) {
        let node = self.endpoint.node_mut();
        match effect {
            Effect::Write(changes) => self.write = Some(changes),
            Effect::Node(Event::Link(change)) => panic!("21.1.3 a visit is reported: {change:?}"),
            Effect::Node(Event::Authorize(_)) => panic!("21.1.2 the policy is asked twice"),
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
        let parts_left = self.rng.pick(&[0, 0, 1, 3]) * u64::from(!is_shed);
        let answer = match self.rng.index(3) {
            _ if is_shed => failure.rejected(),
            0 => failure.failed(),
            _ => Answer::ok(Payload::new(&(user, argument, self.tokens, parts_left)).unwrap()),
        };
        self.handlers.push(Handler {
            task,
            answer,
            parts_sent: 0,
            parts_left,
            part: None,
        });
    }

    /// Lets everything finish, without the passage of time that would end a wait for a reader.
    fn settle(&mut self) {
        for round in 0..1000 {
            self.apply_effects();
            self.advance_link(round);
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
            let user = user.strip_prefix("user:").unwrap().parse().unwrap();
            self.arrive(Wish::of(user, JOB, Verb::Delete, job.key.map(Text::new)));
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
            (info.running, info.memory),
            (0, info.links as u64 * LINK_COST),
            "21.1.3 a visit leaves something behind"
        );
        let records = [info.backlog, info.in_flight, info.ack_pending].map(|it| it.count);
        assert_eq!(
            (records, info.calls),
            ([0; 3], 0),
            "21.1.3 a visit leaves something behind"
        );
        while self.choose_link(0).is_some() {
            self.close_link(0);
            self.apply_effects();
            self.advance_link(0);
        }
        let info = self.endpoint.node().info();
        assert_eq!(
            (info.links, info.peers, info.memory),
            (0, 0, 0),
            "21.1.3 a link outlasts its end"
        );
        self.oracle.finish(counts);
    }
}
