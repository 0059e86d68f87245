//! The confirmed signals of calls that have finished before their jobs (specification, 15.3.10).
//!
//! A job that has moved gets its signals again, as fast as its link takes them. The application already counts on those, and
//! the job runs on after a timeout, so they outlive the call.

use nacp_link::{Refused, Token, Undelivered};
use nacp_proto::{AppId, MessageId, Native, Signal};

use super::Caller;
use super::signals::Signals;
use crate::ids::CallId;
use crate::io::Io;

/// What a finished call has yet to deliver to its last request. It lasts no longer than that request's session.
#[derive(Debug)]
pub(super) struct Remainder {
    worker: AppId,
    request: MessageId,
    /// `None` if the worker is foreign, and so does not identify its sessions.
    session: Option<Native>,
    /// Whether the worker is to end the request afterwards. It would discard a signal that followed that notice.
    ends_request: bool,
    pub(super) signals: Signals,
}

impl Caller {
    /// Stops following a request that may still be open at its worker.
    pub(super) fn leave_request(&mut self, io: &mut Io, id: CallId, request: MessageId) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        let ends_request = call.only_follows() || call.submission.relayed.is_some();
        let worker = call.worker().clone();
        let Some(signals) = call.signals.take_confirmed() else {
            if ends_request {
                io.abandon_job(&worker, &request);
            }
            return;
        };
        let calls = self.by_worker.entry(worker.clone()).or_default();
        calls.remainders.insert(id);
        self.due.insert(worker.clone());
        let remainder = Remainder {
            session: io.node.apps().native_of(&worker).copied(),
            worker,
            request,
            ends_request,
            signals,
        };
        self.remainders.insert(id, Box::new(remainder));
    }

    /// Queues a signal behind a call's remainder, so that it does not overtake it. Returns `false` if there is none.
    pub(super) fn signal_late(
        &mut self,
        io: &mut Io,
        id: CallId,
        signal: Signal,
        token: Token,
    ) -> bool {
        let Some(remainder) = self.remainders.get_mut(&id) else {
            return false;
        };
        remainder.signals.push(io, signal, Some(token));
        self.due.insert(remainder.worker.clone());
        true
    }

    /// Sends the remainders for a worker, and removes those that are complete or whose session has ended.
    pub(super) fn send_remainders(&mut self, io: &mut Io, worker: &AppId) -> Result<(), Refused> {
        let mut last = None;
        while let Some(calls) = self.by_worker.get(worker)
            && let Some(id) = calls.remainders.first_after(last)
            && let Some(remainder) = self.remainders.get_mut(&id)
        {
            last = Some(id);
            if let Some(reason) = remainder.obstacle(io) {
                self.discard_remainder(io, id, reason);
                continue;
            }
            if io.is_online(worker) {
                remainder.signals.send(io, id, worker, &remainder.request)?;
            }
            self.remove_if_delivered(io, id);
        }
        Ok(())
    }

    /// Handles the end of a signal of a remainder. Returns the worker if that signal was one.
    pub(super) fn settle_remainder(
        &mut self,
        io: &mut Io,
        (id, sequence): (CallId, u64),
        failure: Option<Undelivered>,
        was_sent: bool,
    ) -> Option<AppId> {
        let remainder = self.remainders.get_mut(&id)?;
        if !remainder.signals.tracks(sequence) {
            return None;
        }
        let worker = remainder.worker.clone();
        (remainder.signals).handle_settled(io, sequence, failure, was_sent, false);
        self.remove_if_delivered(io, id);
        Some(worker)
    }

    pub(super) fn remove_if_delivered(&mut self, io: &mut Io, id: CallId) {
        if self
            .remainders
            .get(&id)
            .is_some_and(|it| it.signals.is_empty())
            && let Some(remainder) = self.remove_remainder(io, id)
            && remainder.ends_request
        {
            io.abandon_job(&remainder.worker, &remainder.request);
        }
    }

    pub(super) fn discard_remainder(&mut self, io: &mut Io, id: CallId, reason: Undelivered) {
        let Some(mut remainder) = self.remove_remainder(io, id) else {
            return;
        };
        if remainder.signals.has_confirmed_waiting() {
            tracing::warn!(worker = %remainder.worker, %reason, "signals that were reported as delivered have not reached the job after its move");
        }
        remainder.signals.fail(io, reason);
    }

    fn remove_remainder(&mut self, io: &mut Io, id: CallId) -> Option<Box<Remainder>> {
        let remainder = self.remainders.remove(&id)?;
        if let Some(calls) = self.by_worker.get_mut(&remainder.worker) {
            calls.remainders.remove(&id);
        }
        self.forget_if_unused(io, &remainder.worker);
        Some(remainder)
    }

    /// Returns whether confirmed signals wait for capacity on an online link. Its shutdown would send only what it has taken.
    pub(super) fn owes_signals(&self, io: &Io) -> bool {
        let calls = self.calls.values().filter(|it| it.state.has_request());
        let remainders = self.remainders.values();
        (calls.map(|it| (it.worker(), &it.signals)))
            .chain(remainders.map(|it| (&it.worker, &it.signals)))
            .any(|(worker, signals)| signals.has_confirmed_waiting() && io.is_online(worker))
    }
}

impl Remainder {
    /// Returns why the request can no longer be reached. A later session would acknowledge its signals, and discard them.
    fn obstacle(&self, io: &Io) -> Option<Undelivered> {
        if !io.is_online(&self.worker) {
            let is_dropped = io.node.link_state(&self.worker).is_none();
            return is_dropped.then_some(Undelivered::PeerGone);
        }
        let present = io.node.apps().native_of(&self.worker).copied();
        (self.session.is_some() && present != self.session).then_some(Undelivered::SessionLost)
    }
}
