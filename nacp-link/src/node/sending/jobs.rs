//! What a link carries and charges for the job layer.

use std::time::Instant;

use nacp_proto::{AppId, MessageId, Payload};

use crate::node::Node;
use crate::retained::{ArgumentCharge, MIN_RETAINED};
use crate::{Answer, Consumer, Reason, Refused, Requested, RunningId, Tell, Token, Undelivered};

/// The commands that only jobs and their streams need, at a caller and at a worker.
#[derive(Debug)]
pub struct Jobs<'a> {
    pub(in crate::node) node: &'a mut Node,
}

impl Jobs<'_> {
    /// As [`abandon_call`](crate::internal::Calling::abandon_call), for a job's request, also one that has timed out. The job itself continues.
    pub fn abandon_job(self, now: Instant, to: &AppId, id: &MessageId) {
        self.node
            .with_link(now, to, |link, out| link.abandon_with_notice(id, out));
    }

    /// Asks a worker to refuse a job without a key that still waits for a slot (specification, 8.4.6). The request stays open,
    /// and only its response shows whether the job has run.
    pub fn recall_job(self, now: Instant, to: &AppId, id: &MessageId) {
        self.node
            .with_link(now, to, |link, out| link.notify_abandoned(id, out));
    }

    /// Sends a partial result or status reliably, in order with the job's progress. The token settles as
    /// [`Settlement::Answered`](crate::Settlement::Answered) when the caller has consumed it. A foreign app receives a
    /// partial result as a progress update.
    ///
    /// The message is checked after each grace period plus response timeout. If it has left the outbox by then, a status settles as
    /// `timeout`, and so does a partial result whose job has ended.
    ///
    /// # Errors
    /// As [`process`](Node::process); `refused` for a status to a foreign app.
    pub fn tell(
        self,
        now: Instant,
        running: &RunningId,
        what: (Tell, &Payload),
        token: Option<Token>,
    ) -> Result<(), Refused> {
        self.node.send_for(now, running, |link, request, out| {
            link.tell(request, what, token, out)
        })
    }

    /// Exempts a running request from [`Config::max_requests`](crate::Config::max_requests) because another limit bounds it, or counts it again. Its
    /// memory stays accounted.
    pub fn set_exempt(self, running: &RunningId, is_exempt: bool) {
        let link = self.node.links.get_mut(running.link);
        if let Some(link) = link.filter(|link| link.session().is_current(running)) {
            link.set_exempt(&running.request, is_exempt);
        }
    }

    /// Returns the refusal of a request with a key, if its job would retain an argument that its caller has no memory for.
    pub fn memory_refusal(self, request: &Requested) -> Option<Answer> {
        request.charge.as_ref()?;
        let memory = self.node.links.get(request.running.link)?.memory();
        let shortage = memory.shortage_to_retain(&request.from, 0, &self.node.out.retained)?;
        self.node.out.totals.count(Reason::ProcessorRejected);
        Some(Answer::unavailable(shortage, false))
    }

    /// Charges the argument of a stored job to the user or the app that has submitted it.
    pub fn charge_stored(self, caller: AppId, argument: &Payload) -> Option<ArgumentCharge> {
        (argument.len() >= MIN_RETAINED).then(|| {
            let account = self.node.out.retained.account_of(Consumer::Named(caller));
            ArgumentCharge::now(account, argument.len() as u64)
        })
    }

    /// Sends a segment of a stream, which the app receives as [`Event::Segment`](crate::Event::Segment) (specification, 17.2). It evicts nothing, and
    /// the caller keeps to the [limits](crate::internal::Apps::segment_limits). The token settles on the ACK, which may wait 1 ms unless `is_urgent`.
    ///
    /// # Errors
    /// As [`request`](Node::request).
    pub fn send_segment(
        self,
        now: Instant,
        to: &AppId,
        payload: Payload,
        is_urgent: bool,
        token: Token,
    ) -> Result<MessageId, Refused> {
        self.node.out.set_now(now);
        let link = self.node.links.select(to).ok_or(Undelivered::PeerGone)?;
        self.node.send(link, |link, out| {
            link.send_segment(payload, is_urgent, token, out)
        })
    }

    /// Gives up a segment that a gateway has lost (specification, 17.4.7). Unlike an [abandoned](Node::abandon) one, it no longer
    /// awaits its ACK, so the link stays online. Its token does not settle. Unknown ids are ignored.
    pub fn withdraw_segment(self, now: Instant, to: &AppId, id: &MessageId) {
        self.node
            .with_link(now, to, |link, out| link.withdraw_segment(id, out));
    }
}
