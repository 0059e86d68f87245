//! The open connections. They carry out the node's transmits, and report back what has been written.

pub(crate) mod peer;

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Instant;

use nacp_link::{Node, PeerId, Transmit};
use nacp_proto::{Accepted, ChunkSize, Close, Encoded, Instance};
use nacp_transport_tcp::Fault;
use slotmap::SecondaryMap;

use peer::{Command, Identity, Peer, PeerIo};

#[derive(Default)]
pub(crate) struct Connections {
    peers: SecondaryMap<PeerId, Peer>,
    /// Refused connections, oldest first. They stay open briefly so that the peer can read the refusal (specification, 4.2).
    lingering: VecDeque<Weak<PeerIo>>,
    /// The links of HTTP requests, whose tasks report what they have accepted.
    #[cfg(feature = "http")]
    pub(crate) visits:
        SecondaryMap<PeerId, tokio::sync::mpsc::UnboundedSender<(nacp_proto::Lane, Encoded)>>,
}

/// The I/O that waits until the lock is released.
#[derive(Default)]
pub(crate) struct Writes {
    pub(crate) flushes: Vec<(PeerId, Arc<PeerIo>)>,
    pub(crate) closes: Vec<(Arc<PeerIo>, Close)>,
    /// Messages for other gateways.
    pub(crate) carried: Vec<(Option<Instance>, Encoded)>,
}

impl Connections {
    pub(crate) fn insert(&mut self, id: PeerId, peer: Peer) {
        self.peers.insert(id, peer);
    }

    pub(crate) fn all(&self) -> Vec<(PeerId, Arc<PeerIo>)> {
        let peers = self.peers.iter();
        peers.map(|(id, peer)| (id, Arc::clone(&peer.io))).collect()
    }

    pub(crate) fn identity(&mut self, peer: PeerId) -> Option<&mut Identity> {
        Some(&mut self.peers.get_mut(peer)?.identity)
    }

    #[inline]
    pub(crate) fn transmit(&mut self, now: Instant, node: &mut Node, writes: &mut Writes) {
        while let Some(transmit) = node.poll_transmit() {
            let Transmit::Send {
                peer,
                lane,
                encoded,
            } = transmit
            else {
                self.control(node, transmit, writes);
                continue;
            };
            let Some(known) = self.peers.get_mut(peer) else {
                #[cfg(feature = "http")]
                if let Some(task) = self.visits.get(peer) {
                    // The task ends before its link only with the runtime.
                    _ = task.send((lane, encoded));
                }
                continue;
            };
            if let Err(index) = known.queue(lane, encoded) {
                node.handle_send_failed(now, peer, index);
            }
            // Nearly everything in one batch goes to one peer, and a repeated flush is harmless.
            if writes.flushes.last().is_none_or(|(last, _)| *last != peer) {
                writes.flushes.push((peer, Arc::clone(&known.io)));
            }
        }
    }

    fn control(&mut self, node: &Node, transmit: Transmit, writes: &mut Writes) -> Option<()> {
        let io = |peer| Some(&self.peers.get(peer)?.io);
        match transmit {
            Transmit::Registered { peer, native } => {
                let size = if native {
                    ChunkSize::NATIVE
                } else {
                    ChunkSize::FOREIGN
                };
                let (io, account) = (io(peer)?, node.account(peer).cloned());
                io.sender.suggest_chunk_size(size);
                let foreign_limit = (!native).then(|| node.max_message_bytes());
                io.command(Command::Registered {
                    foreign_limit,
                    account,
                });
                if let Some(attempt) = self.peers.get(peer)?.attempt.upgrade() {
                    attempt.handle_registered();
                }
            }
            #[cfg(feature = "deflate")]
            Transmit::AcceptCompression { peer } => {
                // The node may have closed the connection since, but its last messages are still read and written.
                let saved = node.apps().savings_counter(peer).unwrap_or_default();
                io(peer)?.sender.accept_compression(saved);
            }
            #[cfg(feature = "deflate")]
            Transmit::Compress { peer } => io(peer)?.sender.compress(),
            Transmit::Pause { peer } => io(peer)?.command(Command::Pause),
            Transmit::Resume { peer } => io(peer)?.command(Command::Resume),
            Transmit::Progress { peer } => io(peer)?.sender.report_progress(),
            Transmit::Carry { to, encoded } => writes.carried.push((to, encoded)),
            #[cfg(feature = "http")]
            Transmit::Close { peer, .. } if self.visits.contains_key(peer) => {
                drop(self.visits.remove(peer))
            }
            Transmit::Close { peer, how } => {
                let io = io(peer)?;
                writes.closes.push((Arc::clone(io), how));
                io.command(Command::Close);
                if how == Close::Refuse {
                    self.lingering.retain(|io| io.strong_count() > 0);
                    self.lingering.push_back(Arc::downgrade(io));
                    let is_full = self.lingering.len() > node.config().max_lingering_peers();
                    let oldest = self.lingering.pop_front_if(|_| is_full)?;
                    writes.closes.push((oldest.upgrade()?, Close::Abort));
                }
            }
            Transmit::Send { .. } | _ => {}
        }
        Some(())
    }

    /// Reports how many messages a transport has taken since the connection was made.
    #[inline]
    pub(crate) fn accepted(&self, now: Instant, node: &mut Node, peer: PeerId, count: Accepted) {
        if let Some(known) = self.peers.get(peer) {
            node.handle_accepted(now, peer, known.with_refused(count));
        }
    }

    /// Reports the end of a connection. Only the first call has an effect.
    pub(crate) fn remove(
        &mut self,
        now: Instant,
        node: &mut Node,
        peer: PeerId,
        fault: Option<Fault>,
    ) {
        let reason = fault.as_ref().map(Fault::reason);
        if let Some(known) = self.peers.remove(peer) {
            node.handle_accepted(now, peer, known.with_refused(known.io.sender.accepted()));
            if let (Some(fault), Some(attempt)) = (fault, known.attempt.upgrade()) {
                attempt.failed(fault.into());
            }
            node.handle_disconnected(now, peer, reason);
        }
    }
}
