//! The reader and writer tasks of a connection.

use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::vec::Drain;

use nacp_link::{Origin, PeerId, Transmit};
use nacp_net::{Channel, ConnectStage, Stages};
use nacp_proto::{Accepted, ChunkSize, Close, Encoded, Inbound, Lane};
use nacp_transport_tcp::{Batch, Fault, Receiver, WriterTask};

use super::deferred::Deferred;
use super::{Driver, State};
use crate::attempt::Attempt;
use crate::clock::now;
use crate::executor::dispatch;
use crate::executor::scheduler::requeue;
use crate::peer::{Order, Peer, PeerIo};
use crate::queue::{PATIENCE, Pace};

/// How many messages are handled before their answers are written: the other side is to have the first while we make the
/// next.
const TURN: usize = 24;

/// The events delivered per batch, plus those of one message, so that one batch cannot fill a
/// reader's queue.
const EVENTS: usize = 128;

/// For so long after a reader has taken too long, others are waited for only [`BRIEFLY`]: there may be many that do not read,
/// and acknowledgements and answers come by the same connection.
const HURRY: Duration = Duration::from_secs(1);

/// Enough for a reader that is at work.
const BRIEFLY: Duration = Duration::from_millis(1);

impl Driver {
    /// Takes a connection over: the node hears of it, and its tasks begin.
    pub(super) fn attach(
        self: &Arc<Self>,
        channel: Channel,
        origin: Origin,
        attempt: Weak<Attempt>,
    ) {
        let stages = attempt
            .upgrade()
            .map_or_else(Stages::default, |attempt| attempt.stages.clone());
        let is_proven = channel.is_proven();
        let headers = channel.peer_headers().clone();
        let validity = channel.peer_validity().clone();
        let (connection, remote, proof) = channel.into_parts();
        let local = connection.local_addr();
        let (sender, mut receiver, writer) = connection.split();
        stages.tell(|| ConnectStage::Connected {
            remote: remote.clone(),
            local,
            sender: sender.clone(),
        });
        let io = Arc::new(PeerIo::new(sender));
        let (peer, account) = self.drive(|state, now| {
            let peer = state.node().handle_connected(now, origin);
            let known = Peer {
                io: Arc::clone(&io),
                remote,
                proof,
                headers,
                is_proven,
                validity,
                register: None,
                attempt,
                sent: 0,
                refused: 0,
            };
            state.peers.insert(peer, known);
            (peer, state.node().account(peer).cloned())
        });
        if let Some(account) = account {
            receiver.charge_to(&account);
        }
        stages.tell(|| ConnectStage::Registering);
        let mut reader = Reader {
            driver: Arc::clone(self),
            peer,
            io: Arc::clone(&io),
            stages,
            hurries_until: now(),
        };
        // Lent, for each async function keeps a copy of what it is given.
        let reading = async move { reader.run(&mut receiver).await };
        self.spawn_tracked(reading);
        let writing = write(Arc::clone(self), peer, io, writer);
        self.spawn_tracked(writing);
    }
}

/// Finishes what others leave to be written.
async fn write(driver: Arc<Driver>, peer: PeerId, io: Arc<PeerIo>, writer: WriterTask) {
    let telling = Arc::clone(&driver);
    let ended = writer
        .run(move |accepted| telling.drive(|state, now| state.accepted(now, peer, accepted)))
        .await;
    match ended {
        Ok(()) => {}
        Err(Fault::Io(_)) => io.order(Order::ReadOut),
        Err(fault) => {
            driver.drive(|state, now| state.disconnected(now, peer, Some(fault)));
            io.sender.close(Close::Abort);
        }
    }
}

/// The task that reads a peer.
struct Reader {
    driver: Arc<Driver>,
    peer: PeerId,
    io: Arc<PeerIo>,
    stages: Stages,
    /// Until when it has little patience with slow readers.
    hurries_until: Instant,
}

impl Reader {
    async fn run(&mut self, receiver: &mut Receiver) {
        let fault = self.read(receiver).await.err();
        let close = match fault {
            None => Close::Flush,
            Some(_) => Close::Abort,
        };
        let peer = self.peer;
        self.driver
            .drive(|state, now| state.disconnected(now, peer, fault));
        self.io.sender.close(close);
    }

    /// Reads until the peer or the node ends the connection.
    async fn read(&mut self, receiver: &mut Receiver) -> Result<(), Fault> {
        let (mut is_paused, mut reads_out) = (false, false);
        loop {
            let batch = tokio::select! {
                biased;
                order = poll_fn(|cx| self.io.poll_order(cx)) => {
                    match order {
                        Order::Registered { native, account } => {
                            receiver.registered();
                            if let Some(account) = account {
                                receiver.charge_to(&account);
                            }
                            if !native {
                                receiver.enable_quickack();
                            }
                        }
                        Order::Pause => is_paused = true,
                        Order::Resume => is_paused = false,
                        Order::ReadOut => reads_out = true,
                        Order::Close => return Ok(()),
                    }
                    continue;
                }
                batch = receiver.recv(), if !is_paused || reads_out => batch?,
            };
            match batch {
                Some(batch) => self.handle(batch).await,
                None => return Ok(()),
            }
        }
    }

    /// Feeds what has come, lets whom it wakes queue what they have to say, and writes all of that at once.
    async fn handle(&mut self, batch: &mut Batch) {
        self.stages.observe(&batch.messages);
        let is_progress = batch.progress > 0;
        let mut messages = batch.messages.drain(..);
        loop {
            let mut deferred = Deferred::reuse(false);
            let is_gathering = self.feed(&mut messages, is_progress, &mut deferred);
            deferred.wake_all(&self.driver);
            if is_gathering {
                requeue().await;
                self.driver
                    .feed(&mut deferred, |state, _| state.gathering = None);
            }
            if !deferred.queues.is_empty() {
                let (answers, may_block) = dispatch::run(&self.driver, &mut deferred.queues).await;
                if !answers.is_empty() {
                    self.driver.respond_all(answers, &mut deferred);
                }
                if may_block {
                    self.driver
                        .feed(&mut deferred, |state, _| state.node().flush_acks(self.peer));
                }
            }
            let tight = std::mem::take(&mut deferred.congested);
            self.driver.finish(&mut deferred);
            deferred.recycle();
            if !tight.is_empty() {
                self.wait_for_readers(&tight).await;
            }
            if messages.len() == 0 {
                return;
            }
        }
    }

    /// Feeds the next messages to the node. If they wake several tasks, starts gathering their sends and returns `true`.
    fn feed(
        &self,
        messages: &mut Drain<'_, Inbound>,
        is_progress: bool,
        deferred: &mut Deferred,
    ) -> bool {
        let sender = messages
            .as_slice()
            .first()
            .map(|first| first.decoded.envelope().from.clone());
        self.driver.feed(deferred, |state, now| {
            if is_progress {
                state.node().handle_progress(now, self.peer);
            }
            for message in messages.take(TURN) {
                state.node().handle_message(now, self.peer, message);
                if state.node().events() >= EVENTS {
                    break;
                }
            }
        });
        let is_gathering = deferred.wakes.len() > 1;
        if is_gathering {
            self.driver.lock().gathering = sender;
        }
        is_gathering
    }

    /// Lets those catch up whose queues are filled faster than they are read.
    async fn wait_for_readers(&mut self, readers: &[Arc<Pace>]) {
        let now = now();
        let patience = if now < self.hurries_until {
            BRIEFLY
        } else {
            PATIENCE
        };
        for reader in readers {
            if !reader.caught_up((now + patience).into()).await {
                self.hurries_until = now + HURRY;
            }
        }
    }
}

impl State {
    pub(super) fn transmit(&mut self, now: Instant, transmit: Transmit, deferred: &mut Deferred) {
        match transmit {
            Transmit::Send {
                peer,
                lane,
                encoded,
            } => self.send(now, peer, lane, encoded, deferred),
            Transmit::Registered { peer, native } => {
                if let Some(known) = self.peers.get(peer) {
                    known.io.sender.suggest_chunk_size(if native {
                        ChunkSize::NATIVE
                    } else {
                        ChunkSize::FOREIGN
                    });
                }
                let account = self.endpoint.node_mut().account(peer).cloned();
                self.order(peer, Order::Registered { native, account });
            }
            Transmit::Pause { peer } => self.order(peer, Order::Pause),
            Transmit::Resume { peer } => self.order(peer, Order::Resume),
            Transmit::Carry { to, encoded } => deferred.carried.push((to, encoded)),
            Transmit::Close { peer, how } => {
                if let Some(known) = self.peers.get(peer) {
                    deferred.closes.push((Arc::clone(&known.io), how));
                    let max = self.endpoint.node_mut().max_lingering_peers();
                    if how == Close::Refuse
                        && let Some(oldest) = self.lingering.push(&known.io, max)
                    {
                        deferred.closes.push((oldest, Close::Abort));
                    }
                }
                self.order(peer, Order::Close);
            }
            _ => {}
        }
    }

    fn order(&self, peer: PeerId, order: Order) {
        if let Some(known) = self.peers.get(peer) {
            known.io.order(order);
        }
    }

    fn send(
        &mut self,
        now: Instant,
        peer: PeerId,
        lane: Lane,
        encoded: Encoded,
        deferred: &mut Deferred,
    ) {
        let Some(known) = self.peers.get_mut(peer) else {
            return;
        };
        if let Err(index) = known.queue(lane, encoded) {
            self.endpoint
                .node_mut()
                .handle_send_failed(now, peer, index);
        }
        deferred.flush(peer, &known.io);
    }

    /// A transport has taken so much since the connection was made.
    pub(super) fn accepted(&mut self, now: Instant, peer: PeerId, accepted: Accepted) {
        if let Some(known) = self.peers.get(peer) {
            let accepted = known.with_refused(accepted);
            self.endpoint
                .node_mut()
                .handle_accepted(now, peer, accepted);
        }
    }

    /// A connection has ended. Only the first to say so counts.
    pub(super) fn disconnected(&mut self, now: Instant, peer: PeerId, fault: Option<Fault>) {
        let reason = fault.as_ref().map(Fault::reason);
        if let Some(known) = self.peers.remove(peer) {
            let accepted = known.with_refused(known.io.sender.accepted());
            self.endpoint
                .node_mut()
                .handle_accepted(now, peer, accepted);
            if let (Some(fault), Some(attempt)) = (fault, known.attempt.upgrade()) {
                attempt.failed(fault.into());
            }
            self.endpoint
                .node_mut()
                .handle_disconnected(now, peer, reason);
        }
    }
}
