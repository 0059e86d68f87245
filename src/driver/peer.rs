use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use nacp_link::{Origin, PeerId};
use nacp_proto::{Accepted, Account, Close, Encoded, Lane};
use nacp_transport_tcp::{Batch, Fault, Receiver, Refusal, Sender, WriterTask};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{After, Attempt, Core};
use crate::queue::{PATIENCE, Pace};
use crate::{Channel, ConnectStage, Proof, Stages};

/// What is known of one peer under the lock.
pub(super) struct Peer {
    pub(super) io: Arc<PeerIo>,
    /// Where it is, for policies.
    pub(super) remote: Option<String>,
    pub(super) proof: Proof,
    pub(super) is_proven: bool,
    /// The attempt that it was dialled for.
    pub(super) attempt: Weak<Attempt>,
    /// Bulk messages given to it so far, and how many of them its transport has refused.
    sent: u64,
    refused: u64,
}

/// What the driver and the tasks of one peer share.
pub(super) struct PeerIo {
    pub(super) sender: Sender,
    orders: mpsc::UnboundedSender<Order>,
    /// The reader's task writes soon: nobody else needs to.
    is_gathering: AtomicBool,
}

/// What the task that reads a peer is told.
#[derive(Debug, Clone)]
pub(super) enum Order {
    /// Its app is known: it may send larger messages and pays for them, and a foreign one needs its TCP acknowledgements at
    /// once.
    Registered {
        native: bool,
        account: Option<Account>,
    },
    Pause,
    Resume,
    /// Nothing can be written any more. What has come before may say why.
    ReadOut,
    Close,
}

/// How many messages are handled before their answers are written: the other side is to have the first while we make the
/// next.
const TURN: usize = 24;

/// How many events a turn tells, and what one message more brings: no reader's queue is filled at once.
const EVENTS: usize = 128;

/// For so long after a reader has taken too long, others are waited for only [`BRIEFLY`]: there may be many that do not read,
/// and acknowledgements and answers come by the same connection.
const HURRY: Duration = Duration::from_secs(1);

/// Enough for a reader that is at work.
const BRIEFLY: Duration = Duration::from_millis(1);

impl Peer {
    /// Fails with the message's place in its lane if it can never be sent.
    pub(super) fn queue(&mut self, lane: Lane, encoded: Encoded) -> Result<(), u64> {
        let index = self.sent;
        self.sent += u64::from(lane == Lane::Bulk);
        match self.io.sender.queue(lane, encoded) {
            Err(error) if error.refusal == Refusal::Oversized => {
                self.refused += 1;
                Err(index)
            }
            // A connection that is closing ends; what was given to it goes back then.
            Err(_) | Ok(()) => Ok(()),
        }
    }

    /// The node counts what was never queued, too.
    pub(super) const fn with_refused(&self, mut accepted: Accepted) -> Accepted {
        accepted.bulk += self.refused;
        accepted
    }
}

impl PeerIo {
    pub(super) fn order(&self, order: Order) {
        // A reader that has ended needs no orders.
        let _ = self.orders.send(order);
    }

    /// Writes what is queued, and returns what has been accepted; `None` if another task does it.
    pub(super) fn flush(&self, leaves: bool) -> Option<Accepted> {
        if self.is_gathering.load(Ordering::SeqCst) {
            // Whoever reads `true` here has queued before the reader writes.
            None
        } else if leaves {
            self.sender.flush_soon()
        } else {
            Some(self.sender.flush())
        }
    }
}

impl Core {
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
        let (connection, remote, proof) = channel.into_parts();
        let local = connection.local_addr();
        let (sender, mut receiver, writer) = connection.split();
        stages.tell(|| ConnectStage::Connected {
            remote: remote.clone(),
            local,
            sender: sender.clone(),
        });
        let (orders, ordered) = mpsc::unbounded_channel();
        let io = Arc::new(PeerIo {
            sender,
            orders,
            is_gathering: AtomicBool::new(false),
        });
        let (peer, account) = self.turn(|state, now| {
            let peer = state.node.handle_connected(now, origin);
            let known = Peer {
                io: Arc::clone(&io),
                remote,
                proof,
                is_proven,
                attempt,
                sent: 0,
                refused: 0,
            };
            state.peers.insert(peer, known);
            (peer, state.node.account(peer).cloned())
        });
        if let Some(account) = account {
            receiver.charge_to(&account);
        }
        stages.tell(|| ConnectStage::Registering);
        let mut reader = Reader {
            core: Arc::clone(self),
            peer,
            io: Arc::clone(&io),
            orders: ordered,
            stages,
            hurries_until: Instant::now(),
        };
        // Lent, for each async function keeps a copy of what it is given.
        let reading = async move { reader.run(&mut receiver).await };
        self.tasks.spawn_on(reading, &self.runtime);
        let writing = write(Arc::clone(self), peer, io, writer);
        self.tasks.spawn_on(writing, &self.runtime);
    }
}

/// Finishes what others leave to be written.
async fn write(core: Arc<Core>, peer: PeerId, io: Arc<PeerIo>, writer: WriterTask) {
    let telling = Arc::clone(&core);
    let ended = writer
        .run(move |accepted| telling.turn(|state, now| state.accepted(now, peer, accepted)))
        .await;
    match ended {
        Ok(()) => {}
        Err(Fault::Io(_)) => io.order(Order::ReadOut),
        Err(fault) => {
            core.turn(|state, now| state.disconnected(now, peer, Some(fault)));
            io.sender.close(Close::Abort);
        }
    }
}

/// The task that reads a peer.
struct Reader {
    core: Arc<Core>,
    peer: PeerId,
    io: Arc<PeerIo>,
    orders: mpsc::UnboundedReceiver<Order>,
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
        self.core
            .turn(|state, now| state.disconnected(now, peer, fault));
        self.io.sender.close(close);
    }

    /// Reads until the peer or the node ends the connection.
    async fn read(&mut self, receiver: &mut Receiver) -> Result<(), Fault> {
        let (mut is_paused, mut reads_out) = (false, false);
        loop {
            let batch = tokio::select! {
                biased;
                order = self.orders.recv() => {
                    match order {
                        Some(Order::Registered { native, account }) => {
                            receiver.registered();
                            if let Some(account) = account {
                                receiver.charge_to(&account);
                            }
                            if !native {
                                receiver.enable_quickack();
                            }
                        }
                        Some(Order::Pause) => is_paused = true,
                        Some(Order::Resume) => is_paused = false,
                        Some(Order::ReadOut) => reads_out = true,
                        Some(Order::Close) | None => return Ok(()),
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
            let mut after = After::default();
            self.core.feed(&mut after, |state, now| {
                if is_progress {
                    state.node.handle_progress(now, self.peer);
                }
                for message in messages.by_ref().take(TURN) {
                    state.node.handle_message(now, self.peer, message);
                    if state.node.events() >= EVENTS {
                        break;
                    }
                }
            });
            let is_row = after.wakes.len() > 1;
            self.io.is_gathering.store(is_row, Ordering::SeqCst);
            after.wake_all();
            if is_row {
                give_way().await;
                self.io.is_gathering.store(false, Ordering::SeqCst);
                after.flush(self.peer, &self.io);
            }
            let may_block = self.core.serve(&mut after).await;
            let tight = std::mem::take(&mut after.tight);
            self.core.finish(&mut after);
            self.wait_for_readers(&tight).await;
            if may_block {
                // With this thread the runtime would lose sight of all sockets: another one is to look.
                give_way().await;
            }
            if messages.len() == 0 {
                return;
            }
        }
    }

    /// Lets those catch up whose queues are filled faster than they are read.
    async fn wait_for_readers(&mut self, readers: &[Arc<Pace>]) {
        if readers.is_empty() {
            return;
        }
        let now = Instant::now();
        let patience = if now < self.hurries_until {
            BRIEFLY
        } else {
            PATIENCE
        };
        for reader in readers {
            if !reader.caught_up(now + patience).await {
                self.hurries_until = now + HURRY;
            }
        }
    }
}

/// Lets other tasks run, once. Unlike tokio's `yield_now`, another thread can go on with this one if they take long.
async fn give_way() {
    let mut has_waited = false;
    let waiting = std::future::poll_fn(|cx| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    });
    pin!(waiting).await;
}
