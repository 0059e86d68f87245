//! Events that arise under the lock, and are emitted on the bus by a task.

use nacp_bus::EventBus;
use nacp_link::{Answer, Interest, Report};
use nacp_proto::{AppId, MessageId, Payload, Signal, Text};
use serde::Serialize;
use tokio::sync::mpsc;

/// The queue of events for a task that emits them without holding a lock.
#[derive(Debug)]
pub(crate) struct Notices {
    /// Boxed, because an empty channel already has room for 32.
    queue: Option<mpsc::Sender<Box<Notice>>>,
    is_full: bool,
    bus_version: Option<u64>,
}

#[derive(Debug)]
pub(crate) enum Notice {
    Report(Report),
    Signal(MessageId, Signal),
    Response(MessageId, Answer),
    Overflow(Overflow),
}

/// A stream whose reader is too slow has dropped items.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase", tag = "reason", rename = "stream-overflow")]
pub(crate) struct Overflow {
    /// The app that they came from.
    #[serde(rename = "appId")]
    pub(crate) app: AppId,
    /// What they are of: the request's id, or empty for a subscription.
    pub(crate) sub_id: Text,
    #[serde(rename = "targetSubName")]
    pub(crate) name: Text,
    /// How many this stream has dropped in all.
    pub(crate) dropped: u64,
}

/// How many notices wait for slow listeners before new ones are dropped.
const MAX_NOTICES: usize = 1 << 16;

impl Notices {
    pub(crate) fn new() -> (Self, mpsc::Receiver<Box<Notice>>) {
        let (queue, receiver) = mpsc::channel(MAX_NOTICES);
        let notices = Self {
            queue: Some(queue),
            is_full: false,
            bus_version: None,
        };
        (notices, receiver)
    }

    /// Returns the reports that listeners want, if the listeners have changed.
    pub(crate) fn poll_interest<T: 'static>(&mut self, bus: &EventBus<T>) -> Option<Interest> {
        let version = bus.version();
        (self.bus_version.replace(version) != Some(version))
            .then(|| crate::events::report::interest(bus))
    }

    /// Nothing more comes.
    pub(crate) fn end(&mut self) {
        self.queue = None;
    }

    pub(crate) fn push(&mut self, notice: Notice) {
        let Some(queue) = &self.queue else {
            return;
        };
        let was_full =
            std::mem::replace(&mut self.is_full, queue.try_send(Box::new(notice)).is_err());
        if self.is_full && !was_full {
            tracing::warn!("dropping reports because listeners are too slow");
        }
    }
}

pub(crate) fn signal_payload(signal: Signal) -> Payload {
    #[derive(Serialize)]
    struct Control<'a> {
        kind: &'a str,
    }
    if let Signal::Normal(payload) = signal {
        return payload;
    }
    Payload::new(&Control {
        kind: signal.kind(),
    })
    .unwrap_or_default()
}

pub(crate) fn response_payload(answer: &Answer) -> Payload {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Response<'a> {
        #[serde(skip_serializing_if = "Option::is_none")]
        result: Option<ciborium::Value>,
        is_ok: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        why_not_ok: Option<&'a str>,
    }
    let response = Response {
        result: answer.result().and_then(|result| result.to_value().ok()),
        is_ok: answer.result().is_some(),
        why_not_ok: answer.why(),
    };
    Payload::new(&response).unwrap_or_default()
}
