//! Derives from a client's messages the millisecond at which its link must depart (specification, 4.10.2).

use std::collections::HashSet;

use bytes::Bytes;
use nacp_link::{LinkChange, LinkState, OPEN_STREAMS};
use nacp_proto::{Body, Message, MessageId, Response};
use serde::Deserialize;

use super::pace::{FIRST_WAIT, LONGEST_WAIT, Pace};
use super::world::Scene;

#[derive(Debug, Default)]
pub(super) struct Monitor {
    /// Whether the link is online, and its client has the option.
    may_leave: bool,
    is_marked: bool,
    /// The client's unanswered requests, subscribes and unsubscribes.
    own: HashSet<MessageId>,
    /// The server's unanswered requests: the watches, which alone have streams here, and the others.
    watches: HashSet<MessageId>,
    served: HashSet<MessageId>,
    /// The client's unacknowledged responses to those.
    responses: HashSet<MessageId>,
    pace: Pace,
    /// Since when the link has been marked and idle.
    ready_since: Option<u64>,
    /// The situation that a departure reaches if it happens as soon as that begins.
    obstacle: Option<&'static str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Refusal {
    is_draining: bool,
}

fn is_from_drain(response: &Response) -> bool {
    response
        .payload
        .decode()
        .is_ok_and(|it: Refusal| it.is_draining)
}

fn awaits_response(body: &Body) -> bool {
    match body {
        Body::Request { target, .. } => target.as_deref() != Some("NApp.heartbeat"),
        _ => matches!(body, Body::Subscribe { .. } | Body::Unsubscribe { .. }),
    }
}

fn decode(bytes: &Bytes) -> Message {
    Message::decode(bytes).unwrap().into_message().unwrap()
}

impl Monitor {
    pub(super) fn note_sent(&mut self, bytes: &Bytes) {
        let Message { id, body, .. } = decode(bytes);
        if awaits_response(&body) {
            self.own.insert(id);
        } else if let Body::Response(Response { parent_id, .. }) = &body
            && (self.served.remove(parent_id) || self.watches.remove(parent_id))
        {
            self.responses.insert(id);
        }
    }

    pub(super) fn note_received(&mut self, bytes: &Bytes) {
        let Message { id, body, .. } = decode(bytes);
        match &body {
            Body::Request { target, .. } if target.as_deref() == Some(OPEN_STREAMS) => {
                self.watches.insert(id);
            }
            _ if awaits_response(&body) => drop(self.served.insert(id)),
            Body::Response(response) => {
                self.own.remove(&response.parent_id);
                self.is_marked |= self.may_leave && is_from_drain(response);
            }
            Body::Ack { parent_id, more } => {
                for id in more.iter().chain([parent_id]) {
                    self.responses.remove(id);
                }
            }
            _ => {}
        }
    }

    /// Takes a message for a connection that the client has closed.
    pub(super) fn note_lost(&self, scene: &mut Scene, bytes: &Bytes) {
        let is_request = awaits_response(&decode(bytes).body);
        scene.note(
            "server's request that crosses a departure",
            is_request && self.pace.wait > 0,
        );
    }

    pub(super) fn handle_change(&mut self, change: &LinkChange, leaves: bool) {
        if change.state == LinkState::Dropped {
            self.pace = Pace::default();
        }
        let is_kept = change.state != LinkState::Dropped && change.resumed != Some(false);
        // What the link sends again is noted again.
        let old = std::mem::take(self);
        self.may_leave = leaves && change.state == LinkState::Online;
        self.pace = old.pace;
        if is_kept {
            (self.own, self.watches, self.served, self.responses) =
                (old.own, old.watches, old.served, old.responses);
        }
    }

    fn is_serving(&self) -> bool {
        !self.served.is_empty() || !self.responses.is_empty()
    }

    /// Follows the effects of each input.
    pub(super) fn check_staying(&mut self, at: u64) {
        if !self.is_marked {
            return;
        }
        if !self.own.is_empty() || self.is_serving() {
            self.ready_since = None;
            self.obstacle = Some(match self.is_serving() {
                true => "departure after a served request",
                false => "departure after an own request",
            });
            return;
        }
        let since = *self.ready_since.get_or_insert(at);
        assert!(
            at <= since.max(self.pace.earliest()),
            "4.10.2 an idle link stays: {at} {self:?}"
        );
    }

    pub(super) fn check_departure(&mut self, scene: &mut Scene) {
        let (at, last_wait) = (scene.env.at, self.pace.wait);
        assert!(
            self.is_marked,
            "4.10.2 a link departs without a drain: {self:?}"
        );
        let Some(since) = self.ready_since else {
            panic!("4.10.2 a busy link departs: {self:?}");
        };
        assert!(
            at <= since.max(self.pace.earliest()),
            "4.10.2 an idle link stays: {at} {self:?}"
        );
        self.pace.depart(at);
        scene.note(self.obstacle.unwrap_or("departure at once"), since == at);
        scene.note("departure after the wait", since < at);
        scene.note("departure while serving a watch", !self.watches.is_empty());
        scene.note("longest wait", last_wait == LONGEST_WAIT && since < at);
        scene.note(
            "wait that starts over",
            last_wait > FIRST_WAIT && self.pace.wait == FIRST_WAIT,
        );
    }
}
