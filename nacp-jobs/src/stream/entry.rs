//! A pair of streams with its job and its application: what each end sees, and when it is woken (specification, 17.5).

use nacp_link::{Answer, Node, Undelivered};
use nacp_proto::AppId;

use super::api::{StreamFailure, Streaming};
use super::holdings::{Charges, Holdings};
use super::pair::{Pair, Verdict};
use super::segment::End;
use crate::effect::mailbox::Interrupted;
use crate::effect::{Effect, Outcome};
use crate::failure::Failure;
use crate::ids::StreamOwner;
use crate::io::{Alarm, Io};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) pair: Pair,
    /// The other side. A dispatched call has this app here until it is sent.
    pub(super) app: AppId,
    pub(super) role: Role,
    pub(super) writer: Option<WriterWait>,
    pub(super) is_reader_waiting: bool,
    pub(super) charges: Charges,
    /// Whether it is in the table's list of changed entries, and in its link's list of turns.
    pub(super) is_changed: bool,
    pub(super) has_turn: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WriterWait {
    Room,
    End,
}

#[derive(Debug)]
pub(super) enum Role {
    Caller(Calling),
    Worker(Serving),
}

#[derive(Debug, Default)]
pub(super) struct Calling {
    pub(super) has_used_input: bool,
    pub(super) is_finished: bool,
    pub(super) is_released: bool,
    pub(super) awaits_start: bool,
}

#[derive(Debug)]
pub(super) struct Serving {
    pub(super) streaming: Streaming,
    /// `Some` for a caller without streams, with the number of parts that it has not consumed.
    pub(super) parts: Option<u32>,
    /// Whether more output may be written.
    pub(super) has_writer: bool,
    pub(super) is_paused: bool,
    pub(super) interrupted: Option<Interrupted>,
    /// Why the job must not succeed.
    pub(super) defect: Option<&'static str>,
    /// What the handler has returned.
    pub(super) answer: Option<Box<Answer>>,
    /// Whether the driver waits to learn if the handler's success stands.
    pub(super) awaits_success: bool,
    pub(super) has_noticed_drain: bool,
    pub(super) ends_with_reader: bool,
    pub(super) deadline: Alarm,
}

impl Serving {
    pub(super) fn new(streaming: Streaming, has_streams: bool, is_cancellable: bool) -> Self {
        Self {
            streaming,
            parts: (!has_streams).then_some(0),
            has_writer: false,
            is_paused: false,
            interrupted: None,
            defect: None,
            answer: None,
            awaits_success: false,
            has_noticed_drain: false,
            ends_with_reader: streaming.is_reopenable()
                || (is_cancellable && streaming == Streaming::Output),
            deadline: Alarm::default(),
        }
    }

    const fn is_watch(&self) -> bool {
        matches!(self.streaming, Streaming::Watch)
    }

    /// Returns whether a sender that has outlived its handler can still change the outcome.
    pub(super) fn is_sending(&self, pair: &Pair) -> bool {
        self.has_writer && !self.may_respond(pair)
    }

    /// Returns whether a response would no longer overtake the output.
    fn may_respond(&self, pair: &Pair) -> bool {
        let sender = pair.sender();
        match self.interrupted {
            _ if pair.sent().is_some() => true,
            Some(_) => sender.is_flushed() || sender.is_blocked(),
            None => sender.is_flushed() && !self.has_writer && self.parts.unwrap_or(0) == 0,
        }
    }
}

impl Entry {
    pub(super) const fn new(pair: Pair, app: AppId, role: Role, charges: Charges) -> Self {
        Self {
            pair,
            app,
            role,
            writer: None,
            is_reader_waiting: false,
            charges,
            is_changed: false,
            has_turn: false,
        }
    }

    pub(super) const fn serving(&mut self) -> Option<&mut Serving> {
        match &mut self.role {
            Role::Worker(serving) => Some(serving),
            Role::Caller(_) => None,
        }
    }

    pub(super) const fn is_watch(&self) -> bool {
        matches!(&self.role, Role::Worker(it) if it.is_watch())
    }

    pub(super) const fn is_paused(&self) -> bool {
        matches!(
            self.role,
            Role::Worker(Serving {
                is_paused: true,
                interrupted: None,
                ..
            })
        )
    }

    pub(super) const fn check_aborted(&self) -> Verdict {
        match self.role {
            Role::Worker(Serving {
                interrupted: Some(cause @ Interrupted::Aborted),
                ..
            }) => Err(StreamFailure::Interrupted(cause)),
            Role::Worker(_) | Role::Caller(_) => Ok(()),
        }
    }

    #[inline]
    pub(super) fn check_writable(&self) -> Verdict {
        self.check_aborted()?;
        self.pair.check_writable()?;
        match &self.role {
            Role::Worker(serving) if !serving.has_writer => Err(StreamFailure::Closed),
            Role::Worker(_) | Role::Caller(_) => Ok(()),
        }
    }

    pub(super) const fn has_room(&self) -> bool {
        match self.role {
            Role::Worker(Serving {
                parts: Some(unconsumed),
                ..
            }) => unconsumed == 0,
            Role::Worker(_) if self.is_watch() => {
                self.pair.has_room() && self.pair.sender().is_flushed()
            }
            Role::Worker(_) | Role::Caller(_) => self.pair.has_room(),
        }
    }

    /// Returns whether it exists only for an output that has ended. A quiet handler would not notice that.
    pub(super) const fn has_lost_reader(&self) -> bool {
        matches!(
            self.role,
            Role::Worker(Serving {
                ends_with_reader: true,
                interrupted: None,
                answer: None,
                ..
            })
        ) && self.pair.sent().is_some()
    }

    pub(super) fn is_aborted_reopenable(&self) -> bool {
        matches!(&self.role, Role::Worker(it) if it.streaming.is_reopenable())
            && self.check_aborted().is_err()
    }

    /// Lets a run end without waiting for its caller.
    pub(super) fn discard_output(&mut self) {
        self.pair.end_sending(Err(StreamFailure::Closed));
        self.pair.disconnect();
    }

    /// Returns how the written stream has ended, if it has.
    pub(super) fn sent(&self) -> Option<Verdict> {
        match self.role {
            Role::Caller(_) => self.pair.sent().cloned(),
            Role::Worker(_) => self.check_writable().err().map(Err),
        }
    }

    pub(super) fn spoil(&mut self, defect: &'static str) {
        if let Some(serving) = self.serving() {
            serving.defect.get_or_insert(defect);
        }
    }

    /// Ends the written stream without completing it.
    pub(super) fn reset(&mut self) {
        match &mut self.role {
            Role::Caller(_) => self.pair.finish(End::Reset),
            Role::Worker(serving) if serving.has_writer && self.pair.sent().is_none() => {
                serving.has_writer = false;
                self.spoil("the output was cut short: its source failed, or its sender left the handler and was not closed");
            }
            Role::Worker(_) => {}
        }
    }

    pub(super) fn handle_finished(&mut self, outcome: &Outcome) {
        let Role::Caller(calling) = &mut self.role else {
            return;
        };
        calling.is_finished = true;
        if matches!(outcome, Outcome::Response { outcome, .. } if outcome.is_ok()) {
            self.pair.handle_stop();
            self.pair.end_receiving(Ok(()));
        } else {
            self.pair
                .fail(StreamFailure::Job(Box::new(outcome.clone())));
        }
        if matches!(
            outcome,
            Outcome::Unanswered(_) | Outcome::TimedOutAfterRefusal(_)
        ) {
            self.pair.send_cancel();
        }
    }

    pub(super) fn handle_interrupted(&mut self, cause: Interrupted) {
        self.spoil("the job was interrupted before its streams were complete");
        if let Some(serving) = self.serving() {
            serving.interrupted = Some(cause);
        }
        if cause != Interrupted::Aborted {
            self.pair.fail(StreamFailure::Interrupted(cause));
            self.pair.disconnect();
        }
    }

    /// Applies the present limits, and updates the charges.
    pub(super) fn account(&mut self, node: &Node, holdings: &mut Holdings) {
        if let Some(link) = node.memory().account_of(&self.app) {
            holdings.assign(&mut self.charges, &self.app, link);
            let native = node
                .apps()
                .native_of(&self.app)
                .filter(|_| self.pair.is_open());
            let max_unsent = holdings.budget(node, &self.charges).unsent();
            self.pair
                .set_limits(max_unsent, native.map(|it| it.max_message_bytes));
        } else {
            self.handle_link_dropped();
        }
        self.charges.update(self.pair.footprint());
    }

    /// The other side's pair has gone with the link.
    pub(super) fn handle_link_dropped(&mut self) {
        self.pair.disconnect();
        // An aborted run is not interrupted again, and would wait for its ACKs for ever.
        if self.check_aborted().is_err() {
            self.pair
                .fail(StreamFailure::Undelivered(Undelivered::PeerGone));
        }
    }

    /// Ends the output of a handler that has succeeded, so that its reader need not wait for the response.
    pub(super) fn complete_output(&mut self) {
        // The response of a watch may overtake its output.
        if let Role::Worker(serving) = &self.role
            && serving
                .answer
                .as_ref()
                .is_some_and(|it| it.result().is_some())
            && !(serving.has_writer || serving.is_watch())
            && (serving.defect, serving.parts) == (None, None)
        {
            self.pair.finish(End::Complete);
        }
    }

    /// Returns the job's response, once it can no longer overtake the output.
    pub(super) fn take_answer(&mut self) -> Option<Answer> {
        let Role::Worker(serving) = &mut self.role else {
            return None;
        };
        let has_failed = serving.answer.as_ref()?.result().is_none();
        // Only a segment tells a dispatcher that this is no refusal, after which it would try another worker.
        let seems_refusal = has_failed && self.pair.is_unconfirmed();
        let is_due = !seems_refusal && serving.may_respond(&self.pair);
        let answer = *serving.answer.take_if(|_| is_due)?;
        // The caller may have read the end already, and a later abort must not contradict that.
        let stands = self.pair.is_delivered();
        let defect = serving.defect.filter(|_| !has_failed && !stands);
        Some(defect.map_or(answer, |defect| Failure::new(defect).failed()))
    }

    /// Wakes the ends that can continue.
    pub(super) fn wake(&mut self, io: &mut Io, owner: StreamOwner) {
        if let Role::Worker(serving) = &mut self.role
            && serving.awaits_success
            && !serving.is_sending(&self.pair)
        {
            serving.awaits_success = false;
            io.emit(Effect::Writable(owner));
        }
        if let Role::Caller(calling) = &mut self.role
            && calling.awaits_start
            && (self.pair.has_started() || self.pair.is_readable())
        {
            calling.awaits_start = false;
            io.emit(Effect::Readable(owner));
        }
        let writer = self.writer.is_some_and(|wait| match wait {
            WriterWait::Room => {
                !self.is_paused() && (self.has_room() || self.check_writable().is_err())
            }
            WriterWait::End => self.sent().is_some(),
        });
        // A large item or a wider window is granted only to a reader that asks again.
        let must_ask = self.pair.needs_credit();
        let reader = self.pair.is_readable() || must_ask || self.check_aborted().is_err();
        self.wake_ends(io, owner, writer, reader && !self.is_paused());
    }

    pub(super) fn wake_ends(
        &mut self,
        io: &mut Io,
        owner: StreamOwner,
        writer: bool,
        reader: bool,
    ) {
        if writer && self.writer.is_some() {
            self.writer = None;
            io.emit(Effect::Writable(owner));
        }
        if reader && self.is_reader_waiting {
            self.is_reader_waiting = false;
            io.emit(Effect::Readable(owner));
        }
    }
}
