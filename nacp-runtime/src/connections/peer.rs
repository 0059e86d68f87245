//! The driver's record of one connection.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use nacp_link::Authorize;
use nacp_net::{HttpHeaders, Proof, Validity};
use nacp_proto::{Accepted, Account, Encoded, Lane};
use nacp_transport_tcp::{Refusal, Sender};

use crate::dialler::attempt::Attempt;
use crate::sync::mutex::Mutex;

pub(crate) struct Peer {
    pub(super) io: Arc<PeerIo>,
    pub(super) identity: Box<Identity>,
    /// The attempt that it was dialled for.
    pub(super) attempt: Weak<Attempt>,
    /// Bulk messages given to it so far, and how many of them its transport has refused.
    sent: u64,
    refused: u64,
}

/// What the register policy learns about a connection.
#[derive(Clone, Default)]
pub(crate) struct Identity {
    pub(crate) remote: Option<String>,
    pub(crate) is_local: bool,
    pub(crate) proof: Proof,
    pub(crate) headers: HttpHeaders,
    pub(crate) validity: Validity,
    /// What the policy was asked, so that it can be asked again.
    pub(crate) register: Option<Box<Authorize>>,
}

/// What the driver and the tasks of one peer share.
pub(crate) struct PeerIo {
    pub(crate) sender: Sender,
    commands: Mutex<Commands>,
}

/// The reader checks this before every read, which would cost several times as much with a channel.
struct Commands {
    queue: VecDeque<Command>,
    reader: Waker,
}

/// A command for a connection's reader task.
#[derive(Debug, Clone)]
pub(crate) enum Command {
    /// The peer may now send larger messages, which are charged to its account. A foreign one needs immediate TCP ACKs.
    Registered {
        /// For a foreign peer, the size above which its messages are skipped.
        foreign_limit: Option<u64>,
        account: Option<Account>,
    },
    Pause,
    Resume,
    /// Writing has failed. The remaining input is read even while paused, because it may give the reason.
    Drain,
    Close,
}

impl Peer {
    pub(crate) fn new(io: &Arc<PeerIo>, identity: Identity, attempt: Weak<Attempt>) -> Self {
        Self {
            io: Arc::clone(io),
            identity: Box::new(identity),
            attempt,
            sent: 0,
            refused: 0,
        }
    }

    /// Fails with the message's place in its lane if it can never be sent.
    #[inline]
    pub(crate) fn queue(&mut self, lane: Lane, encoded: Encoded) -> Result<(), u64> {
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
    pub(crate) const fn with_refused(&self, mut accepted: Accepted) -> Accepted {
        accepted.bulk += self.refused;
        accepted
    }
}

impl PeerIo {
    pub(crate) fn new(sender: Sender) -> Self {
        Self {
            sender,
            commands: Mutex::new(Commands {
                queue: VecDeque::new(),
                reader: Waker::noop().clone(),
            }),
        }
    }

    pub(crate) fn command(&self, command: Command) {
        let mut commands = self.commands.lock();
        commands.queue.push_back(command);
        let reader = std::mem::replace(&mut commands.reader, Waker::noop().clone());
        drop(commands);
        reader.wake();
    }

    pub(crate) fn wake_reader(&self) {
        let commands = self.commands.lock();
        commands.reader.wake_by_ref();
    }

    #[inline]
    pub(crate) fn poll_command(&self, cx: &Context<'_>) -> Poll<Command> {
        let mut commands = self.commands.lock();
        commands.reader.clone_from(cx.waker());
        commands
            .queue
            .pop_front()
            .map_or(Poll::Pending, Poll::Ready)
    }

    /// Writes what is queued, and returns what has been accepted; `None` if another task writes it.
    #[inline]
    pub(crate) fn flush(&self, may_batch: bool) -> Option<Accepted> {
        if may_batch {
            self.sender.flush_soon()
        } else {
            Some(self.sender.flush())
        }
    }
}
