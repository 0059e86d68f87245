//! A bare node that writes its segments by hand, as its plan says.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use nacp_link::{Answer, Config, Event, Node, Origin, PeerId, RunningId, Token, Transmit};
use nacp_proto::{Accepted, AppId, Inbound, Message, MessageType, Payload};
use nacp_test_support::stream_peer::{CANCEL, END, Opening, Segment, WORKER, opening};

use super::super::ends::CONTENT;
use super::plan::{Conduct, Plan};
use super::server::Server;
use crate::rng::Rng;

/// The most messages in one read of the server.
pub(super) const BATCH: usize = 64;
const MAX_SEGMENT: u64 = 60_000;

pub(super) struct Peer {
    pub(super) plan: Plan,
    pub(super) node: Node,
    pub(super) bytes_sent: u64,
    pub(super) segments_sent: u64,
    /// Whether it had data in its last round, and no credit for any.
    pub(super) is_blocked: bool,
    /// What each stream carries. For a hostile peer that is only a length and a head.
    content: Vec<u8>,
    flows: BTreeMap<u64, Flow>,
    finished: usize,
    /// Its own end of the connection, and the server's.
    sockets: (PeerId, PeerId),
    accepted: Accepted,
    last_token: u64,
}

#[derive(Default)]
struct Flow {
    sent: u64,
    credit: u64,
    /// The request, if this peer is the worker.
    running: Option<RunningId>,
}

impl Peer {
    pub(super) fn new(now: Instant, index: usize, plan: Plan, server: &mut Server) -> Self {
        let config =
            Config::new(AppId::new(format!("peer-{index}")).unwrap()).heartbeat_interval(None);
        let mut node = Node::new(config, now, 0.0, [index as u8; 32]).unwrap();
        let dial = node.connect(
            now,
            Some(server.endpoint.node().app_id().clone()),
            None,
            None,
        );
        Self {
            sockets: (
                node.handle_connected(now, Origin::Dialled(dial.unwrap())),
                server.accept(),
            ),
            content: content(&plan),
            plan,
            node,
            bytes_sent: 0,
            segments_sent: 0,
            is_blocked: false,
            flows: BTreeMap::new(),
            finished: 0,
            accepted: Accepted::default(),
            last_token: 0,
        }
    }

    pub(super) fn is_honest(&self) -> bool {
        self.plan.conduct == Conduct::Honest
    }

    pub(super) fn is_unfinished(&self) -> bool {
        self.is_honest() && self.finished < self.plan.streams
    }

    pub(super) const fn fall_silent(&mut self) {
        (self.plan.segments, self.plan.starts_at, self.plan.outage) = (0, 0, 0..0);
    }

    pub(super) fn step(&mut self, now: Instant, round: u64, rng: &mut Rng, server: &mut Server) {
        self.is_blocked = false;
        if round == self.plan.starts_at {
            (0..self.plan.streams).for_each(|_| self.open(now, server));
        }
        if self.plan.outage.contains(&round) {
            return;
        }
        let Some(messages) = server.take_sent(self.sockets.1) else {
            return assert!(
                !self.is_honest(),
                "17.7 an honest peer is evicted: round {round}, {:?}",
                self.plan
            );
        };
        self.receive(now, messages);
        self.node.handle_timeout(now);
        if self.is_honest() {
            self.send_content(now, rng, server);
        } else if self.segments_sent < self.plan.segments {
            self.misbehave(now, rng, server);
        }
        self.transmit(now, server);
    }

    fn open(&mut self, now: Instant, server: &mut Server) {
        if self.plan.is_worker {
            return server.call(&self.node);
        }
        let name = if self.plan.conduct == Conduct::Deaf {
            "source"
        } else {
            "sink"
        };
        self.last_token += 1;
        let request = opening(server.endpoint.node(), name, self.last_token, 1 << 52);
        self.node
            .request(now, &request, Token(self.last_token))
            .unwrap();
        self.flows.insert(self.last_token, Flow::default());
    }

    fn receive(&mut self, now: Instant, messages: Vec<Bytes>) {
        let is_deaf = matches!(self.plan.conduct, Conduct::UnknownIds | Conduct::Deaf);
        for bytes in messages {
            let decoded = Message::decode(&bytes).unwrap();
            if !(is_deaf && decoded.message_type() == Some(MessageType::Signal)) {
                self.node
                    .handle_message(now, self.sockets.0, Inbound { bytes, decoded });
            }
        }
        while let Some(event) = self.node.poll_event() {
            if let Some(segment) = Segment::of(&event) {
                self.flows
                    .entry(segment.id)
                    .and_modify(|flow| flow.credit = flow.credit.max(segment.credit));
            } else if let Event::Request(request) = event {
                let Opening { id, credit } = Opening::of(&request);
                let running = Some(request.running);
                self.flows.insert(
                    id,
                    Flow {
                        sent: 0,
                        credit,
                        running,
                    },
                );
            } else if let Event::Told { running, .. } = event {
                self.node
                    .respond(now, &running, Answer::ok(Payload::empty()), None);
            }
        }
    }

    fn send_content(&mut self, now: Instant, rng: &mut Rng, server: &Server) {
        let (mut allowance, total) = (self.plan.bytes_per_round, self.content.len() as u64);
        self.is_blocked = !self.flows.is_empty();
        for (id, mut flow) in std::mem::take(&mut self.flows) {
            let end = total
                .min(flow.credit)
                .min(flow.sent.saturating_add(allowance));
            let mut starts = Vec::from_iter((flow.sent..end).step_by(MAX_SEGMENT as usize));
            if rng.one_in(4) {
                starts.reverse();
            }
            for start in starts {
                let after = end.min(start + MAX_SEGMENT);
                let data = self.content[start as usize..after as usize].to_vec();
                self.send(
                    now,
                    server,
                    (if after == total { END } else { 0 }, id, start),
                    data,
                );
                self.is_blocked = false;
            }
            allowance -= end - std::mem::replace(&mut flow.sent, end);
            if end < total {
                self.flows.insert(id, flow);
                continue;
            }
            self.finished += 1;
            if let Some(running) = flow.running {
                self.node
                    .respond(now, &running, Answer::ok(Payload::null()), None);
            }
        }
    }

    fn misbehave(&mut self, now: Instant, rng: &mut Rng, server: &mut Server) {
        for (id, mut flow) in std::mem::take(&mut self.flows) {
            let Flow { sent, credit, .. } = flow;
            match self.plan.conduct {
                _ if self.segments_sent >= self.plan.segments => {}
                Conduct::UnknownIds => (0..32).for_each(|_| {
                    self.send(now, server, (WORKER, rng.range(0..=1 << 50), 0), Vec::new())
                }),
                // Any segment has the server look at the stream's limits again.
                Conduct::Deaf => self.send(now, server, (0, id, 0), Vec::new()),
                Conduct::Idle => {}
                _ if sent == credit => {}
                _ if sent < self.content.len() as u64 => {
                    flow.sent = credit
                        .min(sent + MAX_SEGMENT)
                        .min(self.content.len() as u64);
                    let data = self.content[sent as usize..flow.sent as usize].to_vec();
                    self.send(now, server, (0, id, sent), data);
                }
                Conduct::FarByte => {
                    self.send(now, server, (0, id, credit - 1), vec![0]);
                    flow.sent = credit;
                }
                Conduct::Scatter => {
                    self.send(now, server, (0, id, rng.range(sent..=credit - 1)), vec![0])
                }
                Conduct::Trickle if rng.one_in(8) => {
                    let len = self.plan.bytes_per_round.min(credit - sent);
                    self.send(now, server, (0, id, sent), vec![0; len as usize]);
                    flow.sent += len;
                }
                Conduct::Churn if rng.one_in(30) => {
                    self.send(now, server, (CANCEL, id, 0), Vec::new());
                    self.open(now, server);
                    continue;
                }
                _ => {}
            }
            self.flows.insert(id, flow);
        }
    }

    fn send(
        &mut self,
        now: Instant,
        server: &Server,
        (flags, id, offset): (u8, u64, u64),
        data: Vec<u8>,
    ) {
        let flags = flags | if self.plan.is_worker { WORKER } else { 0 };
        let payload = Segment {
            flags,
            id,
            credit: 0,
            offset,
            data,
        }
        .encode();
        self.last_token += 1;
        self.segments_sent += 1;
        let to = server.endpoint.node().app_id();
        self.node
            .jobs()
            .send_segment(now, to, payload, true, Token(self.last_token))
            .unwrap();
    }

    fn transmit(&mut self, now: Instant, server: &mut Server) {
        let mut messages = Vec::new();
        while let Some(Transmit::Send {
            peer,
            lane,
            encoded,
        }) = self.node.poll_transmit()
        {
            messages.push(encoded.to_bytes());
            self.accepted.count(lane);
            self.node.handle_accepted(now, peer, self.accepted);
        }
        self.bytes_sent += messages.iter().map(|it| it.len() as u64).sum::<u64>();
        messages
            .chunks(BATCH)
            .for_each(|batch| server.receive(self.sockets.1, batch));
    }
}

fn content(plan: &Plan) -> Vec<u8> {
    let mut content = Vec::new();
    for size in plan.items.iter().map(|size| *size as u32) {
        content.extend(size.to_be_bytes());
        if plan.conduct == Conduct::Honest {
            content.push(0x5a);
            content.extend((size - 5).to_be_bytes());
            let end = content.len() + size as usize - 5;
            while content.len() < end {
                content.extend_from_slice(&CONTENT[..CONTENT.len().min(end - content.len())]);
            }
        }
    }
    content.resize(content.len() + plan.head as usize, 0);
    content
}
