//! Behind a gateway: distinguishes a message that a slow transfer delays from a lost one (specification, section 4.8).

use std::time::{Duration, Instant};

use nacp_proto::MessageId;
use nacp_queue::Place;

use super::{Liveness, heartbeat};
use crate::link::context::Context;
use crate::out::Out;
use crate::peer::{Peer, is_within};

#[derive(Debug, Default)]
pub(super) struct Delay {
    /// When the gateway last reported a slow transfer on the app's connection.
    receipt: Option<Instant>,
    /// When the last marker was sent.
    marked: Option<Instant>,
    /// The id of the markers that follow the overdue record at this place.
    marker: Option<(MessageId, Place)>,
    /// Whether a marker has arrived although that record has not.
    is_overtaken: bool,
}

impl Liveness {
    /// The gateway has sent a receipt in the app's name.
    pub(crate) fn handle_receipt(&mut self, now: Instant) {
        self.delay.get_or_insert_default().receipt = Some(now);
    }

    /// Returns whether a slow transfer on the app's connection to its gateway has advanced within `window`.
    pub(crate) fn has_moved(&self, window: Duration, now: Instant) -> bool {
        let delay = self.delay.as_ref();
        delay.is_some_and(|delay| is_within(delay.receipt, window, now))
    }

    /// Returns whether a slow transfer on either connection explains the timeout that has expired.
    pub(crate) fn is_delayed(
        &self,
        cx: &Context,
        ack_deadline: Option<Instant>,
        route: &Peer,
        now: Instant,
    ) -> bool {
        let window = cx.config.ack_timeout;
        let deadlines = [ack_deadline, self.deadline(), self.next_heartbeat()];
        // Our own connection says nothing of the app, so it must not excuse a silent one for ever.
        let first = deadlines.into_iter().flatten().min();
        let is_route_busy =
            route.has_moved(window, now) && is_within(first, cx.config.reconnect_grace, now);
        is_route_busy || self.has_moved(window, now)
    }

    /// Sends a marker after an overdue record: a heartbeat that overtakes nothing. If it arrives first, the record is lost.
    pub(crate) fn is_lost(
        &mut self,
        cx: &Context,
        place: Place,
        route: &mut Peer,
        out: &mut Out,
    ) -> bool {
        let delay = self.delay.get_or_insert_default();
        let known = delay.marker.take().filter(|(_, marked)| *marked == place);
        delay.is_overtaken &= known.is_some();
        // A gateway keeps a heartbeat in order if its id has a place.
        let (id, _) = delay
            .marker
            .insert(known.unwrap_or_else(|| (out.id_at(place), place)));
        if !delay.is_overtaken && !is_within(delay.marked, cx.config.ack_timeout, out.now()) {
            delay.marked = Some(out.now());
            let message = out.message(id.clone(), &cx.app, heartbeat::request(out));
            route.send_encoded(message.encode(), out);
        }
        delay.is_overtaken
    }

    /// Handles an ACK or a response that nothing else waits for. Returns `false` unless it is for a marker.
    pub(crate) fn marker_arrived(&mut self, id: &MessageId) -> bool {
        let Some(delay) = &mut self.delay else {
            return false;
        };
        let is_marker = delay.marker.as_ref().is_some_and(|(own, _)| own == id);
        delay.is_overtaken |= is_marker;
        is_marker
    }
}
