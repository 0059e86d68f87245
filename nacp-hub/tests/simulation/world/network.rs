//! Ordered connections that delay, stall and break.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use nacp_link::{DialId, Origin, PeerId, Source, Transmit};
use nacp_proto::{Accepted, AppId, Body, Decoded, Encoded, Inbound, Message, RequestKind};
use serde::Deserialize;

use super::calls::call_of;
use super::process::{Input, Process};
use super::{Env, known_key};
use crate::generate::MAX_BACKOFF;
use crate::history::Fact;
use crate::scenario::{Host, Redial, WORKERS, app_of};

#[derive(Default)]
pub(super) struct Network {
    /// The ends of a connection are `2n`, which dialled, and `2n + 1`.
    sockets: Vec<Socket>,
    pub(super) listening: BTreeSet<Host>,
    /// A host, the peer that it cannot reach (`None` for all), and until when.
    partitions: Vec<(Host, Option<Host>, u64)>,
    /// The longest delay before the next dial of a host to a target.
    backoffs: BTreeMap<(Host, Host), u64>,
}

#[derive(Default)]
struct Socket {
    host: Host,
    peer: Option<PeerId>,
    is_closed: bool,
    sent: Accepted,
    /// Until when a slow connection is sending.
    busy_until: u64,
    /// Messages with their arrival times. `None` ends the stream.
    inbox: VecDeque<(u64, Option<Encoded>)>,
}

/// The interval at which the parts of a message arrive on a slow connection.
const CHUNK_TIME: u64 = 100;

impl Network {
    fn blocked_until(&self, a: Host, b: Host) -> u64 {
        let partitions = self
            .partitions
            .iter()
            .filter(|(host, from, _)| separates(host, *from, a, b));
        partitions.map(|(.., until)| *until).max().unwrap_or(0)
    }

    fn hosts(&self, socket: usize) -> (Host, Host) {
        (self.sockets[socket].host, self.sockets[socket ^ 1].host)
    }
}

fn separates(host: Host, from: Option<Host>, a: Host, b: Host) -> bool {
    [(a, b), (b, a)]
        .into_iter()
        .any(|(a, b)| a == host && from.is_none_or(|from| from == b))
}

impl Env {
    pub(super) fn partition(&mut self, host: Host, from: Option<Host>, is_silent: bool, time: u64) {
        self.network.partitions.push((host, from, self.at + time));
        for socket in 0..self.network.sockets.len() {
            let (a, b) = self.network.hosts(socket);
            if !is_silent && separates(host, from, a, b) {
                // The arrival time 0 marks a reset, which passes the partition.
                self.network.sockets[socket].inbox = [(0, None)].into();
                self.wake(0, a, Input::Read(socket));
            }
        }
    }

    /// Closes the sockets of a process that has ended. Its last messages may be lost.
    pub(super) fn close_sockets(&mut self, host: Host) {
        self.network.listening.remove(host);
        self.network.backoffs.retain(|(from, _), _| *from != host);
        for socket in 0..self.network.sockets.len() {
            if self.network.sockets[socket].host == host && !self.network.sockets[socket].is_closed
            {
                let inbox = &mut self.network.sockets[socket ^ 1].inbox;
                inbox.truncate(self.rng.index(inbox.len() + 1));
                self.close(socket);
            }
        }
    }

    fn close(&mut self, socket: usize) {
        self.network.sockets[socket].is_closed = true;
        self.send(socket, None);
        if socket.is_multiple_of(2) {
            let (host, target) = self.network.hosts(socket);
            self.redial(host, target, None);
        }
    }

    fn redial(&mut self, host: Host, target: Host, wish: Option<Duration>) {
        let redial = self.scenario.cluster.redial;
        let delay = if redial == Redial::Soon {
            self.rng.range(10..=250)
        } else {
            let longest = self.network.backoffs.entry((host, target)).or_insert(100);
            let wish = wish.filter(|_| redial == Redial::Backoff);
            let wish = wish.map_or(u64::MAX, |wish| wish.as_millis() as u64);
            let delay = self.rng.range(1..=wish.min(*longest));
            *longest = MAX_BACKOFF.min(*longest * 2);
            delay
        };
        self.wake(delay, host, Input::Dial(target));
    }

    fn send(&mut self, from: usize, message: Option<Encoded>) {
        let sent_at = self.network.sockets[from].busy_until.max(self.at);
        let to = &mut self.network.sockets[from ^ 1];
        let (host, last) = (to.host, to.inbox.back().map_or(0, |(at, _)| *at));
        let arrival = last.max(sent_at + self.rng.range(1..=self.scenario.cluster.max_latency));
        to.inbox.push_back((arrival, message));
        if arrival > last {
            self.wake(arrival - self.at, host, Input::Read(from ^ 1));
        }
    }

    /// Occupies a slow connection with a message, which nothing overtakes. Returns the time until it has been sent.
    fn occupy(&mut self, from: usize, bytes: usize) -> u64 {
        let (a, b) = self.network.hosts(from);
        let is_slow = WORKERS.contains(&a) || WORKERS.contains(&b);
        let Some(bandwidth) = self.scenario.cluster.bandwidth.filter(|_| is_slow) else {
            return 0;
        };
        let start = self.network.sockets[from].busy_until.max(self.at);
        let end = start + bytes as u64 / bandwidth;
        for at in (start..end).step_by(CHUNK_TIME as usize).skip(1) {
            self.wake(at - self.at, b, Input::Progress(from ^ 1));
        }
        self.network.sockets[from].busy_until = end;
        end - self.at
    }

    fn is_reachable(&self, host: Host, target: Host) -> bool {
        [host, target]
            .iter()
            .all(|end| self.network.listening.contains(end))
            && self.network.blocked_until(host, target) <= self.at
    }
}

impl Process {
    pub(super) fn dial(&mut self, env: &mut Env, target: Host) {
        if self
            .sockets
            .values()
            .any(|socket| env.network.hosts(*socket).1 == target)
        {
            return;
        }
        // Like the driver, try an app's other address before repeating one: a frozen process still accepts connections.
        let is_replica = |other: Host| {
            other != target && app_of(other) == app_of(target) && env.is_reachable(self.host, other)
        };
        let rotates = self.last_dialled == Some(target)
            && env
                .scenario
                .cluster
                .dial_targets(self.host)
                .iter()
                .copied()
                .any(is_replica);
        if !rotates
            && env.is_reachable(self.host, target)
            && let Some(dial) = self.endpoint.node_mut().connect(
                env.now(),
                AppId::new(app_of(target)).ok(),
                None,
                None,
            )
        {
            self.dials.insert(dial, target);
            self.last_dialled = Some(target);
        }
        env.redial(self.host, target, self.endpoint.max_redial_delay());
    }

    pub(super) fn connect(&mut self, env: &mut Env, dial: DialId) {
        let (target, node) = (self.dials[&dial], self.endpoint.node_mut());
        if !env.is_reachable(self.host, target) {
            return node.handle_dial_failed(env.now(), dial);
        }
        env.network.backoffs.remove(&(self.host, target));
        let peer = node.handle_connected(env.now(), Origin::Dialled(dial));
        self.sockets.insert(peer, env.network.sockets.len());
        let ends = [(self.host, Some(peer)), (target, None)];
        env.network.sockets.extend(ends.map(|(host, peer)| Socket {
            host,
            peer,
            ..Socket::default()
        }));
    }

    pub(super) fn transmit(&mut self, env: &mut Env) {
        let node = self.endpoint.node_mut();
        while let Some(transmit) = node.poll_transmit() {
            match transmit {
                Transmit::Send {
                    peer,
                    lane,
                    encoded,
                } => {
                    let Some(&socket) = self.sockets.get(&peer) else {
                        continue;
                    };
                    let time = env.occupy(socket, encoded.len());
                    env.send(socket, Some(encoded));
                    env.network.sockets[socket].sent.count(lane);
                    let sent = env.network.sockets[socket].sent;
                    match time {
                        0 => node.handle_accepted(env.now(), peer, sent),
                        _ => env.wake(time, self.host, Input::Accepted(peer, sent)),
                    }
                }
                Transmit::Close { peer, .. } => self
                    .sockets
                    .remove(&peer)
                    .into_iter()
                    .for_each(|socket| env.close(socket)),
                _ => {}
            }
        }
    }

    pub(super) fn read_part(&mut self, env: &Env, index: usize) {
        let socket = &env.network.sockets[index];
        if let Some(peer) = socket.peer.filter(|_| !socket.is_closed) {
            self.endpoint.node_mut().handle_progress(env.now(), peer);
        }
    }

    /// Feeds the node all that has arrived as one batch.
    pub(super) fn read(&mut self, env: &mut Env, index: usize) {
        let (now, node) = (env.now(), self.endpoint.node_mut());
        let blocked_until = env
            .network
            .blocked_until(self.host, env.network.hosts(index).1);
        loop {
            let socket = &mut env.network.sockets[index];
            match socket
                .inbox
                .front()
                .filter(|(at, _)| *at <= env.at && !socket.is_closed)
            {
                None => return,
                Some((1.., _)) if blocked_until > env.at => {
                    return env.wake(blocked_until - env.at, self.host, Input::Read(index));
                }
                Some(_) => {}
            }
            let peer = *socket.peer.get_or_insert_with(|| {
                node.handle_connected(now, Origin::Accepted(Source::Unknown))
            });
            self.sockets.insert(peer, index);
            let Some((_, Some(encoded))) = socket.inbox.pop_front() else {
                self.sockets.remove(&peer);
                node.handle_disconnected(now, peer, None);
                return env.close(index);
            };
            let bytes = encoded.to_bytes();
            let mut decoded = Message::decode(&bytes).unwrap();
            let hub = env.scenario.cluster.hub.as_ref();
            if hub.is_some_and(|hub| hub.plain == Some(self.host)) {
                forget_leases(&mut decoded);
            }
            if env.scenario.cluster.hub.is_none()
                && let Some(fact) = observe(self.host, &decoded)
            {
                env.record(self.host, fact);
            }
            node.handle_message(now, peer, Inbound { bytes, decoded });
        }
    }
}

/// Makes a worker answer `NApp.lease` as any unknown ability, which is how a hub tells a plain one.
fn forget_leases(decoded: &mut Decoded) {
    if let Decoded::Message(message) = decoded
        && let Body::Request { target, .. } = &mut message.body
        && target.as_deref() == Some("NApp.lease")
    {
        *target = Some("unknown".into());
    }
}

fn observe(host: Host, decoded: &Decoded) -> Option<Fact> {
    #[derive(Deserialize)]
    struct Mark {
        mode: String,
    }
    #[derive(Deserialize)]
    struct Supersede {
        key: String,
    }

    let Decoded::Message(Message {
        id,
        to,
        body:
            Body::Request {
                kind,
                target,
                payload,
                options,
                ..
            },
        ..
    }) = decoded
    else {
        return None;
    };
    let mode = match target.as_deref().filter(|_| to.as_str() == host)? {
        "NApp.supersede" => {
            return Some(Fact::SupersedeReceived(known_key(
                &payload.decode::<Supersede>().unwrap().key,
            )));
        }
        "NApp.resubmit" => Some(payload.items().next()?.decode::<Mark>().unwrap().mode),
        name if *kind == RequestKind::Ability && name.starts_with("NApp.") => return None,
        _ => None,
    };
    Some(Fact::Received {
        call: call_of(&options.as_ref()?.headers),
        request: id.clone(),
        mode,
    })
}
