//! Which requests have provably not started, and so may be sent again to anyone (specification, 4.9).
//!
//! ACKs prove nothing here: one can be lost, and a leaving app still sends them.

use nacp_proto::{MessageId, Response};

use super::{Calls, Waiter};
use crate::Evidence;
use crate::answer::is_unavailable;
use crate::ids::sorted_ids;
use crate::out::Out;

impl Waiter {
    pub(super) fn evidence_of(&self, response: &Response) -> Evidence {
        match self.is_movable && !response.outcome.is_ok() && is_unavailable(response) {
            true => Evidence::Unstarted,
            false => Evidence::None,
        }
    }
}

impl Calls {
    /// Returns the evidence for a request that the app's present session has not started. An earlier session may have.
    pub(crate) fn evidence_if_movable(&self, id: &MessageId) -> Evidence {
        match self.waiting.get(id).is_some_and(|call| call.is_movable) {
            true => Evidence::Unstarted,
            false => Evidence::None,
        }
    }

    /// Notes that a request may have started, whatever becomes of it later.
    pub(crate) fn pin(&mut self, id: &MessageId) {
        if let Some(call) = self.waiting.get_mut(id) {
            call.is_movable = false;
        }
    }

    /// Notes that the app has started these requests, and starts no other.
    pub(crate) fn handle_started(&mut self, started: &[MessageId]) {
        for id in started {
            self.pin(id);
        }
        self.ending.get_or_insert_default().has_listed_started = true;
    }

    /// Returns the requests that the app's unregister has given back.
    pub(crate) fn given_back(&self, out: &Out) -> Vec<MessageId> {
        let is_listed = self.ending.as_ref().is_some_and(|it| it.has_listed_started);
        sorted_ids(&self.waiting, |_, call| {
            is_listed && out.reports_evidence && call.is_movable && call.token.is_some()
        })
    }
}
