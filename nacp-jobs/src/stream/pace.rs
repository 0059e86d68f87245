//! Notices that a link's transfer has paused (specification, 17.4.6).
//!
//! A side that only receives, or waits for credit, expects no ACK. Without a check it would take a dead connection for a pause.

use std::time::Instant;

use nacp_link::TRANSFER_PAUSE;
use nacp_proto::AppId;

use crate::ids::StreamOwner;
use crate::io::{Alarm, Io, Timer};

/// One small item takes up to three segments, and is not a transfer.
const TRANSFER: u8 = 4;

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The segments since the last pause.
    count: u8,
    /// When the next pause begins.
    pause: Option<Instant>,
    /// During a transfer, whose segment was the last.
    last: Option<StreamOwner>,
    /// Set to the pause during a transfer.
    alarm: Alarm,
}

impl Pace {
    /// Counts a segment with data that the app has sent or acknowledged.
    pub(super) fn handle_data(&mut self, io: &mut Io, app: &AppId, owner: StreamOwner) {
        let has_paused = self.pause.is_none_or(|pause| pause <= io.now);
        self.count = if has_paused {
            1
        } else {
            self.count.saturating_add(1)
        };
        self.pause = Some(io.after(TRANSFER_PAUSE));
        self.last = (self.count >= TRANSFER).then_some(owner);
        let due = self.last.and(self.pause);
        if due != self.alarm.deadline() {
            self.set_alarm(io, app, due);
        }
    }

    /// Returns the owner of the last segment of the transfer that has paused.
    pub(super) fn handle_due(&mut self, io: &mut Io, app: &AppId) -> Option<StreamOwner> {
        self.set_alarm(io, app, None);
        self.last.take()
    }

    pub(super) fn handle_offline(&mut self, io: &mut Io, app: &AppId) {
        (self.pause, self.last) = (None, None);
        self.set_alarm(io, app, None);
    }

    fn set_alarm(&mut self, io: &mut Io, app: &AppId, at: Option<Instant>) {
        io.set(&mut self.alarm, Timer::StreamPause(app.clone()), at);
    }
}
