//! Requests that have not started: they go back to the holder or the dispatcher, with their signals (specification, 18.2).

use super::*;
use crate::failure::{Failure, FailureClass};

/// What the holder must know about one of its jobs.
#[derive(Debug)]
pub(crate) enum HoldNote {
    /// The call is held, because its request has ended in this way without starting.
    Returned {
        settlement: Box<Settlement>,
        was_queued: bool,
        retry: u32,
    },
    Finished,
}

/// Returns whether an unstarted request has ended because its app was absent or unavailable. An eviction is the user's policy.
pub(crate) const fn is_holdable(settlement: &Settlement) -> bool {
    matches!(
        settlement.undelivered(),
        None | Some(Undelivered::PeerGone | Undelivered::NoRoute | Undelivered::Timeout)
    )
}

impl Caller {
    /// Creates a call that waits at the holder.
    pub(crate) fn create_held(&mut self, io: &mut Io, submission: Submission) -> CallId {
        let (id, call) = (CallId(io.next_id()), Call::new(io, submission, false));
        self.calls.insert(id, Box::new(call));
        self.apply(io, id, Input::Hold);
        id
    }

    pub(crate) fn set_holdable(&mut self, id: CallId) {
        if let Some(call) = self.calls.get_mut(&id) {
            call.is_holdable = true;
        }
    }

    /// As [`settle`](Self::settle), for a request that has not started.
    pub(super) fn settle_unstarted(
        &mut self,
        io: &mut Io,
        id: CallId,
        settlement: Settlement,
        was_sent: bool,
    ) {
        let call = self.calls.get_mut(&id).filter(|call| call.may_move());
        let Some(call) = call.filter(|_| is_holdable(&settlement)) else {
            return self.settle(io, id, settlement, was_sent);
        };
        call.signals.take_back(io);
        if call.state == State::Accepted {
            // The worker has given the job up, so a join would find it expired.
            call.holder = None;
        }
        let is_first = call.first.as_ref() == call.request.as_ref().map(|(id, _)| id);
        if call.abort.is_some() && !call.has_key() {
            self.finish(io, id, Outcome::local_error(failure::aborted()));
        } else if call.is_holdable && call.abort.is_none() && (is_first || !call.has_key()) {
            if let Some((request, _)) = call.request.take() {
                call.void(&request);
            }
            self.hold(io, id, settlement);
        } else {
            let is_given_back = settlement.undelivered() == Some(Undelivered::PeerGone);
            self.settle(io, id, settlement, was_sent && !is_given_back);
        }
    }

    pub(super) fn hold(&mut self, io: &mut Io, id: CallId, settlement: Settlement) {
        if let Some(call) = self.calls.get(&id) {
            let note = HoldNote::Returned {
                settlement: Box::new(settlement),
                was_queued: call.may_be_queued(),
                retry: call.retry,
            };
            self.hold_notes.push_back((id, note));
            self.apply(io, id, Input::Hold);
        }
    }
}

impl Call {
    /// Records a refusal of a request that is not known to be unstarted, since an earlier instance may have run it.
    pub(super) fn note_doubt(&mut self, settlement: &Settlement) {
        if let Settlement::Answered(answered) = settlement
            && let nacp_proto::Outcome::NotOk { why } = &answered.response.outcome
        {
            let payload = &answered.response.payload;
            self.is_in_doubt |= Failure::read(payload).is_unavailable
                || FailureClass::of(why.as_deref(), payload) == FailureClass::NotFound;
        }
    }

    /// A job that is paused before its start has no place in the queue.
    const fn may_be_queued(&self) -> bool {
        self.status.place.is_some() || self.status.is_paused
    }

    /// Returns whether the present request would be sent again with its signals, should it turn out not to have started.
    pub(super) fn may_move(&self) -> bool {
        // A worker without a store accepts a keyed job, and still refuses it if it drains before the start.
        let is_queued =
            self.state == State::Accepted && self.may_be_queued() && !self.status.is_stored;
        (self.is_holdable || self.is_dispatched)
            && (self.state == State::Sent || is_queued)
            && !self.is_pinned
            && self.signals.is_complete()
    }
}
