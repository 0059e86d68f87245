//! The futures that wait for tokens to settle.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use nacp_link::{Settlement, Token, Undelivered};
use slotmap::{DefaultKey, Key as _, KeyData, SlotMap};
use tokio::sync::oneshot;

use crate::attempt::Attempt;

#[derive(Default)]
pub(crate) struct Waiters(SlotMap<DefaultKey, Waiter>);

pub(crate) struct Waiter {
    pub(crate) sender: oneshot::Sender<Settlement>,
    /// Keeps a connection attempt alive after its future has been dropped.
    pub(crate) attempt: Option<Arc<Attempt>>,
}

/// The future side of a token.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) token: Token,
    receiver: oneshot::Receiver<Settlement>,
}

impl Waiters {
    pub(crate) fn insert(&mut self, attempt: Option<Arc<Attempt>>) -> Pending {
        let (sender, receiver) = oneshot::channel();
        let key = self.0.insert(Waiter { sender, attempt });
        // The slot's index goes in the upper half: unlike its version, it never reaches the endpoint's top bit.
        Pending {
            token: Token(key.data().as_ffi().rotate_left(32)),
            receiver,
        }
    }

    pub(crate) fn remove(&mut self, token: Token) -> Option<Waiter> {
        self.0
            .remove(KeyData::from_ffi(token.0.rotate_right(32)).into())
    }
}

impl Pending {
    pub(crate) fn is_settled(&self) -> bool {
        self.receiver.is_terminated() || !self.receiver.is_empty()
    }

    /// Cancel safe.
    pub(crate) async fn settled(&mut self) -> Settlement {
        poll_fn(|cx| self.poll_settled(cx)).await
    }

    #[inline]
    pub(crate) fn poll_settled(&mut self, cx: &mut Context<'_>) -> Poll<Settlement> {
        // The sender is dropped if the runtime shuts down before the node.
        Pin::new(&mut self.receiver)
            .poll(cx)
            .map(|settled| settled.unwrap_or(Settlement::Undelivered(Undelivered::Terminated)))
    }
}

pub(crate) fn delivered(settlement: &Settlement) -> Result<(), Undelivered> {
    settlement.undelivered().map_or(Ok(()), Err)
}
