//! The driver's record of one connection.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

use nacp_link::Authorize;
use nacp_net::{HttpHeaders, Proof, Validity};
use nacp_proto::{Accepted, Account, Encoded, Lane};
use nacp_transport_tcp::{Refusal, Sender};

use crate::attempt::Attempt;

/// What is known of one peer under the lock.
pub(crate) struct Peer {
    pub(crate) io: Arc<PeerIo>,
    /// Where it is, for policies.
    pub(crate) remote: Option<String>,
    pub(crate) proof: Proof,
    pub(crate) headers: HttpHeaders,
    pub(crate) is_proven: bool,
    pub(crate) validity: Validity,
    /// What the policy was asked, so that it can be asked again.
    pub(crate) register: Option<Box<Authorize>>,
    /// The attempt that it was dialled for.
    pub(crate) attempt: Weak<Attempt>,
    /// Bulk messages given to it so far, and how many of them its transport has refused.
    pub(crate) sent: u64,
    pub(crate) refused: u64,
}

/// What the driver and the tasks of one peer share.
pub(crate) struct PeerIo {
    pub(crate) sender: Sender,
    orders: Mutex<Orders>,
}

/// The reader checks this before every read, which would cost several times as much with a channel.
struct Orders {
    queue: VecDeque<Order>,
    reader: Waker,
}

/// A command for a connection's reader task.
#[derive(Debug, Clone)]
pub(crate) enum Order {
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

impl Peer {
    /// Fails with the message's place in its lane if it can never be sent.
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
            orders: Mutex::new(Orders {
                queue: VecDeque::new(),
                reader: Waker::noop().clone(),
            }),
        }
    }

    pub(crate) fn order(&self, order: Order) {
        let mut orders = self.orders.lock().unwrap_or_else(PoisonError::into_inner);
        orders.queue.push_back(order);
        let reader = std::mem::replace(&mut orders.reader, Waker::noop().clone());
        drop(orders);
        reader.wake();
    }

    pub(crate) fn wake_reader(&self) {
        let orders = self.orders.lock().unwrap_or_else(PoisonError::into_inner);
        orders.reader.wake_by_ref();
    }

    pub(crate) fn poll_order(&self, cx: &Context<'_>) -> Poll<Order> {
        let mut orders = self.orders.lock().unwrap_or_else(PoisonError::into_inner);
        orders.reader.clone_from(cx.waker());
        orders.queue.pop_front().map_or(Poll::Pending, Poll::Ready)
    }

    /// Writes what is queued, and returns what has been accepted; `None` if another task writes it.
    pub(crate) fn flush(&self, leaves: bool) -> Option<Accepted> {
        if leaves {
            self.sender.flush_soon()
        } else {
            Some(self.sender.flush())
        }
    }
}
