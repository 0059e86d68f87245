//! Begins and ends streams with their jobs (specification, 17.1 and 17.5).

use std::collections::BTreeSet;
use std::task::Poll;
use std::time::Duration;

use nacp_link::{Answer, Undelivered};
use nacp_proto::{AppId, Signal, Text};

use super::api::{StreamFailure, Streaming};
use super::budget::MIN_WINDOW;
use super::entry::{Calling, Entry, Role, Serving};
use super::pair::Pair;
use super::segment::Side;
use super::{Command, Streams};
use crate::effect::mailbox::Interrupted;
use crate::effect::{Effect, Start};
use crate::failure::Failure;
use crate::ids::{CallId, RunId, StreamOwner};
use crate::io::{DRAIN_CHECK, Io, Timer, after};
use crate::wire::{MAX_NUMBER, Opening};

/// A caller that is still there should see its own timeout first.
const DEADLINE_SLACK: Duration = Duration::from_millis(100);

impl Streams {
    /// Chooses the id and the first grant of a call. Without a worker there is no account yet, so the grant is the smallest.
    pub(crate) fn opening(&mut self, io: &mut Io, name: &Text, worker: Option<&AppId>) -> Opening {
        let start = u128::from_be_bytes(io.node.instance().0) as u64;
        Opening {
            name: name.clone(),
            id: start.wrapping_add(io.next_id()) % MAX_NUMBER,
            credit: worker.map_or(MIN_WINDOW, |app| self.first_window(io, app)),
            awaits_start: false,
        }
    }

    pub(crate) fn has_room_for_call(&self, io: &Io) -> bool {
        self.holdings.has_room_for_call(&io.node, self.calls)
    }

    pub(crate) fn add_call(
        &mut self,
        io: &Io,
        call: CallId,
        opening: &Opening,
        worker: Option<&AppId>,
    ) {
        self.calls += 1;
        let pair = Pair::new(Side::Caller, opening.id, 0, opening.credit);
        let app = worker.unwrap_or_else(|| io.node.app_id()).clone();
        self.insert(
            io,
            StreamOwner::Call(call),
            pair,
            app,
            Role::Caller(Calling::default()),
        );
    }

    /// Adds the streams of a handler. Without an `opening`, its caller receives parts.
    pub(crate) fn add_run(
        &mut self,
        io: &mut Io,
        start: &Start,
        streaming: Streaming,
        is_cancellable: bool,
        opening: Option<&Opening>,
    ) {
        let (id, credit) = opening.map_or((0, 0), |it| (it.id, it.credit));
        let window = self.first_window(io, &start.from);
        let mut pair = Pair::new(Side::Worker, id, credit, window);
        if streaming != Streaming::Input || opening.is_none() {
            pair.discard_received();
            pair.send_stop();
        }
        let is_duplicate = self.by_id.contains_key(&(start.from.clone(), pair.id()));
        if opening.is_none() || is_duplicate {
            pair.disconnect();
        }
        let mut serving = Serving::new(streaming, opening.is_some(), is_cancellable);
        // A job may have waited for its slot beyond the deadline, and a timer that fires late would pass for a suspended process.
        let deadline = start
            .deadline
            .filter(|_| opening.is_some() || is_cancellable)
            .map(|at| after(at, DEADLINE_SLACK).max(io.now));
        io.set(
            &mut serving.deadline,
            Timer::StreamDeadline(start.run),
            deadline,
        );
        let role = Role::Worker(serving);
        let owner = StreamOwner::Run(start.run);
        self.insert(io, owner, pair, start.from.clone(), role);
        if opening.is_some() && !self.bind(io, owner, &start.from) {
            let violation = "another job has the same stream id";
            self.fail(owner, StreamFailure::Violation(violation), violation);
        }
    }

    pub(crate) fn set_started(&mut self, run: RunId, has_started: bool) {
        if let Some(entry) = self.entries.change(StreamOwner::Run(run)) {
            entry.pair.set_started(has_started);
        }
    }

    /// Ends a job whose caller has timed out, and may not be there to cancel it or to acknowledge its output.
    pub(crate) fn handle_deadline(&mut self, run: RunId) {
        if let Some(entry) = self.entries.change(StreamOwner::Run(run)) {
            entry.handle_interrupted(Interrupted::Aborted);
            entry.discard_output();
            self.commands.push_back(Command::Expire(run));
        }
    }

    /// A drain does not interrupt an aborted job again, and would wait for the ACKs of its output.
    pub(crate) fn end_aborted_reopenable(&mut self) {
        let all = self.entries.all.iter();
        let aborted: BTreeSet<_> = all
            .filter_map(|(owner, entry)| entry.is_aborted_reopenable().then_some(*owner))
            .collect();
        for &owner in &aborted {
            if let Some(entry) = self.entries.change(owner) {
                entry.discard_output();
            }
        }
    }

    /// Follows what the job machines tell the driver. Returns `None` if that concerns no stream.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others change no stream"
    )]
    pub(crate) fn observe(&mut self, io: &mut Io, effect: &Effect) -> Option<()> {
        match effect {
            Effect::Sent { call, worker, .. } => self
                .bind(io, StreamOwner::Call(*call), worker)
                .then_some(())?,
            Effect::Finished { call, outcome } => self
                .entries
                .change(StreamOwner::Call(*call))?
                .handle_finished(outcome),
            Effect::Interrupt { run, reason } => {
                let entry = self.entries.change(StreamOwner::Run(*run))?;
                entry.handle_interrupted(*reason);
            }
            Effect::Signal {
                run,
                signal: signal @ (Signal::Pause | Signal::Resume),
                ..
            } => {
                let owner = StreamOwner::Run((*run)?);
                let entry = self.entries.change(owner)?;
                entry.serving()?.is_paused = *signal == Signal::Pause;
                // A handler that is waiting has reached a pause point.
                entry.wake_ends(io, owner, true, true);
            }
            _ => return None,
        }
        Some(())
    }

    pub(crate) fn poll_success(&mut self, run: RunId) -> Poll<Result<(), Failure>> {
        let Some(Entry {
            role: Role::Worker(serving),
            pair,
            ..
        }) = self.entries.change(StreamOwner::Run(run))
        else {
            return Poll::Ready(Ok(()));
        };
        if !serving.is_sending(pair) {
            return Poll::Ready(serving.defect.map(Failure::new).map_or(Ok(()), Err));
        }
        serving.awaits_success = true;
        Poll::Pending
    }

    /// Holds a handler's response until its output is delivered.
    pub(crate) fn handle_returned(&mut self, run: RunId, answer: Answer) {
        let Some(entry) = self.entries.change(StreamOwner::Run(run)) else {
            return;
        };
        entry.pair.hurry();
        if let Some(serving) = entry.serving() {
            serving.has_writer &= answer.result().is_some();
            serving.answer = Some(Box::new(answer));
        }
    }

    pub(crate) fn handle_drain_noticed(&mut self, io: &mut Io, run: RunId) {
        let entry = self.entries.change(StreamOwner::Run(run));
        if let Some(serving) = entry.and_then(Entry::serving)
            && !std::mem::replace(&mut serving.has_noticed_drain, true)
        {
            self.handle_drain_due(io, run);
        }
    }

    pub(crate) fn handle_drain_due(&mut self, io: &mut Io, run: RunId) {
        let Some(entry) = self.entries.change(StreamOwner::Run(run)) else {
            return;
        };
        if !io.node.apps().is_long_offline(io.now, &entry.app) {
            return io.wake_after(DRAIN_CHECK, Timer::StreamDrain(run));
        }
        entry.pair.disconnect();
        let failure = StreamFailure::Undelivered(Undelivered::PeerGone);
        self.fail(
            StreamOwner::Run(run),
            failure,
            "the caller was offline during a drain",
        );
    }

    pub(crate) fn handle_part_settled(&mut self, run: RunId, failure: Option<Undelivered>) {
        let Some(entry) = self.entries.change(StreamOwner::Run(run)) else {
            return;
        };
        if let Some(parts) = entry.serving().and_then(|it| it.parts.as_mut()) {
            *parts -= 1;
        }
        if let Some(reason) = failure {
            entry.spoil("a part of the output was not delivered");
            entry
                .pair
                .end_sending(Err(StreamFailure::Undelivered(reason)));
        }
    }

    /// Handles the drop of a call's last handle. The call stays until the worker knows how both streams have ended.
    pub(crate) fn release(&mut self, io: &mut Io, call: CallId) {
        let owner = StreamOwner::Call(call);
        self.drop_writer(owner);
        self.drop_reader(io, owner);
        if let Some(Entry {
            role: Role::Caller(calling),
            ..
        }) = self.entries.change(owner)
        {
            calling.is_released = true;
            if !calling.is_finished && !calling.has_used_input {
                self.commands.push_back(Command::Abort(owner));
            }
        }
    }

    /// Ends both streams, and fails their job with this message.
    pub(super) fn fail(
        &mut self,
        owner: StreamOwner,
        failure: StreamFailure,
        message: &'static str,
    ) {
        let Some(entry) = self.entries.change(owner) else {
            return;
        };
        entry.pair.fail(failure);
        entry.spoil(message);
        if let StreamOwner::Call(call) = owner {
            entry.pair.send_cancel();
            self.commands
                .push_back(Command::Fail(call, Failure::new(message).failed()));
        }
    }
}
