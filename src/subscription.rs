use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use nacp_link::{Settlement, StreamEnd, Undelivered};
use nacp_proto::{AppId, AppIdError, Outcome, Payload, PayloadReadError, Text};
use nacp_runtime::{Driver, EventStream};
use serde::de::DeserializeOwned;
use thiserror::Error;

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
    fn new(((from, name, payload), missed): (Hit, Option<u64>)) -> Self {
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
    stream: EventStream,
}

impl Subscription {
    /// Subscribes. Dropping the future ends the subscription again.
    pub(crate) async fn make(
        driver: &Arc<Driver>,
        to: AppId,
        pattern: &str,
    ) -> Result<Self, SubscribeError> {
        let (stream, response) = driver.subscribe(to, pattern.into()).await?;
        granted(response).map(|()| Self { stream })
    }

    /// Returns the publishing app and the pattern.
    pub(crate) fn source(&self) -> (&AppId, &str) {
        self.stream.source()
    }

    /// The next event; `None` when the subscription has ended, and [`ended`](Self::ended) says why.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no event.
    pub async fn next(&mut self) -> Option<Notification> {
        std::future::poll_fn(|cx| self.stream.poll_event(cx))
            .await
            .map(Notification::new)
    }

    /// Why the subscription has ended; `None` while it has not. Events may still be there to read.
    pub fn ended(&self) -> Option<StreamEnd> {
        self.stream.ended()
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
        granted(self.stream.unsubscribe().await)
    }
}

impl Stream for Subscription {
    type Item = Notification;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Notification>> {
        let item = ready!(self.stream.poll_event(cx));
        Poll::Ready(item.map(Notification::new))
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
