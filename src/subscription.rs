use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use futures_core::Stream;
use nacp_link::{Settlement, StreamEnd, StreamId, Undelivered};
use nacp_proto::{AppId, AppIdError, Outcome, Payload, PayloadReadError, Text};
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::driver::{Core, Notices, Overflow, WaitsFor};
use crate::queue::{Counted, ItemQueue, Pushed};

/// Why a subscription was not made.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// The destination is no name of an app.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The other side said no.
    #[error("rejected: {}", why.as_deref().unwrap_or("without a reason"))]
    Rejected {
        /// Its `whyNotOk`: `not-exposed`, `limit-reached`, …
        why: Option<Text>,
    },
    /// It ended without an answer; the other side does not keep it.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
}

/// One event of another app's bus.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Notification {
    /// The app.
    pub from: AppId,
    /// The event's name.
    pub name: Text,
    /// What it carries.
    pub payload: Payload,
    /// The number of events lost since the previous one, in transit or because this stream was full.
    ///
    /// `None` means unknown, not zero: the publisher does not number its events, or it lost the subscription, for
    /// example in a restart, and this is the first event since resubscribing.
    pub missed: Option<u64>,
}

/// A hit as it comes: who, which name, what.
type Hit = (AppId, Text, Payload);

impl Notification {
    fn new(((from, name, payload), missed): Counted<Hit>) -> Self {
        Self {
            from,
            name,
            payload,
            missed,
        }
    }

    /// Reads the payload as any deserializable type.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if it is no such value.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        self.payload.decode()
    }
}

/// What the driver fills and the subscription reads.
#[derive(Debug)]
pub(crate) struct StreamState {
    app: AppId,
    pattern: Text,
    items: ItemQueue<Hit, StreamEnd>,
}

impl StreamState {
    pub(crate) fn push(&self, hit: Hit, missed: Option<u64>, notices: &mut Notices) -> Pushed {
        let pushed = self.items.push(hit, missed);
        if let Some(dropped) = pushed.overflowed {
            notices.overflow(Overflow {
                app: self.app.clone(),
                sub_id: Text::default(),
                name: self.pattern.clone(),
                dropped,
            });
        }
        pushed
    }

    pub(crate) fn end(&self, reason: StreamEnd) -> Option<Waker> {
        self.items.end(reason)
    }
}

/// The events of another app's bus that a pattern matches, as a stream.
///
/// ```
/// use nacp::{MemoryTransport, NApp};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let network = MemoryTransport::new();
/// # let clock = NApp::builder("clock").transport(network.clone()).listen("here").start().await?;
/// # let reader = NApp::builder("reader").transport(network).start().await?;
/// # reader.connect("clock@here").await?;
/// let mut ticks = reader.subscribe("clock", "clock:*").await?;
/// clock.emit("clock:tick", &12)?;
/// let tick = ticks.next().await.ok_or("the clock has gone")?;
/// assert_eq!((&*tick.name, tick.payload.decode::<u32>()?), ("clock:tick", 12));
/// # Ok(())
/// # }
/// ```
///
/// It survives broken connections: what was emitted meanwhile comes behind the reconnect, as far
/// as it fits the other side's queue, and [`missed`](field@Notification::missed) tells the rest. If the
/// other side has forgotten it, it is made again. It ends when its link is dropped.
///
/// Dropping it unsubscribes.
#[derive(Debug)]
#[must_use = "dropping the subscription ends it"]
pub struct Subscription {
    core: Arc<Core>,
    id: StreamId,
    state: Arc<StreamState>,
}

impl Subscription {
    /// Subscribes. Dropping the future ends the subscription again.
    pub(crate) async fn make(
        core: &Arc<Core>,
        to: AppId,
        pattern: &str,
    ) -> Result<Self, SubscribeError> {
        let pattern = Text::new(pattern);
        let state = Arc::new(StreamState {
            app: to.clone(),
            pattern: pattern.clone(),
            items: ItemQueue::new(core.parts.stream_capacity),
        });
        let sending = core.send(&to, |known, now| {
            let (id, outcome) = known.wait_if_sent(WaitsFor::Nothing, |known, token| {
                known.node.subscribe(now, &to, &pattern, token)
            })?;
            known.streams.insert(id, Arc::clone(&state));
            Ok((id, outcome))
        });
        let (id, mut outcome) = sending.await?;
        let subscription = Self {
            core: Arc::clone(core),
            id,
            state,
        };
        granted(outcome.settled().await)?;
        Ok(subscription)
    }

    /// Returns the publishing app and the pattern.
    pub(crate) fn source(&self) -> (&AppId, &str) {
        (&self.state.app, &self.state.pattern)
    }

    /// The next event; `None` when the subscription has ended, and [`ended`](Self::ended) says why.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no event.
    pub async fn next(&mut self) -> Option<Notification> {
        self.state.items.recv().await.map(Notification::new)
    }

    /// Why the subscription has ended; `None` while it has not. Events may still be there to read.
    pub fn ended(&self) -> Option<StreamEnd> {
        self.state.items.ended()
    }

    /// Unsubscribes, and completes with the other side's answer.
    ///
    /// # Errors
    ///
    /// [`SubscribeError`] if no answer came.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the subscription has ended.
    pub async fn unsubscribe(self) -> Result<(), SubscribeError> {
        let mut outcome = self.core.turn(|state, now| {
            let outcome = state.waiters.wait(WaitsFor::Nothing);
            state.streams.remove(&self.id);
            state.node.unsubscribe(now, self.id, Some(outcome.token));
            outcome
        });
        granted(outcome.settled().await)
    }
}

impl Stream for Subscription {
    type Item = Notification;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Notification>> {
        let item = ready!(self.state.items.poll(cx));
        Poll::Ready(item.map(Notification::new))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.core.turn(|state, now| {
            if state.streams.remove(&self.id).is_some() {
                state.node.unsubscribe(now, self.id, None);
            }
        });
    }
}

fn granted(settlement: Settlement) -> Result<(), SubscribeError> {
    match settlement {
        Settlement::Answered(answered) => match answered.response.outcome {
            Outcome::Ok => Ok(()),
            Outcome::NotOk { why } => Err(SubscribeError::Rejected { why }),
        },
        Settlement::Undelivered(reason) | Settlement::Unanswered(reason) => Err(reason.into()),
        Settlement::Delivered | Settlement::Connected(_) | Settlement::DialFailed(_) | _ => Ok(()),
    }
}
