//! The events that end a send, a handler or a stream.

use super::Out;
use crate::{Event, Evidence, RunningId, Settlement, StreamEnd, StreamId, Token, Undelivered};

impl Out {
    #[inline]
    pub(crate) fn settle(&mut self, token: Option<Token>, settlement: Settlement) {
        if let Some(token) = token {
            self.tell(Event::Settled { token, settlement });
        }
    }

    #[inline]
    pub(crate) fn settle_with(
        &mut self,
        token: Option<Token>,
        mut settlement: Settlement,
        evidence: Evidence,
    ) {
        if evidence != Evidence::None && self.reports_evidence {
            settlement = Settlement::WithEvidence(evidence, Box::new(settlement));
        }
        self.settle(token, settlement);
    }

    #[inline]
    pub(crate) fn delivered(&mut self, token: Option<Token>) {
        if token.is_some() {
            self.settle(token, Settlement::Delivered);
        }
    }

    pub(crate) fn undelivered(&mut self, token: Option<Token>, reason: Undelivered) {
        self.undelivered_with(token, reason, Evidence::None);
    }

    pub(crate) fn undelivered_with(
        &mut self,
        token: Option<Token>,
        reason: Undelivered,
        evidence: Evidence,
    ) {
        self.settle_with(
            token,
            Settlement::Undelivered(self.reason(reason)),
            evidence,
        );
    }

    pub(crate) fn unanswered(&mut self, token: Option<Token>, reason: Undelivered) {
        self.unanswered_with(token, reason, Evidence::None);
    }

    pub(crate) fn unanswered_with(
        &mut self,
        token: Option<Token>,
        reason: Undelivered,
        evidence: Evidence,
    ) {
        self.settle_with(token, Settlement::Unanswered(self.reason(reason)), evidence);
    }

    pub(crate) fn cancelled(&mut self, running: RunningId, reason: Undelivered) {
        let reason = self.reason(reason);
        self.tell(Event::Cancelled { running, reason });
    }

    pub(crate) fn stream_ended(&mut self, stream: StreamId, reason: StreamEnd) {
        let reason = match reason {
            StreamEnd::Undelivered(reason) => StreamEnd::Undelivered(self.reason(reason)),
            StreamEnd::Refused { .. } => reason,
        };
        self.tell(Event::StreamEnded { stream, reason });
    }

    /// During termination, every failure is attributed to it.
    const fn reason(&self, reason: Undelivered) -> Undelivered {
        if self.is_terminating {
            Undelivered::Terminated
        } else {
            reason
        }
    }

    pub(crate) const fn is_terminating(&self) -> bool {
        self.is_terminating
    }

    pub(crate) const fn begin_termination(&mut self) {
        self.is_terminating = true;
    }
}
