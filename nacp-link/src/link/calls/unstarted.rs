//! Which requests have provably not started, and so may be sent again to anyone (specification, 4.9).
//!
//! ACKs prove nothing here: one can be lost, and a leaving app still sends them.

use nacp_proto::{MessageId, Response};

use super::{Calls, Waiter};
use crate::answer::is_unavailable;
use crate::ids::sorted_ids;
use crate::out::Out;
use crate::{Event, Token};

impl Waiter {
    /// Returns the token to report if the app's present session has not started this request.
    fn movable_token(&self, out: &Out) -> Option<Token> {
        self.token
            .filter(|_| self.is_movable && out.reports_unstarted)
    }

    pub(super) fn report_if_unavailable(&self, refusal: &Response, out: &mut Out) {
        if let Some(token) = self.movable_token(out)
            && is_unavailable(refusal)
        {
            out.tell(Event::Unstarted(token));
        }
    }
}

impl Calls {
    /// Reports a request that is about to settle, and that the app's present session has not started.
    pub(crate) fn report_unstarted(&self, id: &MessageId, out: &mut Out) {
        if let Some(token) = self.waiting.get(id).and_then(|it| it.movable_token(out)) {
            out.tell(Event::Unstarted(token));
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
            is_listed && call.movable_token(out).is_some()
        })
    }
}
