//! What load balancing needs of a call: its refusals, and its return from a worker's queue (specification, 15.5.8 to 15.5.10).

use nacp_link::{Answer, Node, Undelivered};
use nacp_proto::{Outcome as Verdict, Payload, Response, Text};

use super::call::{Call, Refusals};
use super::state::State;
use super::{Caller, Note};
use crate::calling::refusal;
use crate::effect::Outcome;
use crate::ids::CallId;
use crate::io::Io;
use crate::wire::detached;

/// The most workers whose refusal a call remembers. The earliest is forgotten first.
const MAX_REFUSERS: usize = 64;

impl Caller {
    /// Returns whether a call waits at a worker that would give it back. A signal would not come back with it.
    pub(crate) fn is_movable(&self, id: CallId) -> bool {
        self.calls.get(&id).is_some_and(|call| {
            call.state == State::Sent
                && call.status.is_movable
                && !call.has_key()
                && call.signals.is_untouched()
        })
    }

    /// Asks for a movable call back. It stays assigned until its worker has refused it, since it may start first.
    pub(crate) fn reclaim(&mut self, io: &mut Io, id: CallId) {
        if let Some(call) = self.calls.get_mut(&id)
            && let Some((request, _)) = &call.request
        {
            io.node.jobs().recall_job(io.now, call.worker(), request);
            call.signals.is_held = true;
        }
    }

    pub(crate) fn is_reclaiming(&self, id: CallId) -> bool {
        self.calls.get(&id).is_some_and(|call| call.signals.is_held)
    }

    pub(crate) fn last_refusal(&self, id: CallId) -> Option<Answer> {
        Some(self.calls.get(&id)?.refusals.as_ref()?.last.clone())
    }
}

impl Call {
    /// Handles the response with which a worker returns the call: notes whether that worker may still run the job, and its refusal.
    pub(super) fn handle_returned(&mut self, note: Note, response: &Response) {
        if note != Note::Unavailable {
            self.reach_worker();
        } else if let Some(stored) = self.acceptance.take().filter(|it| it.is_stored) {
            self.leave_behind(stored.app);
        }
        if let (Note::Declined | Note::Unavailable, Verdict::NotOk { why }) =
            (note, &response.outcome)
        {
            self.add_refusal(why.as_deref(), &response.payload);
        }
    }

    fn add_refusal(&mut self, why: Option<&str>, payload: &Payload) {
        let mut workers = self.refusals.take().map_or_else(Vec::new, |it| it.workers);
        if !workers.contains(self.worker()) {
            if workers.len() == MAX_REFUSERS {
                workers.remove(0);
            }
            workers.push(self.worker().clone());
        }
        let last = Answer::not_ok(why.unwrap_or_default(), detached(payload));
        self.refusals = Some(Box::new(Refusals { last, workers }));
    }

    /// A bare timeout would hide why there was no worker, such as a rejected certificate (specification, 18.3.4).
    pub(super) fn outcome_at_deadline(&self, outage: Option<Text>) -> Outcome {
        match outage.filter(|_| self.is_dispatched() && self.first.is_none()) {
            Some(why) => Outcome::Unreachable(why),
            None => Outcome::Unanswered(Undelivered::Timeout),
        }
    }

    /// Adds the last refusal to a timeout, unless the call has since gone to a worker that has never refused it.
    pub(super) fn explain(&mut self, node: &Node, mut outcome: Outcome) -> Outcome {
        if let Outcome::Unanswered(reason) = outcome {
            outcome = refusal::outcome(node, self.worker(), reason);
        }
        let is_timeout = matches!(outcome, Outcome::Unanswered(Undelivered::Timeout));
        match self.refusals.take() {
            Some(it) if is_timeout && it.workers.contains(self.worker()) => {
                Outcome::TimedOutAfterRefusal(Box::new(it.last))
            }
            Some(_) | None => outcome,
        }
    }
}
