//! Tells a handler that its caller has dropped the call (specification, section 8.4).

use std::collections::VecDeque;

use nacp_proto::{Body, MessageId, Payload, RequestKind, Response, Text};
use nacp_queue::Rank;

use crate::link::Link;
use crate::link::calls::{Call, Called};
use crate::out::Out;
use crate::report::Reason;
use crate::{Event, Requested};

pub(super) const ABANDON: &str = "NApp.abandon";

/// The first `wire` level that is sent the notice. An app that does not know it responds with an error.
const WIRE: u64 = 2;

/// The most calls that one notice names.
const MAX_IDS: usize = 256;

/// Bounds what an app that never responds to a notice can cost. It is four times the default `max_requests`.
const MAX_WAITING: usize = 65_536;

/// The dropped calls that wait for the response to the previous notice.
#[derive(Debug, Default)]
pub(super) struct Abandoned(VecDeque<MessageId>);

impl Link {
    /// As [`abandon`](Self::abandon), and tells the app if it may be handling an ability call.
    pub(crate) fn abandon_call(&mut self, id: &MessageId, out: &mut Out) {
        let call = self.calls.remove(id);
        let is_withdrawn = self.give_up(id);
        out.touch(self.key);
        if is_withdrawn
            || !call.is_some_and(|call| matches!(call.what, Called::Ability))
            || self.native().is_none_or(|native| native.wire < WIRE)
        {
            return;
        }
        let is_idle = self.abandoned.is_none();
        let waiting = self.abandoned.get_or_insert_default();
        if waiting.0.len() < MAX_WAITING {
            waiting.0.push_back(id.clone());
        }
        if is_idle {
            self.send_abandoned(out);
        }
    }

    /// Sends the next notice. No other may be unanswered, so that notices take one place in the outbox at most.
    pub(super) fn send_abandoned(&mut self, out: &mut Out) {
        let Some(mut waiting) = self.abandoned.take() else {
            return;
        };
        let count = waiting.0.len().min(MAX_IDS);
        let ids: Vec<_> = waiting.0.drain(..count).map(|id| id.to_text()).collect();
        let payload = Payload::new(&ids).unwrap_or_default();
        // The strict policy exempts nothing from the caps, and a notice is not worth an eviction.
        let would_evict = self.config.is_strict() && !self.has_room_for(payload.len() as u64);
        if ids.is_empty() || would_evict || self.accepts_sends().is_err() {
            return;
        }
        let body = Body::Request {
            kind: RequestKind::Ability,
            target: Some(Text::from_static(ABANDON)),
            payload,
            options: None,
        };
        let call = Call {
            what: Called::Abandon,
            token: None,
            limit: None,
        };
        if self.call(body, Rank::Exempt, call, out).is_ok() {
            self.abandoned = Some(waiting);
        }
    }

    pub(super) fn handle_abandon(&mut self, notice: Requested, out: &mut Out) {
        let kind = Some(RequestKind::Ability);
        let Some(ids) = ids_of(&notice.payload) else {
            return self.refuse(notice.id, kind, Reason::Malformed, out);
        };
        for id in ids {
            let running = self.served.running.get(&id);
            if running.is_some_and(|running| running.kind == RequestKind::Ability) {
                let running = self.running_id(id);
                out.tell(Event::Abandoned { running });
            }
        }
        let response = Response::ok(notice.id, Payload::empty());
        self.reply(Response { kind, ..response }, out);
    }
}

fn ids_of(payload: &Payload) -> Option<Vec<MessageId>> {
    payload.decode::<Vec<serde::de::IgnoredAny>>().ok()?;
    let items = payload.items().take(MAX_IDS);
    items.map(|id| id.decode().ok()).collect()
}
