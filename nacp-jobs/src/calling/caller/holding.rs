//! Requests that have not started: they go back to the holder or the dispatcher, with their signals (specification, 18.2).

use nacp_link::Settlement;

use super::Caller;
use super::call::Call;
use super::state::{Input, Stage, State, Streams};
use crate::calling::submission::Submission;
use crate::decision::{Delay, Routing};
use crate::ids::CallId;
use crate::io::Io;

/// What the holder must know about one of its jobs.
#[derive(Debug)]
pub(crate) enum HoldNote {
    /// The call is held, because its request has ended in this way without starting.
    Returned {
        settlement: Box<Settlement>,
        delay: Delay,
        was_queued: bool,
        retry: u32,
    },
    Finished,
}

impl Caller {
    /// Creates a call that waits at the holder.
    pub(crate) fn create_held(&mut self, io: &mut Io, submission: Submission) -> CallId {
        let (id, call) = (
            CallId(io.next_id()),
            Call::new(io, submission, Routing::Held),
        );
        self.calls.insert(id, Box::new(call));
        self.apply(io, id, Input::Hold);
        id
    }

    pub(super) fn hold(&mut self, io: &mut Io, id: CallId, settlement: Settlement, delay: Delay) {
        if let Some(call) = self.calls.get(&id) {
            let note = HoldNote::Returned {
                settlement: Box::new(settlement),
                delay,
                was_queued: call.may_be_queued(),
                retry: call.retry,
            };
            self.hold_notes.push_back((id, note));
            self.apply(io, id, Input::Hold);
        }
    }
}

impl Call {
    /// A job that is paused before its start has no place in the queue.
    const fn may_be_queued(&self) -> bool {
        self.status.place.is_some() || self.status.is_paused
    }

    /// Returns whether the present request would be sent again with its signals, should it turn out not to have started.
    pub(super) fn may_move(&self) -> bool {
        // A worker without a store accepts a keyed job, and still refuses it if it drains before the start.
        let is_queued =
            self.state == State::Accepted && self.may_be_queued() && !self.status.is_stored;
        matches!(self.stage, Stage::Open(Routing::Held | Routing::Any))
            && (self.state == State::Sent || is_queued)
            && self.streams == Streams::NotBegun
            && self.signals.is_complete()
    }
}
