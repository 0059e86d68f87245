//! The reader and writer tasks of a connection.

use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::vec::Drain;

use nacp_link::{Origin, PeerId};
use nacp_net::{Channel, ConnectStage, Stages};
use nacp_proto::{Close, Inbound};
use nacp_transport_tcp::{Batch, Fault, Receiver, WriterTask};

use super::deferred::Deferred;
use super::responses::respond_all;
use super::{Driver, Flush};
use crate::clock::now;
use crate::connections::peer::{Command, Identity, Peer, PeerIo};
use crate::dialler::attempt::Attempt;
use crate::executor::dispatch;
use crate::executor::scheduler::requeue;
use crate::sync::queue::{Backpressure, PATIENCE};

/// The messages that are handled before their responses are written, so that both ends of the connection work at the same time.
const MAX_BATCH: usize = 24;

/// The events delivered per batch, plus those of one message, so that one batch cannot fill a
/// reader's queue.
const MAX_EVENTS: usize = 128;

/// After a queue's reader has missed its deadline, others get only [`SHORT_WAIT`] for this long. Many may be stalled, and ACKs and
/// responses arrive on the same connection.
const PENALTY: Duration = Duration::from_secs(1);

/// Enough for a reader that is running.
const SHORT_WAIT: Duration = Duration::from_millis(1);

impl Driver {
    /// Reports a new connection to the node, and starts its tasks.
    pub(crate) fn attach(
        self: &Arc<Self>,
        channel: Channel,
        origin: Origin,
        attempt: Weak<Attempt>,
    ) -> PeerId {
        let stages = attempt
            .upgrade()
            .map_or_else(Stages::default, |attempt| attempt.stages.clone());
        let headers = channel.peer_headers().clone();
        let validity = channel.peer_validity().clone();
        // A failover must not change the user of a dialled app.
        let may_move = attempt
            .upgrade()
            .is_some_and(|it| it.target.has_remote_fallback());
        let is_local = channel.is_local() && !may_move;
        let is_page = channel.peer_proof().origin.is_some();
        let (connection, remote, proof) = channel.into_parts();
        let local = connection.local_addr();
        let (sender, mut receiver, writer) = connection.split();
        stages.tell(|| ConnectStage::Connected {
            remote: remote.clone(),
            local,
            sender: sender.clone(),
        });
        let io = Arc::new(PeerIo::new(sender));
        let identity = Identity {
            remote,
            is_local,
            proof,
            headers,
            validity,
            register: None,
        };
        let known = Peer::new(&io, identity, attempt);
        let (peer, account) = self.drive(|state, now| {
            let peer = state.node().handle_connected(now, origin);
            if !is_local {
                state.node().set_remote(peer);
            }
            if is_page {
                state.node().users_mut().set_page(peer);
            }
            state.connections.insert(peer, known);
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
            penalty_ends: now(),
        };
        // Borrowed, because an async function stores its arguments twice.
        let reading = async move { reader.run(&mut receiver).await };
        self.spawn_tracked(reading);
        let writing = write(Arc::clone(self), peer, io, writer);
        self.spawn_tracked(writing);
        peer
    }
}

pub(crate) fn disconnected(driver: &Arc<Driver>, peer: PeerId, fault: Option<Fault>) {
    driver.drive(|state, now| {
        let node = state.endpoint.node_mut();
        state.connections.remove(now, node, peer, fault);
    });
}

/// Writes what senders could not, or have left for batching.
async fn write(driver: Arc<Driver>, peer: PeerId, io: Arc<PeerIo>, writer: WriterTask) {
    let owner = Arc::clone(&driver);
    let report = move |accepted| {
        owner.drive(|state, now| {
            let node = state.endpoint.node_mut();
            state.connections.accepted(now, node, peer, accepted);
        })
    };
    match writer.run(report).await {
        Ok(()) => {}
        Err(Fault::Io(_)) => io.command(Command::Drain),
        Err(fault) => {
            disconnected(&driver, peer, Some(fault));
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
    penalty_ends: Instant,
}

impl Reader {
    async fn run(&mut self, receiver: &mut Receiver) {
        let fault = self.read(receiver).await.err();
        let close = match fault {
            None => Close::Flush,
            Some(_) => Close::Abort,
        };
        disconnected(&self.driver, self.peer, fault);
        self.io.sender.close(close);
    }

    /// Reads until the peer or the node ends the connection.
    async fn read(&mut self, receiver: &mut Receiver) -> Result<(), Fault> {
        let (mut is_paused, mut is_draining) = (false, false);
        loop {
            let batch = tokio::select! {
                biased;
                command = poll_fn(|cx| self.io.poll_command(cx)) => {
                    match command {
                        Command::Registered { foreign_limit, account } => {
                            receiver.registered();
                            if let Some(account) = account {
                                receiver.charge_to(&account);
                            }
                            if let Some(bytes) = foreign_limit {
                                receiver.skip_messages_above(bytes);
                                receiver.enable_quickack();
                            }
                        }
                        Command::Pause => is_paused = true,
                        Command::Resume => is_paused = false,
                        Command::Drain => is_draining = true,
                        Command::Close => return Ok(()),
                    }
                    continue;
                }
                batch = receiver.recv(), if !is_paused || is_draining => batch?,
            };
            match batch {
                Some(batch) => self.handle(batch).await,
                None => return Ok(()),
            }
        }
    }

    /// Feeds a batch, lets the tasks that it wakes queue their messages, and writes once for all of them.
    async fn handle(&mut self, batch: &mut Batch) {
        self.stages.observe(&batch.messages);
        let is_progress = batch.progress > 0;
        let mut messages = batch.messages.drain(..);
        loop {
            let (driver, mut deferred) = (&self.driver, Deferred::new(false));
            let is_gathering = self.feed(&mut messages, is_progress, &mut deferred);
            deferred.wakes.run();
            if is_gathering {
                requeue().await;
                driver.feed(Flush::Into(&mut deferred), |state, _| {
                    state.flusher.gather(None)
                });
            }
            if !deferred.queues.is_empty() {
                let (answers, may_block) = dispatch::run(driver, &mut deferred.queues).await;
                if !answers.is_empty() {
                    respond_all(driver, Flush::Into(&mut deferred), answers);
                }
                if may_block {
                    // The handler could also block the timer that would send the ACKs.
                    driver.feed(Flush::Into(&mut deferred), |state, _| {
                        state.node().flush_acks(self.peer)
                    });
                }
            }
            let congested = std::mem::take(&mut deferred.wakes.congested);
            deferred.finish(driver);
            if !congested.is_empty() {
                self.wait_for_readers(&congested).await;
            }
            if messages.len() == 0 {
                return;
            }
        }
    }

    /// Feeds the next messages to the node. If they wake several tasks, starts gathering their sends and returns `true`.
    #[inline]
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
        self.driver.feed(Flush::Into(deferred), |state, now| {
            if is_progress {
                state.node().handle_progress(now, self.peer);
            }
            for message in messages.take(MAX_BATCH) {
                state.node().handle_message(now, self.peer, message);
                if state.node().events() >= MAX_EVENTS {
                    break;
                }
            }
        });
        let is_gathering = deferred.wakes.list.len() > 1;
        if is_gathering {
            self.driver.lock().flusher.gather(sender);
        }
        is_gathering
    }

    /// Waits briefly for the queues of events, progress or parts that are filled faster than they are read.
    async fn wait_for_readers(&mut self, readers: &[Arc<Backpressure>]) {
        let now = now();
        let patience = if now < self.penalty_ends {
            SHORT_WAIT
        } else {
            PATIENCE
        };
        for reader in readers {
            if !reader.caught_up((now + patience).into()).await {
                self.penalty_ends = now + PENALTY;
            }
        }
    }
}
