//! Reveals the loss of a link's last segments (specification, 17.4.7).
//!
//! Only the ACK of a later segment shows that a gateway has dropped one. So when the ACKs cease, an empty one is sent.

use std::time::Duration;

use nacp_proto::{AppId, Payload};

use super::flight::InFlight;
use crate::io::{Alarm, Io, Outstanding, Purpose, Timer};

/// The wait for the first ACK after an idle time, unless the route needs longer. It is long,
/// because one value for many watchers queues up at their server.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// How much longer than the last round trip the next ACK may take.
const SLACK: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Marker {
    alarm: Alarm,
    wait: Duration,
}

impl Marker {
    pub(super) fn handle_sent(&mut self, io: &mut Io, app: &AppId) {
        if self.alarm.deadline().is_none() {
            self.start(io, app, FIRST_WAIT.max(io.node.apps().response_time(app)));
        }
    }

    /// Called for an ACK that leaves other segments in flight.
    pub(super) fn handle_acknowledged(&mut self, io: &mut Io, app: &AppId, segment: &InFlight) {
        let round_trip = io.now.saturating_duration_since(segment.sent_at);
        self.start(io, app, round_trip + SLACK);
    }

    pub(super) fn back_off(&mut self, io: &mut Io, app: &AppId) {
        self.start(io, app, self.wait.saturating_mul(2));
    }

    fn start(&mut self, io: &mut Io, app: &AppId, wait: Duration) {
        self.wait = wait;
        let at = io.after(wait);
        io.set(&mut self.alarm, Timer::StreamMarker(app.clone()), Some(at));
    }

    pub(super) fn stop(&mut self, io: &mut Io, app: &AppId) {
        if self.alarm.deadline().is_some() {
            io.set(&mut self.alarm, Timer::StreamMarker(app.clone()), None);
        }
    }

    /// Returns `None` if the link has no room for it.
    pub(super) fn send(io: &mut Io, app: &AppId) -> Option<Outstanding> {
        io.send(Purpose::Segment(app.clone()), |node, now, token| {
            node.jobs()
                .send_segment(now, app, Payload::byte_string(Vec::new()), true, token)
        })
        .ok()
    }
}
