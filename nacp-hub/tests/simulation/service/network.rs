//! A hub, three replicas of `api` and four clients. Messages take a random time, and a client dials any replica.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use nacp_hub::{HubConfig, HubEndpoint as _};
use nacp_jobs::{Effect, Endpoint};
use nacp_link::internal::Alias;
use nacp_link::{
    Admittance, Allowed, Config, Event, Grants, LinkState, Node, Origin, PeerId, Source, Terms,
    Token, Transmit, Verdict,
};
use nacp_proto::{Accepted, AppId, Decl, Encoded, Entry, Inbound, Message};

use crate::rng::Rng;
use crate::stored::{Entries, commit, load_hub};

pub(super) const HUB: usize = 0;
pub(super) const REPLICAS: [usize; 3] = [1, 2, 3];
pub(super) const CLIENTS: [usize; 4] = [4, 5, 6, 7];
pub(super) const JOB: &str = "render";

const IDLE: Token = Token(1 << 40);
const DELIVERED: Token = Token(IDLE.0 + 1);

pub(super) fn user_of(client: usize) -> &'static str {
    ["ann", "bob"][client % 2]
}

fn id(text: impl AsRef<str>) -> AppId {
    AppId::new(text).unwrap()
}

/// One end of a connection, with what it has sent. `None` closes the other end.
struct Socket {
    far: (usize, PeerId),
    accepted: Accepted,
    in_transit: VecDeque<Option<Encoded>>,
}

pub(super) struct Network {
    pub(super) now: Instant,
    date: Duration,
    boots: u64,
    hosts: BTreeMap<usize, Endpoint>,
    sockets: BTreeMap<(usize, PeerId), Socket>,
    store: Entries,
}

impl Network {
    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    pub(super) fn new(seed: u64) -> Self {
        let mut network = Self {
            now: Instant::now(),
            date: Duration::from_secs(1_800_000_000),
            boots: seed << 16,
            hosts: BTreeMap::new(),
            sockets: BTreeMap::new(),
            store: Entries::new(),
        };
        (HUB..=CLIENTS[3]).for_each(|host| network.boot(host));
        network
    }

    pub(super) fn endpoint(&mut self, host: usize) -> &mut Endpoint {
        self.hosts.get_mut(&host).unwrap()
    }

    /// Kills a host's process, and starts another. Every other replica gets a new id at the hub.
    pub(super) fn boot(&mut self, host: usize) {
        self.cut(host);
        self.boots += 1;
        let config = match host {
            HUB => {
                let grants = Grants::default();
                grants.set(id("api/*"), Allowed::default().offer("api/*"));
                Config::new(id("hub")).rights(Some(std::sync::Arc::new(grants)))
            }
            _ if REPLICAS.contains(&host) => {
                let events = vec![Entry {
                    name: JOB.into(),
                    at_most: Some(2),
                    ..Entry::default()
                }];
                let generation = self.boots * (host as u64 % 2);
                let (at, own) = (id("hub"), id(format!("api/{host}-{generation}")));
                let config = Config::new(id("api")).alias(Alias { at, id: own });
                config.decl(Decl {
                    events,
                    ..Decl::default()
                })
            }
            _ => Config::new(id(format!("{}/{host}", user_of(host)))),
        };
        let (now, seed) = (self.now, Rng::new(self.boots).bytes());
        let config = config.admittance(Admittance::Ask);
        let node = Node::new(config, now, self.date.as_millis() as f64, seed).unwrap();
        let mut endpoint = Endpoint::new(node, nacp_jobs::Config::default(), now, self.date);
        if host == HUB {
            let (mut index, mut config) = (load_hub(&self.store).0, HubConfig::default());
            // A repeated key then has to wait for a read.
            index.archive_eagerly(2, u64::MAX);
            (config.lease, config.max_losses) = (Duration::from_secs(2), u32::MAX);
            endpoint.start_hub(now, self.date, config, index);
        } else if REPLICAS.contains(&host) {
            endpoint.add_handler(now, JOB.into(), Some(2));
        }
        self.hosts.insert(host, endpoint);
    }

    /// Begins a graceful shutdown, which ends with [`Event::Terminated`].
    pub(super) fn drain(&mut self, replica: usize) {
        let (now, endpoint) = (self.now, self.endpoint(replica));
        endpoint.drain(now);
        endpoint.wait_idle(now, IDLE);
    }

    /// Breaks a host's connections, and loses what is in transit.
    pub(super) fn cut(&mut self, host: usize) {
        self.cut_where(|near, far| near == host || far == host);
    }

    pub(super) fn cut_hub(&mut self, replica: usize) {
        self.cut_where(|near, far| [(HUB, replica), (replica, HUB)].contains(&(near, far)));
    }

    fn cut_where(&mut self, is_cut: impl Fn(usize, usize) -> bool) {
        let cut = self
            .sockets
            .extract_if(.., |near, it| is_cut(near.0, it.far.0));
        for ((host, peer), _) in cut {
            let node = self.hosts.get_mut(&host).unwrap().node_mut();
            node.handle_disconnected(self.now, peer, None);
        }
    }

    /// Fires the timers, redials, and delivers some of the messages.
    pub(super) fn advance(&mut self, time: Duration, rng: &mut Rng) {
        (self.now, self.date) = (self.now + time, self.date + time);
        for (host, endpoint) in &mut self.hosts {
            endpoint.handle_timeout(self.now);
            let target = id(if CLIENTS.contains(host) { "api" } else { "hub" });
            let is_online = endpoint.node().link_state(&target) == Some(LinkState::Online);
            if *host != HUB && !is_online && !endpoint.is_closing() && rng.one_in(8) {
                (endpoint.node_mut()).connect(self.now, Some(target), None, None);
            }
        }
        for near in Vec::from_iter(self.sockets.keys().copied()) {
            while !rng.one_in(3)
                && let Some(socket) = self.sockets.get_mut(&near)
                && let Some(sent) = socket.in_transit.pop_front()
            {
                let (far, node) = (
                    socket.far,
                    self.hosts.get_mut(&socket.far.0).unwrap().node_mut(),
                );
                if let Some(bytes) = sent.map(|it| it.to_bytes()) {
                    let decoded = Message::decode(&bytes).unwrap();
                    node.handle_message(self.now, far.1, Inbound { bytes, decoded });
                } else {
                    node.handle_disconnected(self.now, far.1, None);
                    self.sockets.retain(|end, _| ![near, far].contains(end));
                }
            }
        }
    }

    /// Carries out the hosts' effects, until one is for the application.
    pub(super) fn poll(&mut self, rng: &mut Rng) -> Option<(usize, Effect)> {
        let now = self.now;
        for host in HUB..=CLIENTS[3] {
            loop {
                if let Some(transmit) = self.endpoint(host).node_mut().poll_transmit() {
                    self.transmit(host, transmit);
                } else if let Some(effect) = self.endpoint(host).poll_effect(now) {
                    if let Some(effect) = self.apply(host, effect, rng) {
                        return Some((host, effect));
                    }
                } else {
                    break;
                }
            }
        }
        None
    }

    fn transmit(&mut self, host: usize, transmit: Transmit) {
        let node = self.hosts.get_mut(&host).unwrap().node_mut();
        match transmit {
            Transmit::Send {
                peer,
                lane,
                encoded,
                ..
            } if let Some(socket) = self.sockets.get_mut(&(host, peer)) => {
                socket.accepted.count(lane);
                socket.in_transit.push_back(Some(encoded));
                node.handle_accepted(self.now, peer, socket.accepted);
            }
            Transmit::Close { peer, .. }
                if let Some(socket) = self.sockets.get_mut(&(host, peer)) =>
            {
                socket.in_transit.push_back(None);
            }
            _ => {}
        }
    }

    fn apply(&mut self, host: usize, effect: Effect, rng: &mut Rng) -> Option<Effect> {
        let (now, endpoint) = (self.now, self.hosts.get_mut(&host).unwrap());
        match effect {
            Effect::Node(Event::Dial(dial)) => {
                let near = (
                    host,
                    endpoint
                        .node_mut()
                        .handle_connected(now, Origin::Dialled(dial)),
                );
                let target = if CLIENTS.contains(&host) {
                    rng.pick(&REPLICAS)
                } else {
                    HUB
                };
                let node = self.endpoint(target).node_mut();
                let far = (
                    target,
                    node.handle_connected(now, Origin::Accepted(Source::Unknown)),
                );
                for (near, far) in [(near, far), (far, near)] {
                    let (accepted, in_transit) = Default::default();
                    self.sockets.insert(
                        near,
                        Socket {
                            far,
                            accepted,
                            in_transit,
                        },
                    );
                }
            }
            Effect::Node(Event::Authorize(it)) => {
                let mut terms = Terms::default();
                terms.principal = (host != HUB).then(|| it.app.as_str()[..3].into());
                (endpoint.node_mut()).handle_admitted(now, it.id, Verdict::Admit, terms);
            }
            Effect::Node(Event::Settled { token: IDLE, .. }) => {
                endpoint.wait_delivered(now, DELIVERED)
            }
            Effect::Node(Event::Settled {
                token: DELIVERED, ..
            }) => endpoint.terminate(now, None),
            Effect::HubWrite(changes) => {
                commit(&mut self.store, &changes);
                endpoint.handle_hub_written(now, Ok(()));
            }
            Effect::HubRead(keys) => {
                let values = keys.iter().map(|key| self.store.get(key).cloned());
                endpoint.handle_hub_read(now, Ok(values.collect()));
            }
            effect => return Some(effect),
        }
        None
    }
}
