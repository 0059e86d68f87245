//! What an attempt has still to report to its hub (specification, 16.3.5).

use nacp_link::{Token, Undelivered};
use nacp_proto::{AppId, Payload, Text};

use super::unsent_log::UnsentLog;
use crate::ids::JobId;
use crate::io::{Io, Outstanding, Timer};
use crate::wire::RESEND_DELAY;

#[derive(Debug, Default)]
pub(super) struct Attempt {
    /// The job's own key. The attempt key takes its place in the worker's index.
    pub(super) key: Text,
    pub(super) number: u32,
    pub(super) via_gateway: bool,
    pub(super) sequence: u64,
    /// The log text and the checkpoints that wait for the next report.
    pub(super) log: UnsentLog,
    pub(super) checkpoints: Vec<Token>,
    /// The report that the hub has not answered, with the checkpoints in it.
    pub(super) report: Option<(Payload, Vec<Token>)>,
    /// Whether that report is the text of one that could not be delivered.
    pub(super) is_salvage: bool,
    pub(super) request: Option<Outstanding>,
    pub(super) is_throttled: bool,
    pub(super) is_released: bool,
}

impl Attempt {
    pub(super) fn throttle(&mut self, io: &mut Io, id: JobId) {
        if !std::mem::replace(&mut self.is_throttled, true) {
            io.wake_after(RESEND_DELAY, Timer::AttemptReport(id));
        }
    }

    pub(super) fn complete_report(&mut self, io: &mut Io, result: Result<(), Undelivered>) {
        self.is_salvage = false;
        for token in self
            .report
            .take()
            .into_iter()
            .flat_map(|(_, tokens)| tokens)
        {
            io.settle(token, result);
        }
    }

    /// Fails the checkpoints of a report that cannot be delivered. Its log text is rarely the cause, so it gets one more try.
    pub(super) fn fail_report(&mut self, io: &mut Io, reason: Undelivered) {
        let text = self.report.as_ref().and_then(|(it, _)| it.items().next());
        let was_salvage = self.is_salvage;
        self.complete_report(io, Err(reason));
        if reason == Undelivered::Terminated {
            return;
        }
        if was_salvage {
            tracing::warn!(key = self.key.as_str(), %reason, "log text cannot be sent to the hub");
        } else if let Some(text) = text {
            (self.report, self.is_salvage) = (Some((Payload::array(&[text]), Vec::new())), true);
        }
    }

    pub(super) fn release(&mut self, io: &mut Io, hub: &AppId) {
        self.is_released = true;
        if let Some(request) = self.request.take() {
            io.abandon(hub, &request);
        }
        self.complete_report(io, Err(Undelivered::Discarded));
        for token in self.checkpoints.drain(..) {
            io.settle(token, Err(Undelivered::Discarded));
        }
    }
}
