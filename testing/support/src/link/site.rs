//! A node, its simulated driver, and its recorded events.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use nacp_link::{
    Answer, DialId, Event, Evidence, LinkChange, LinkState, MessageReport, Node, PeerId, Report,
    RunningId, Settlement, StreamId, SubscriptionId, Token, Transmit, Verdict,
};
use nacp_proto::{AppId, Body, Close, Lane, MessageId, Signal, Text};

use super::user::Send;
use super::{ACCEPTOR, DIALLER, End, World, text_of};

/// What a node does with the requests that come in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Serve {
    /// Keeps them: the test answers.
    Keep,
    /// Answers each at once with its own payload.
    Echo,
}

/// A node and everything that it has told.
#[derive(Debug)]
pub struct Site {
    pub node: Node,
    /// Whether its process runs. One that does not reads nothing and has no clock.
    pub is_running: bool,
    /// Whether it has ended, and with it all that the node knew.
    pub is_dead: bool,
    /// Whether it stands for a release before `wire` 3, which must never be sent a compact message.
    pub is_older: bool,
    pub serve: Serve,
    /// What the policy says to each register; `None` leaves that to the test.
    pub verdict: Option<Verdict>,
    /// Every event but settlements and reports, with its time.
    pub events: Vec<(Duration, Event)>,
    /// Every report, with its time.
    pub reports: Vec<(Duration, Report)>,
    /// How each token ended; a second settlement of one fails at once.
    pub settled: HashMap<Token, (Duration, Settlement)>,
    /// Tokens in the order in which they settled.
    pub order: Vec<Token>,
    /// Those that settled with evidence that they have not started.
    pub unstarted: Vec<(Token, Evidence)>,
    /// Requests, signals and process items for the user, by their labels, in order.
    pub handled: Vec<String>,
    /// Requests not yet answered by the test, by their labels.
    pub running: HashMap<String, (AppId, RunningId)>,
    /// Remote subscriptions on this node's bus, with their patterns, in the order they were made.
    pub listeners: Vec<(SubscriptionId, Text)>,
    /// Hits of own subscriptions, by their labels.
    pub hits: Vec<(StreamId, String)>,
    /// Link changes, one each.
    pub links: Vec<(Duration, LinkChange)>,
    pub closes: Vec<(Duration, usize, Close)>,
    pub registered: Vec<(Duration, PeerId, bool)>,
    /// The apps to which a user has sent while there was no link, possibly after waiting for room on an earlier one.
    pub addressed: HashSet<AppId>,
    /// Connections that were asked for and not made.
    pub dials: VecDeque<DialId>,
    /// What became of requests, signals and subscribes that the node has taken.
    pub requests: HashMap<Token, MessageId>,
    pub streams: HashMap<Token, StreamId>,
    /// Callers that wait for room, in the order of their calls.
    pub(super) callers: BTreeMap<AppId, VecDeque<(Token, Send)>>,
    pub(super) peers: HashMap<PeerId, (usize, usize)>,
    pub(super) has_work: bool,
    states: BTreeMap<AppId, LinkState>,
}

impl Site {
    pub(super) fn new(node: Node) -> Self {
        Self {
            node,
            is_running: true,
            is_dead: false,
            is_older: false,
            serve: Serve::Keep,
            verdict: None,
            events: Vec::new(),
            reports: Vec::new(),
            settled: HashMap::new(),
            order: Vec::new(),
            unstarted: Vec::new(),
            handled: Vec::new(),
            running: HashMap::new(),
            listeners: Vec::new(),
            hits: Vec::new(),
            links: Vec::new(),
            closes: Vec::new(),
            registered: Vec::new(),
            addressed: HashSet::new(),
            dials: VecDeque::new(),
            requests: HashMap::new(),
            streams: HashMap::new(),
            callers: BTreeMap::new(),
            peers: HashMap::new(),
            has_work: false,
            states: BTreeMap::new(),
        }
    }

    /// A new process in the old one's place; what was told stays.
    pub(super) fn reborn(&mut self, node: Node) {
        self.node = node;
        (self.is_running, self.is_dead) = (true, false);
        self.running.clear();
        self.listeners.clear();
        self.addressed.clear();
        self.dials.clear();
        self.callers.clear();
        self.peers.clear();
        self.states.clear();
    }

    /// The node, which may have something to say afterwards.
    pub(super) fn node(&mut self) -> &mut Node {
        self.has_work = true;
        &mut self.node
    }

    /// Its process was stopped for a while, and goes on.
    pub fn wake(&mut self) {
        (self.is_running, self.has_work) = (true, true);
    }

    /// When the node wants to look at the clock.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.node.poll_timeout().filter(|_| self.is_running)
    }

    fn collect(&mut self, at: Duration, now: Instant, event: Event) {
        match &event {
            Event::Dial(dial) => self.dials.push_back(*dial),
            Event::Settled { token, settlement } => {
                let mut settlement = settlement.clone();
                match settlement.take_evidence() {
                    Evidence::None => {}
                    evidence => self.unstarted.push((*token, evidence)),
                }
                return self.settle(at, *token, settlement);
            }
            Event::Room(app) => return self.retry(at, now, app),
            Event::Report(report) => {
                self.note_signal_error(report);
                return self.reports.push((at, report.clone()));
            }
            Event::Request(requested) => {
                let label = text_of(&requested.payload);
                self.handled.push(label.clone());
                if self.serve == Serve::Echo {
                    let answer = Answer::ok(requested.payload.clone());
                    self.node.respond(now, &requested.running, answer, None);
                } else {
                    let running = (requested.from.clone(), requested.running.clone());
                    self.running.insert(label, running);
                }
            }
            Event::Signal { signal, .. } => self.handled.push(signal_label(signal)),
            Event::Process { payload, .. } => self.handled.push(text_of(payload)),
            Event::Notified {
                stream, payload, ..
            } => self.hits.push((*stream, text_of(payload))),
            Event::Subscribed {
                subscription,
                pattern,
                ..
            } => self.listeners.push((subscription.clone(), pattern.clone())),
            Event::Unsubscribed { subscription } => {
                self.listeners.retain(|(known, _)| known != subscription);
            }
            Event::Link(change) => self.change(at, change),
            Event::Authorize(asked) => {
                if let Some(verdict) = self.verdict {
                    self.node.handle_authorized(now, asked.id, verdict);
                }
            }
            _ => {}
        }
        self.events.push((at, event));
    }

    pub(super) fn settle(&mut self, at: Duration, token: Token, settlement: Settlement) {
        let before = self.settled.insert(token, (at, settlement));
        assert_eq!(before, None, "{token:?} settles twice");
        self.order.push(token);
    }

    /// A signal that nothing runs for has been handled all the same.
    fn note_signal_error(&mut self, report: &Report) {
        if let Report::Message {
            kind: MessageReport::SignalError,
            subject,
            ..
        } = report
            && let Some(Body::Signal { signal, .. }) = &subject.body
        {
            self.handled.push(signal_label(signal));
        }
    }

    /// Only legal transitions, one event each.
    fn change(&mut self, at: Duration, change: &LinkChange) {
        let before = self.states.get(&change.app).copied();
        let before = before.unwrap_or(LinkState::Dropped);
        let legal = matches!(
            (before, change.state),
            (LinkState::Dropped | LinkState::Offline, LinkState::Online)
                | (LinkState::Online, LinkState::Offline | LinkState::Dropped)
                | (LinkState::Offline, LinkState::Dropped)
        );
        assert!(legal, "{before:?} to {change:?} at {at:?}");
        self.states.insert(change.app.clone(), change.state);
        self.links.push((at, change.clone()));
    }
}

fn signal_label(signal: &Signal) -> String {
    match signal {
        Signal::Normal(payload) => text_of(payload),
        control => control.kind().to_owned(),
    }
}

/// The drivers of the nodes.
impl World {
    /// Does what the nodes want, until none wants anything.
    pub(super) fn drain(&mut self) {
        let is_busy = |site: &Site| site.has_work && site.is_running;
        while let Some(site) = self.sites.iter().position(is_busy) {
            self.drain_site(site);
        }
    }

    pub(super) fn drain_site(&mut self, site: usize) {
        let (at, now) = (self.at(), self.now);
        self.sites[site].has_work = false;
        while let Some(event) = self.sites[site].node.poll_event() {
            self.sites[site].collect(at, now, event);
        }
        while let Some(transmit) = self.sites[site].node.poll_transmit() {
            self.transmit(site, transmit);
        }
        // Batched bookkeeping runs in `poll_transmit`, and may produce events.
        self.sites[site].has_work |= self.sites[site].node.events() > 0;
        for place in (0..self.open.len()).rev() {
            let wire = self.open[place];
            for end in [DIALLER, ACCEPTOR] {
                if self.wires[wire].is_site(end, site) && !self.wires[wire].gone[end] {
                    self.pump(wire, end);
                }
            }
        }
    }

    fn transmit(&mut self, site: usize, transmit: Transmit) {
        let at = self.at();
        let wire_of = |peer: PeerId| {
            let known = self.sites[site].peers.get(&peer).copied();
            known.unwrap_or_else(|| panic!("{peer:?} is unknown"))
        };
        match transmit {
            Transmit::Send {
                peer,
                lane,
                encoded,
            } => {
                let (wire, end) = wire_of(peer);
                let way = &mut self.wires[wire].ways[end];
                let lane = usize::from(lane == Lane::Bulk);
                way.outbox[lane].push_back(encoded.to_bytes());
            }
            Transmit::Registered { peer, native } => {
                let (wire, end) = wire_of(peer);
                let wire = &self.wires[wire];
                let agree = wire.deflates[DIALLER] == wire.deflates[ACCEPTOR];
                let is_last = end == DIALLER && wire.ends[ACCEPTOR] != End::Hand;
                assert!(agree || !is_last, "only one end compresses");
                self.sites[site].registered.push((at, peer, native));
            }
            Transmit::AcceptCompression { peer } => {
                let (wire, end) = wire_of(peer);
                self.wires[wire].inflates[end] = true;
            }
            Transmit::Compress { peer } => {
                let (wire, end) = wire_of(peer);
                let wire = &mut self.wires[wire];
                let is_expected = wire.inflates[1 - end] || wire.ends[1 - end] == End::Hand;
                assert!(is_expected, "the other end does not expect compression");
                wire.deflates[end] = true;
            }
            Transmit::Pause { peer } => {
                let (wire, end) = wire_of(peer);
                self.wires[wire].paused[end] = true;
            }
            Transmit::Resume { peer } => {
                let (wire, end) = wire_of(peer);
                self.wires[wire].paused[end] = false;
            }
            Transmit::Progress { peer } => {
                let (wire, end) = wire_of(peer);
                self.wires[wire].ways[end].handle_progress(self.now);
            }
            Transmit::Close { peer, how } => {
                let (wire, end) = wire_of(peer);
                self.sites[site].closes.push((at, wire, how));
                self.close(wire, end, how);
            }
            Transmit::Carry { to, encoded } => self.publish(site, to, encoded.to_bytes()),
            other => panic!("unknown transmit {other:?}"),
        }
    }
}
