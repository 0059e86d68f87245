//! Connections that are slow and break, and a gateway that loses, repeats and reorders what it relays.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use nacp_link::{DialId, Node, Origin, OverflowPolicy, PeerId, Reason, Source, Transmit};
use nacp_proto::{Accepted, AppId, Body, Decoded, Inbound, Message, MessageId};

use super::host::{Host, Input, app_id};
use super::scenario::{GATEWAY, NAMES};
use super::world::Env;

/// The gateway is reliable from then on, so that every run ends.
const MISHAPS_UNTIL: u64 = 20_000;
/// The bytes that a slow reader's socket takes at once, and those that the gateway buffers beyond them (6.2.6).
const SOCKET_BUFFER: u64 = 64 << 10;
const RELAY_BUFFER: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct Network {
    /// The ends of a connection are `2n`, which dialled, and `2n + 1`.
    sockets: Vec<Socket>,
    down_until: [u64; NAMES.len()],
    /// The longest delay of a late message, if that exceeds ten latencies.
    pub(super) lateness: u64,
    /// Collects what is sent, if it is set.
    pub(super) tap: Option<Vec<Tapped>>,
    /// The bytes per millisecond from the gateway to each app. A first burst passes at once, so the path seems fast.
    pub(super) slow_readers: Option<u64>,
    /// The bytes that the gateway buffers for them beyond [`RELAY_BUFFER`].
    pub(super) spare_memory: u64,
    /// When other senders fill the gateway's buffer for them.
    pub(super) full_during: Range<u64>,
    /// The bytes that the gateway could not buffer for them.
    pub(super) dropped: u64,
}

pub(super) struct Tapped {
    pub(super) to: usize,
    pub(super) bytes: Bytes,
    pub(super) has_mishap: bool,
}

impl Network {
    /// Returns for how long a host still allows no connection.
    pub(super) const fn downtime(&self, host: usize, at: u64) -> u64 {
        self.down_until[host].saturating_sub(at)
    }

    pub(super) fn is_open(&self, socket: usize) -> bool {
        !self.sockets[socket].is_broken
    }
}

#[derive(Default)]
struct Socket {
    host: usize,
    peer: Option<PeerId>,
    is_broken: bool,
    is_frozen: bool,
    sent: Accepted,
    last_arrival: u64,
    /// When a slow reader will have caught up, in bytes of its rate.
    read_until: u64,
    /// The latest sender notice about each app.
    notices: BTreeMap<AppId, Bytes>,
}

impl Env {
    pub(super) fn cut(&mut self, host: usize, time: u64) {
        self.network.down_until[host] = self.at + time;
        for index in 0..self.network.sockets.len() {
            let socket = &self.network.sockets[index];
            if socket.host == host && !socket.is_broken {
                for end in [index, index ^ 1] {
                    self.network.sockets[end].is_broken = true;
                    let delay = self.rng.range(0..=self.setup.latency);
                    self.wake(delay, self.network.sockets[end].host, Input::Closed(end));
                }
            }
        }
    }

    pub(super) fn freeze(&mut self, host: usize) {
        for ends in self.network.sockets.chunks_mut(2) {
            if ends.iter().any(|end| end.host == host) {
                for end in ends {
                    (end.is_broken, end.is_frozen) = (true, true);
                }
            }
        }
    }

    /// Returns how long the next bytes on a socket take to arrive.
    fn travel(&mut self, from: usize, bytes: usize) -> u64 {
        let earliest = self.at + self.rng.range(1..=self.setup.latency);
        let arrival = &mut self.network.sockets[from].last_arrival;
        *arrival = earliest.max(*arrival) + bytes as u64 / self.setup.bandwidth;
        *arrival - self.at
    }

    /// Queues a message for a slow reader. Returns `false` if the gateway drops it.
    fn buffer(&mut self, from: usize, bytes: &Bytes) -> bool {
        let socket = &mut self.network.sockets[from];
        let Some(rate) = self.network.slow_readers.filter(|_| socket.host == GATEWAY) else {
            return true;
        };
        let (waiting, len) = (
            socket.read_until.saturating_sub(self.at * rate),
            bytes.len() as u64,
        );
        let is_ack = matches!(Message::decode(bytes), Ok(Decoded::Message(it)) if matches!(it.body, Body::Ack { .. }));
        let room = SOCKET_BUFFER + RELAY_BUFFER + self.network.spare_memory;
        let is_full = waiting > room || self.network.full_during.contains(&self.at);
        if is_full && !is_ack {
            self.network.dropped += len;
            return false;
        }
        socket.read_until = self.at * rate + waiting + len;
        let delay = (waiting + len).saturating_sub(SOCKET_BUFFER) / rate;
        socket.last_arrival = socket.last_arrival.max(self.at + delay);
        true
    }

    fn send(&mut self, from: usize, bytes: &Bytes) {
        if !self.buffer(from, bytes) {
            return;
        }
        let delay = self.travel(from, bytes.len());
        let lateness = self.network.lateness.max(10 * self.setup.latency);
        let late = delay + self.rng.range(1..=lateness);
        let is_exposed = self.network.sockets[from].host == GATEWAY && self.at < MISHAPS_UNTIL;
        let mishap = self
            .setup
            .mishaps
            .filter(|_| is_exposed)
            .map(|n| self.rng.index(n));
        let delays: &[u64] = match mishap {
            Some(0) if relayed_id(bytes).is_some() => &[],
            Some(n @ (1 | 2)) if let victim @ Some(_) = relayed_id(bytes) => {
                for job in &mut self.jobs {
                    job.seen.has_late_copy |= job.seen.request == victim;
                }
                if n == 1 { &[delay, late] } else { &[late] }
            }
            _ => &[delay],
        };
        if let Some(tap) = &mut self.network.tap {
            tap.push(Tapped {
                to: self.network.sockets[from ^ 1].host,
                bytes: bytes.clone(),
                has_mishap: delays != [delay],
            });
        }
        for delay in delays {
            let to = from ^ 1;
            self.wake(
                *delay,
                self.network.sockets[to].host,
                Input::Read(to, bytes.clone()),
            );
        }
    }
}

fn relayed_id(bytes: &Bytes) -> Option<MessageId> {
    match Message::decode(bytes) {
        Ok(Decoded::Message(it)) if it.from.as_str() != NAMES[GATEWAY] => Some(it.id.clone()),
        _ => None,
    }
}

fn subject_of_notice(message: &Message) -> Option<AppId> {
    #[derive(serde::Deserialize)]
    struct Notice {
        app: AppId,
    }
    match &message.body {
        Body::Notify {
            target_sub_name,
            payload,
            ..
        } if target_sub_name == "NApp.sender" => Some(payload.decode::<Notice>().unwrap().app),
        _ => None,
    }
}

/// Returns the id of a request, or that of its job and `true` if it is a part.
fn request_of(message: &Message) -> Option<(MessageId, bool)> {
    let Body::Request {
        target, options, ..
    } = &message.body
    else {
        return None;
    };
    match target.as_deref() {
        Some("NApp.part") => Some((options.as_ref()?.parent_id.clone()?, true)),
        _ => Some((message.id.clone(), false)),
    }
}

impl Host {
    /// Repeats until there is a connection, whose end begins it again.
    pub(super) fn dial(&mut self, env: &mut Env, target: usize) {
        let network = &env.network;
        if self
            .sockets
            .values()
            .any(|it| network.sockets[it ^ 1].host == target)
        {
            return;
        }
        let wait = network
            .downtime(self.index, env.at)
            .max(network.downtime(target, env.at));
        if wait == 0 {
            let dial = self.endpoint.node_mut().connect(
                env.now(),
                Some(app_id(target)),
                self.auth.clone(),
                None,
            );
            self.dials.extend(dial.map(|dial| (dial, target)));
        }
        env.wake(wait.max(50), self.index, Input::Dial(target));
    }

    pub(super) fn connect(&mut self, env: &mut Env, dial: DialId) {
        let peer = self
            .endpoint
            .node_mut()
            .handle_connected(env.now(), Origin::Dialled(dial));
        self.sockets.insert(peer, env.network.sockets.len());
        for (host, peer) in [(self.index, Some(peer)), (self.dials[&dial], None)] {
            env.network.sockets.push(Socket {
                host,
                peer,
                ..Socket::default()
            });
        }
    }

    pub(super) fn transmit(&mut self, env: &mut Env) {
        while let Some(transmit) = self.endpoint.node_mut().poll_transmit() {
            match transmit {
                Transmit::Send {
                    peer,
                    lane,
                    encoded,
                } => {
                    if let Some(&index) = self.sockets.get(&peer) {
                        env.send(index, &encoded.to_bytes());
                        let sent = &mut env.network.sockets[index].sent;
                        sent.count(lane);
                        self.endpoint.node_mut().handle_accepted(
                            env.now(),
                            peer,
                            env.network.sockets[index].sent,
                        );
                    }
                }
                Transmit::Close { peer, .. } => {
                    if let Some(&index) = self.sockets.get(&peer) {
                        if !env.network.sockets[index].is_frozen {
                            let delay = env.travel(index, 0);
                            env.wake(
                                delay,
                                env.network.sockets[index ^ 1].host,
                                Input::Closed(index ^ 1),
                            );
                        }
                        self.close(env, index);
                    }
                }
                _ => {}
            }
        }
    }

    pub(super) fn close(&mut self, env: &mut Env, index: usize) {
        let socket = &mut env.network.sockets[index];
        socket.is_broken = true;
        if let Some(peer) = socket
            .peer
            .take()
            .filter(|peer| self.sockets.get(peer) == Some(&index))
        {
            self.sockets.remove(&peer);
            self.endpoint
                .node_mut()
                .handle_disconnected(env.now(), peer, None);
            if index.is_multiple_of(2) {
                let delay = env.setup.latency + env.rng.range(0..=20);
                env.wake(
                    delay,
                    self.index,
                    Input::Dial(env.network.sockets[index ^ 1].host),
                );
            }
        }
    }

    pub(super) fn read(&mut self, env: &mut Env, index: usize, bytes: Bytes) {
        let (now, node) = (env.now(), self.endpoint.node_mut());
        let socket = &mut env.network.sockets[index];
        if socket.is_broken {
            return;
        }
        let accept = || node.handle_connected(now, Origin::Accepted(Source::Unknown));
        let peer = *socket.peer.get_or_insert_with(accept);
        self.sockets.insert(peer, index);
        let decoded = Message::decode(&bytes).unwrap();
        if let Decoded::Message(it) = &decoded
            && env.setup.mishaps.is_some()
        {
            // A real gateway names the sender after the mishaps, which happen in its fabric.
            if let Some(app) = subject_of_notice(it) {
                socket.notices.insert(app, bytes.clone());
            } else if let Some(bytes) = socket.notices.get(&it.from).cloned() {
                let decoded = Message::decode(&bytes).unwrap();
                node.handle_message(now, peer, Inbound { bytes, decoded });
            }
        }
        let (mut subject, mut _held) = (None, None);
        if let Decoded::Message(it) = &decoded {
            subject = request_of(it).and_then(|(id, is_part)| {
                let job = env
                    .jobs
                    .iter()
                    .position(|job| job.seen.request.as_ref() == Some(&id))?;
                Some((job, is_part))
            });
            // Under `Strict`, refusing a plain request or a part would replace older messages, as rule 6.2.4 requires.
            let is_strict = env.setup.overflow == OverflowPolicy::Strict;
            if subject.is_some_and(|(job, _)| !(env.jobs[job].plan.is_plain && is_strict))
                && self.index != GATEWAY
                && env.setup.has_shortages
                && env.rng.one_in(6)
            {
                // As if handlers held that app's arguments.
                let bytes = (node.memory().max() / 16 * 7).saturating_sub(node.memory().used());
                _held = node
                    .memory()
                    .account_of(&it.from)
                    .map(|account| account.charge(bytes));
            }
            env.trace(
                self.index,
                format_args!("{} from {}: {:?}", it.id, it.from, it.body),
            );
        }
        let refusals = |node: &Node| node.totals().count_of(Reason::ProcessorRejected);
        // Below this, rule 6.2.4 refuses nothing.
        let is_full = node.memory().used() > node.memory().max() / 8 * 3;
        let before = refusals(node);
        node.handle_message(now, peer, Inbound { bytes, decoded });
        match subject.filter(|_| is_full && refusals(node) > before) {
            Some((job, true)) => env.jobs[job].seen.has_refused_part = true,
            Some((job, false)) => env.jobs[job].seen.is_refused = true,
            None => {}
        }
    }
}
