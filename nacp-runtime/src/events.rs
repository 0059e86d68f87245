//! The values of local events, and who observes them.

pub(crate) mod observers;
mod report;

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use nacp_bus::{EventBus, ListenerId, Pattern};
use nacp_link::Report;
use nacp_proto::{Payload, PayloadReadError};
use serde::de::DeserializeOwned;

use crate::sync::queue::{Counted, ItemQueue};

/// The value of a local event: a payload, or a report about the node.
#[derive(Clone)]
pub struct Value(Kind);

#[derive(Clone)]
enum Kind {
    Payload(Payload),
    Report(Arc<Report>),
}

impl Value {
    /// Converts the value to a payload. Reports use the format in `docs/protocol.md`, section 13.
    pub fn to_payload(&self) -> Payload {
        match &self.0 {
            Kind::Payload(payload) => payload.clone(),
            Kind::Report(report) => report::to_payload(report),
        }
    }

    /// Deserializes the payload.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if the payload is not a valid `T`.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        self.to_payload().decode()
    }

    /// Returns the report, if the value is one.
    pub fn report(&self) -> Option<&Report> {
        match &self.0 {
            Kind::Payload(_) => None,
            Kind::Report(report) => Some(report),
        }
    }
}

impl From<Payload> for Value {
    fn from(payload: Payload) -> Self {
        Self(Kind::Payload(payload))
    }
}

impl From<Arc<Report>> for Value {
    fn from(report: Arc<Report>) -> Self {
        Self(Kind::Report(report))
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Payload(payload) => payload.fmt(f),
            Kind::Report(report) => report.fmt(f),
        }
    }
}

/// A diagnostic event from [`Events`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct NodeEvent {
    /// The event's name, such as `nacp:internal:napp:success`.
    pub name: Arc<str>,
    /// The event's value.
    pub value: Value,
    /// The number of events dropped since the previous one.
    pub missed: u64,
}

/// An event as the bus has it.
type Emitted = (Arc<str>, Value);

impl NodeEvent {
    fn new(((name, value), missed): Counted<Emitted>) -> Self {
        Self {
            name,
            value,
            missed: missed.unwrap_or_default(),
        }
    }
}

/// An ordered stream of all of a node's reports (`docs/protocol.md`, section 13).
///
/// The buffer is bounded: when it is full, the oldest event is dropped and counted in
/// [`NodeEvent::missed`]. While the stream exists, the node builds a report for every message,
/// which costs throughput. An unread report keeps its payload, which counts against `memory_max`.
/// The stream ends when the node terminates.
#[must_use = "dropping the stream ends it"]
pub struct Events {
    queue: Arc<ItemQueue<Emitted>>,
    bus: EventBus<Value>,
    listeners: Vec<ListenerId>,
}

/// Patterns that together match every name of section 13.
const ALL: [&str; 7] = [
    "nact:peer:*",
    "nacp:inbound:*",
    "nacp:outbound:*",
    "nacp:internal:*:*",
    "nacp:event:*:*",
    "nacp:ability:*:*",
    "napp:internal:*:*",
];

impl Events {
    pub(crate) fn new(bus: &EventBus<Value>, capacity: usize) -> Self {
        let queue = Arc::new(ItemQueue::new(capacity));
        let closing = Arc::new(Closing(Arc::clone(&queue)));
        let listen = |pattern: &str| {
            let pattern = Pattern::parse(pattern).ok()?;
            let closing = Arc::clone(&closing);
            Some(bus.listen(&pattern, move |event| {
                let emitted = (event.name().into(), event.payload().clone());
                if let Some(waker) = closing.0.push(emitted, Some(0)).reader {
                    waker.wake();
                }
            }))
        };
        Self {
            queue,
            bus: bus.clone(),
            listeners: ALL.into_iter().filter_map(listen).collect(),
        }
    }

    /// Nothing more comes.
    pub(crate) fn end(&mut self) {
        self.bus.off_all(self.listeners.drain(..));
    }

    /// Receives the next event, or `None` once the node has terminated.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<NodeEvent> {
        futures_util::StreamExt::next(self).await
    }
}

impl Stream for Events {
    type Item = NodeEvent;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<NodeEvent>> {
        let event = ready!(self.queue.poll(cx));
        Poll::Ready(event.map(NodeEvent::new))
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        self.end();
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").finish_non_exhaustive()
    }
}

/// Ends the queue when the listeners are gone.
struct Closing(Arc<ItemQueue<Emitted>>);

impl Drop for Closing {
    fn drop(&mut self) {
        if let Some(waker) = self.0.end(()) {
            waker.wake();
        }
    }
}
