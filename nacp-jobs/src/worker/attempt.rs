//! What an attempt has still to report to its hub (specification, 16.3.5 to 16.3.8).

mod unsent_log;

use nacp_link::{Refused, Settlement, Token, Undelivered, User};
use nacp_proto::{AppId, Outcome, Payload, Text};

use crate::decision::is_transient;
use crate::failure::Failure;
use crate::ids::JobId;
use crate::io::{Io, Outstanding, Purpose, Timer};
use crate::owner::record::Header;
use crate::wire::relay::Origin;
use crate::wire::{self, RESEND_DELAY, Report};
use unsent_log::{Due, UnsentLog};

#[derive(Debug, Default)]
pub(super) struct Attempt {
    /// The job's own key. The attempt key takes its place in the worker's index.
    key: Text,
    number: u32,
    via_gateway: bool,
    /// The hub's user.
    user: Option<User>,
    /// Who has submitted the job to this app's service.
    pub(super) origin: Option<Origin>,
    sequence: u64,
    /// The log text and the checkpoints that wait for the next report.
    log: UnsentLog,
    checkpoints: Vec<Token>,
    /// The report that the hub has not answered, with the checkpoints in it.
    report: Option<(Payload, Vec<Token>)>,
    /// Whether that report is the text of one that could not be delivered.
    is_salvage: bool,
    request: Option<Outstanding>,
    is_throttled: bool,
    is_released: bool,
}

impl Attempt {
    pub(super) fn new(io: &Io, hub: &AppId, key: Text, number: u32) -> Self {
        Self {
            key,
            number,
            via_gateway: io.node.apps().here(hub).is_none(),
            user: io.node.users().user_of(hub).cloned(),
            ..Self::default()
        }
    }

    pub(super) const fn key(&self) -> &Text {
        &self.key
    }

    pub(super) const fn number(&self) -> u32 {
        self.number
    }

    pub(super) const fn is_via_gateway(&self) -> bool {
        self.via_gateway
    }

    /// Returns `false` if the hub's id may have passed to another user.
    pub(super) fn has_same_user(&self, io: &Io, hub: &AppId) -> bool {
        io.node.users().user_of(hub) == self.user.as_ref()
    }

    pub(super) const fn is_released(&self) -> bool {
        self.is_released
    }

    pub(super) fn log(&mut self, io: &mut Io, id: JobId, text: &str, is_redrawn: bool) {
        match is_redrawn {
            true => self.log.redraw(text),
            false => self.log.append(io.now, text),
        }
        self.throttle(io, id);
    }

    /// Adds the job's checkpoint to the next report, whose response settles `token`.
    pub(super) fn checkpoint(&mut self, io: &mut Io, token: Token) {
        match self.is_released {
            true => io.settle(token, Err(Undelivered::Discarded)),
            false => self.checkpoints.push(token),
        }
    }

    pub(super) const fn handle_report_due(&mut self) {
        self.is_throttled = false;
    }

    /// Sends or repeats a report if one is due. Returns whether one is unanswered or still due.
    pub(super) fn send_report(
        &mut self,
        io: &mut Io,
        id: JobId,
        header: &Header,
        key: Text,
        checkpoint: Option<&Payload>,
        has_ended: bool,
    ) -> bool {
        if has_ended {
            self.log.finish_line(io.now);
        }
        let due = match self.log.due(io.now, has_ended) {
            _ if self.report.is_some() => None,
            _ if !self.checkpoints.is_empty() => Some(Due::Report),
            due => due.filter(|_| has_ended || !self.is_throttled),
        };
        let is_new = due.is_some();
        if let Some(due) = due {
            self.sequence += u64::from(due == Due::Report);
            if let Some(at) = self.log.deadline().filter(|_| due == Due::Draft) {
                io.wake_after(at - io.now, Timer::AttemptReport(id));
            }
            let tokens = std::mem::take(&mut self.checkpoints);
            let mut items = vec![wire::encode(&Report {
                key,
                sequence: self.sequence,
                parts: header.parts,
                ..self.log.take(due)
            })];
            items.extend(checkpoint.filter(|_| !tokens.is_empty()).cloned());
            self.report = Some((Payload::array(&items), tokens));
        }
        if let Some((payload, _)) = &self.report
            && self.request.is_none()
            && (is_new || !self.is_throttled)
        {
            let (purpose, hub) = (Purpose::AttemptReport(id), &header.from);
            let sent = match self.has_same_user(io, hub) {
                true => io.call(purpose, hub, wire::REPORT, payload.clone()),
                false => Err(Undelivered::NoRoute.into()),
            };
            match sent {
                Ok(request) => self.request = Some(request),
                Err(Refused::Full) => self.throttle(io, id),
                Err(Refused::Undelivered(reason)) => self.after_unanswered(io, id, Some(reason)),
            }
        }
        // If the link has just refused a report, what waited behind it goes out after the throttle.
        self.report.is_some()
            || !self.checkpoints.is_empty()
            || self.log.due(io.now, has_ended).is_some()
    }

    /// Handles the response to a report, or its loss. Returns whether the hub has superseded the attempt.
    pub(super) fn handle_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: &Settlement,
    ) -> bool {
        self.request = None;
        if let Settlement::Answered(answered) = settlement {
            let failure = || Failure::read(&answered.response.payload);
            match &answered.response.outcome {
                Outcome::Ok => self.complete_report(io, Ok(())),
                Outcome::NotOk { why } if why.as_deref() == Some(wire::SUPERSEDED) => return true,
                Outcome::NotOk { .. } if failure().is_temporary() => self.throttle(io, id),
                Outcome::NotOk { why } => {
                    let (key, error) = (self.key.as_str(), failure().error);
                    tracing::warn!(
                        key,
                        why = why.as_deref(),
                        error,
                        "the hub refused a checkpoint"
                    );
                    self.complete_report(io, Err(Undelivered::Refused));
                }
            }
        } else {
            self.after_unanswered(io, id, settlement.undelivered());
        }
        false
    }

    fn after_unanswered(&mut self, io: &mut Io, id: JobId, reason: Option<Undelivered>) {
        if let Some(reason) = reason.filter(|reason| !is_transient(*reason)) {
            self.fail_report(io, reason);
        }
        self.throttle(io, id);
    }

    fn throttle(&mut self, io: &mut Io, id: JobId) {
        if !std::mem::replace(&mut self.is_throttled, true) {
            io.wake_after(RESEND_DELAY, Timer::AttemptReport(id));
        }
    }

    fn complete_report(&mut self, io: &mut Io, result: Result<(), Undelivered>) {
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
    fn fail_report(&mut self, io: &mut Io, reason: Undelivered) {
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
