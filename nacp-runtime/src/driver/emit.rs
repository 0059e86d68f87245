//! Events for local listeners and remote subscribers.

use std::sync::Arc;

use nacp_bus::{EventBus, escape_segment};
use nacp_link::{Answer, Refused};
use nacp_proto::{MessageId, Payload, RequestKind, Text};
use tokio::sync::mpsc;

use super::{Driver, Flush};
use crate::events::observers::notices::{Notice, Overflow, response_payload, signal_payload};
use crate::events::{Events, Value};

impl Driver {
    /// Returns the bus of local listeners.
    pub const fn bus(&self) -> &EventBus<Value> {
        &self.bus
    }

    /// Returns everything that the node reports from now on.
    pub fn events(&self) -> Events {
        let mut events = Events::new(&self.bus, self.options.stream_capacity);
        if self.ended.is_cancelled() {
            events.end();
        }
        events
    }

    /// Returns whether anybody may listen for the events of any request.
    pub(crate) fn are_requests_heard(&self) -> bool {
        self.remotes.hears_requests() || !self.bus.is_empty()
    }

    /// Emits an event to the local listeners, then to the remote subscribers. Returns their number.
    pub fn emit(self: &Arc<Self>, name: &str, payload: Payload) -> usize {
        if !self.remotes.has_any() && self.bus.is_empty() {
            return 0;
        }
        self.bus.emit(name, &payload.clone().into()).called() + self.forward(name, payload)
    }

    /// Sends an event to the remote subscribers only. Returns their number.
    fn forward(self: &Arc<Self>, name: &str, payload: Payload) -> usize {
        if !self.remotes.has_any() {
            return 0;
        }
        let name = Text::new(name);
        self.feed(Flush::Later, |state, now| {
            let node = state.endpoint.node_mut();
            state.observers.remotes.each_hit(&name, |subscription| {
                if node.notify(now, subscription, &name, &payload, None) == Err(Refused::Full) {
                    node.miss(subscription);
                }
            })
        })
    }

    #[inline]
    pub(crate) fn emit_of_request(
        self: &Arc<Self>,
        id: &MessageId,
        kind: RequestKind,
        what: &str,
        payload: impl FnOnce() -> Payload,
    ) {
        if !self.are_requests_heard() {
            return;
        }
        let name = format!("nacp:{kind}:{}:{what}", escape_segment(&id.to_text()));
        let is_heard = self.bus.has_listener(&name)
            || self.remotes.hears_requests() && self.lock().observers.remotes.hears_request(&name);
        // Building the payload takes many times the time and the memory of a structured result.
        if is_heard {
            self.emit(&name, payload());
        }
    }
}

#[inline]
pub(super) fn emit_response(
    driver: &Arc<Driver>,
    id: &MessageId,
    kind: RequestKind,
    answer: &Answer,
) {
    driver.emit_of_request(id, kind, "response", || response_payload(answer));
}

/// Emits notices in order until the node has ended, and then removes all listeners.
pub(super) async fn publish_notices(driver: Arc<Driver>, mut notices: mpsc::Receiver<Box<Notice>>) {
    while let Some(notice) = notices.recv().await {
        match *notice {
            Notice::Report(report) => drop(
                driver
                    .bus
                    .emit(&report.name(), &Value::from(Arc::new(report))),
            ),
            Notice::Signal(id, signal) => {
                driver.emit_of_request(&id, RequestKind::Event, "signal", || signal_payload(signal))
            }
            Notice::Response(id, answer) => {
                emit_response(&driver, &id, RequestKind::Event, &answer)
            }
            Notice::Overflow(overflow) => {
                let Overflow {
                    app, name, dropped, ..
                } = &overflow;
                tracing::warn!(%app, %name, dropped, "stream-overflow");
                driver.bus.emit_with("napp:internal:notify:warning", || {
                    Payload::new(&overflow).unwrap_or_default().into()
                });
            }
        }
    }
    driver.bus.clear();
}
