//! The futures that wait for tokens to settle.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use nacp_link::{Answer, Settlement, Token, Undelivered};
use slotmap::{DefaultKey, Key as _, KeyData, SlotMap};
use tokio::sync::oneshot;

use super::wakes::{Wake, Wakes};

#[derive(Default)]
pub(crate) struct Waiters(SlotMap<DefaultKey, Waiter>);

pub(crate) struct Waiter {
    sender: oneshot::Sender<Settlement>,
    /// Takes the response to a local control command.
    answer: Option<Arc<OnceLock<Answer>>>,
}

/// The future side of a token.
#[derive(Debug)]
pub(crate) struct Completion {
    pub(crate) token: Token,
    receiver: oneshot::Receiver<Settlement>,
}

impl Waiters {
    #[inline]
    pub(crate) fn insert(&mut self) -> Completion {
        let (sender, receiver) = oneshot::channel();
        let key = self.0.insert(Waiter {
            sender,
            answer: None,
        });
        // The slot's index goes in the upper half: unlike its version, it never reaches the endpoint's top bit.
        Completion {
            token: Token(key.data().as_ffi().rotate_left(32)),
            receiver,
        }
    }

    /// Gives a command a token, which settles only if the command is accepted.
    #[inline]
    pub(crate) fn track<T, E>(
        &mut self,
        command: impl FnOnce(Token) -> Result<T, E>,
    ) -> Result<(T, Completion), E> {
        let completion = self.insert();
        let sent =
            command(completion.token).inspect_err(|_| drop(self.remove(completion.token)))?;
        Ok((sent, completion))
    }

    pub(crate) fn remove(&mut self, token: Token) -> Option<Waiter> {
        self.0.remove(key(token))
    }

    #[inline]
    pub(crate) fn settle(&mut self, token: Token, settlement: Settlement, wakes: &mut Wakes) {
        if let Some(waiter) = self.remove(token) {
            wakes.list.push(Wake::Settled(waiter.sender, settlement));
        }
    }

    pub(crate) fn expect_answer(&mut self, token: Token, slot: &Arc<OnceLock<Answer>>) {
        self.0[key(token)].answer = Some(Arc::clone(slot));
    }

    pub(crate) fn answer(&mut self, token: Token, answer: Answer, wakes: &mut Wakes) {
        if let Some(slot) = self.0.get(key(token)).and_then(|it| it.answer.as_ref()) {
            slot.get_or_init(|| answer);
        }
        self.settle(token, Settlement::Delivered, wakes);
    }
}

fn key(token: Token) -> DefaultKey {
    KeyData::from_ffi(token.0.rotate_right(32)).into()
}

impl Completion {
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
