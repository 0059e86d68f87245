//! The notice that tells a handler that its caller has dropped the call (specification, section 8.4).

use std::collections::VecDeque;

use nacp_proto::{MessageId, Payload};

use super::Calls;

pub(crate) const ABANDON: &str = "NApp.abandon";

/// The most calls that one notice names.
const MAX_IDS: usize = 256;

/// Bounds what an app that never responds to a notice can cost. It is four times the default `max_requests`.
const MAX_WAITING: usize = 65_536;

/// The dropped calls that wait for the response to the previous notice.
#[derive(Debug, Default)]
pub(crate) struct Abandoned(VecDeque<MessageId>);

impl Calls {
    /// Adds a call to the next notice. Returns whether that may be sent now.
    pub(crate) fn queue_abandoned(&mut self, id: &MessageId) -> bool {
        let is_idle = self.abandoned.is_none();
        let waiting = &mut self.abandoned.get_or_insert_default().0;
        if waiting.len() < MAX_WAITING {
            waiting.push_back(id.clone());
        }
        is_idle
    }

    /// Returns the payload of the next notice, and the calls that are left for [`notice_sent`](Self::notice_sent).
    pub(crate) fn take_notice(&mut self) -> Option<(Payload, Box<Abandoned>)> {
        let mut waiting = self.abandoned.take().filter(|ids| !ids.0.is_empty())?;
        let count = waiting.0.len().min(MAX_IDS);
        let ids: Vec<_> = waiting.0.drain(..count).map(|id| id.to_text()).collect();
        Some((Payload::new(&ids).unwrap_or_default(), waiting))
    }

    pub(crate) fn notice_sent(&mut self, rest: Box<Abandoned>) {
        self.abandoned = Some(rest);
    }
}

/// Returns the calls that a notice names, or `None` if it is malformed.
pub(crate) fn read_notice(payload: &Payload) -> Option<Vec<MessageId>> {
    payload.decode::<Vec<serde::de::IgnoredAny>>().ok()?;
    let items = payload.items().take(MAX_IDS);
    items.map(|id| id.decode().ok()).collect()
}
