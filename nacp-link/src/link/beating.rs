//! Sending heartbeats and evaluating their responses (specification, section 4.7).

use std::time::Duration;

use nacp_proto::{Body, MessageId, MessageType, RequestKind, Text};

use crate::LinkState;
use crate::link::{LOOK_AGAIN, Link};
use crate::out::Out;
use crate::peer::Peer;
use crate::report::{MessageReport, Reason};

/// The ability that a heartbeat asks for.
pub(crate) const HEARTBEAT: &str = "NApp.heartbeat";

/// So long a round trip is as good as a new one.
const FRESH: Duration = Duration::from_millis(500);

/// How the last heartbeat stands when the next one is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BeatDue {
    Free,
    Unanswered,
    /// It has not left yet, so its answer cannot be missed: it is looked at again in a second.
    Waits,
}

pub(super) fn heartbeat(out: &Out) -> Body {
    Body::Request {
        kind: RequestKind::Ability,
        target: Some(Text::from_static(HEARTBEAT)),
        payload: out.heartbeat(),
        options: None,
    }
}

impl Link {
    /// Sends a heartbeat. With a `limit`, it is a probe that must be answered within that time.
    pub(crate) fn beat(&mut self, limit: Option<Duration>, peer: &mut Peer, out: &mut Out) {
        let id = peer.beat(self.key, &self.app, heartbeat(out), out);
        let interval = self.config.heartbeat_interval;
        self.heartbeat.sent(out.now(), id, interval, limit);
        self.set_alarm(out);
    }

    /// The transport has accepted a heartbeat.
    pub(crate) fn beat_accepted(&mut self, out: &mut Out) {
        let (ack_timeout, interval) = (self.config.ack_timeout, self.config.heartbeat_interval);
        self.heartbeat.accepted(out.now(), ack_timeout);
        // Else the next heartbeat finds this one unanswered before.
        if interval.is_some_and(|interval| ack_timeout < interval) {
            out.beat_accepted(self.key, ack_timeout);
        }
    }

    /// An answer has come. `None` if it is to no heartbeat that is open, else whether that was a probe.
    pub(crate) fn heartbeat_answered(&mut self, id: &MessageId, out: &Out) -> Option<bool> {
        self.heartbeat.answered(out.now(), id)
    }

    /// What the next heartbeat finds: the last one may be unanswered.
    pub(crate) fn beat_due(&mut self, out: &Out) -> BeatDue {
        if self.heartbeat.put_off(out.after(LOOK_AGAIN)) {
            BeatDue::Waits
        } else if self.heartbeat.is_unanswered() {
            BeatDue::Unanswered
        } else {
            BeatDue::Free
        }
    }

    /// Whether it is time to measure the round trip again.
    pub(crate) fn may_be_measured(&self, out: &Out) -> bool {
        let is_online = self.state() == LinkState::Online;
        is_online && self.heartbeat.has_rested(out.now(), FRESH)
    }

    pub(crate) fn report_heartbeat_ack_timeout(&self, out: &mut Out) {
        if let Some(id) = self.heartbeat.overdue(out.now()) {
            let subject = out.subject(id.clone(), &self.app, MessageType::Request);
            out.report_message(MessageReport::AckWarning, None, Reason::Timeout, subject);
        }
    }

    pub(crate) fn is_probing(&self) -> bool {
        self.heartbeat.is_probing()
    }
}
