//! Positions in the start order, reserved for jobs that are being stored.

use std::collections::VecDeque;
use std::time::Instant;

use nacp_proto::AppId;

use crate::sequencer::{MAX_START_DELAY, Ticket};

/// A place belongs to a caller rather than a job, so stored jobs stay in order when some places have expired.
#[derive(Default)]
pub(crate) struct Reservations(VecDeque<(Instant, AppId, Ticket)>);

impl Reservations {
    pub(crate) fn push(&mut self, now: Instant, caller: AppId, ticket: Ticket) {
        self.0.push_back((now + MAX_START_DELAY, caller, ticket));
    }

    pub(crate) fn take(&mut self, caller: &AppId) -> Option<Ticket> {
        let index = self.0.iter().position(|(_, holder, _)| holder == caller)?;
        self.0.remove(index).map(|(.., ticket)| ticket)
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.0.front().map(|(deadline, ..)| *deadline)
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        while self
            .0
            .pop_front_if(|(deadline, ..)| *deadline <= now)
            .is_some()
        {}
    }
}
