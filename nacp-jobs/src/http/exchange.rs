//! One request of a [`Visitor`](super::Visitor), until its client has the response (specification, 21.2 and 21.5).

use std::collections::VecDeque;

use nacp_proto::{MessageId, Payload, Response};

use super::{Action, Form, Problem, Reply, Update, listing};
use crate::failure::{self, Failure};
use crate::stream::Input;
use crate::wire::Status;
use crate::wire::status::JobState;

/// What ends a request, unless an error does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// That of a job or a call that it has asked to run.
    Outcome,
    /// That of a job that it has only joined.
    Reading,
    /// The same, or else its state.
    State,
    Listing,
    Acceptance,
    CommittedAbort,
}

#[derive(Debug)]
pub(super) struct Exchange {
    goal: Goal,
    form: Form,
    is_repeatable: bool,
    /// Whether the job is to be aborted once the request has joined it.
    owes_abort: bool,
    status: Option<Status>,
    /// The newest state, and whether it has been polled.
    state: Option<(JobState, bool)>,
    /// Only the newest is kept, so a slow client holds nothing up.
    progress: Option<Payload>,
    /// Each with the id of its message, which is answered when the item is taken.
    items: VecDeque<(MessageId, Payload)>,
    pub(super) input: Option<Input>,
    end: Option<Update>,
    has_response: bool,
}

impl Exchange {
    pub(super) const fn new(action: &Action, form: Form, input: Option<Input>) -> Self {
        Self {
            goal: match action {
                Action::Call(_) | Action::Run | Action::Upload | Action::Submit(_) => Goal::Outcome,
                Action::Join(_) => Goal::Reading,
                Action::AwaitAbort(_) | Action::Abort(_) => Goal::CommittedAbort,
                Action::List => Goal::Listing,
            },
            is_repeatable: match action {
                Action::Call(is_idempotent) => *is_idempotent,
                Action::Run => matches!(form, Form::Values),
                Action::Upload => false,
                Action::Submit(_)
                | Action::Join(_)
                | Action::AwaitAbort(_)
                | Action::Abort(_)
                | Action::List => true,
            },
            owes_abort: matches!(action, Action::Abort(_)),
            form,
            status: None,
            state: None,
            progress: None,
            items: VecDeque::new(),
            input,
            end: None,
            has_response: false,
        }
    }

    pub(super) const fn is_repeatable(&self) -> bool {
        self.is_repeatable
    }

    /// Returns whether the node has ended the request.
    pub(super) const fn has_response(&self) -> bool {
        self.has_response
    }

    pub(super) fn stop_waiting(&mut self) {
        match self.goal {
            Goal::Outcome => self.goal = Goal::Acceptance,
            Goal::Reading => self.goal = Goal::State,
            Goal::State | Goal::Listing | Goal::Acceptance | Goal::CommittedAbort => {}
        }
        self.check_goal();
    }

    /// Returns whether the job must now be aborted.
    pub(super) fn handle_status(&mut self, status: Status) -> bool {
        let state = status.state();
        if self.form == Form::Progress && self.state.is_none_or(|(known, _)| known != state) {
            self.state = Some((state, false));
        }
        self.status = Some(status);
        self.check_goal();
        self.end.is_none() && std::mem::take(&mut self.owes_abort)
    }

    fn check_goal(&mut self) {
        let reached = self.status.as_ref().filter(|status| match self.goal {
            Goal::Acceptance | Goal::State => status.is_accepted,
            Goal::CommittedAbort => status.is_aborted,
            Goal::Outcome | Goal::Reading | Goal::Listing => false,
        });
        if let Some(status) = reached {
            let is_replayed = self.goal == Goal::Acceptance && status.is_created == Some(false);
            let reply = match self.goal == Goal::State {
                true => Reply::Unfinished {
                    state: status.state(),
                    progress: self.progress.take(),
                },
                false => Reply::Accepted,
            };
            (self.end).get_or_insert(Update::End(Ok(reply), is_replayed));
        }
    }

    pub(super) fn handle_progress(&mut self, update: Payload) {
        if self.form == Form::Progress || matches!(self.goal, Goal::Reading | Goal::State) {
            self.progress = Some(update);
        }
    }

    /// Returns whether it keeps the part as an item. The parts of other jobs are discarded.
    pub(super) fn handle_part(&mut self, id: &MessageId, part: Payload) -> bool {
        let is_item = matches!(self.form, Form::Items | Form::Values | Form::Raw);
        self.items.extend(is_item.then(|| (id.clone(), part)));
        is_item
    }

    /// Returns whether the client gets this response as that of its own submission, which makes a failure reported.
    pub(super) fn handle_response(&mut self, response: Response) -> bool {
        self.has_response = true;
        if self.end.is_some() {
            return false;
        }
        let answer = failure::answer_of(&response.outcome, response.payload);
        let problem = answer
            .why()
            .map(|_| Problem::of(&answer, self.is_repeatable));
        let is_outcome =
            response.is_joined.is_some() && !problem.as_ref().is_some_and(Problem::is_temporary);
        let is_submission = matches!(self.goal, Goal::Outcome | Goal::Acceptance);
        let is_replayed = is_submission && is_outcome && response.is_joined == Some(true);
        let reply = match (self.goal, problem) {
            (Goal::Listing, None) => Ok(Reply::Result(listing::of(answer.payload()))),
            (Goal::Outcome | Goal::Reading | Goal::State, None) => {
                Ok(Reply::Result(answer.into_payload()))
            }
            (Goal::Reading | Goal::State, Some(problem))
                if problem.reason == Failure::OVERLOADED =>
            {
                Err(problem.when_read())
            }
            (Goal::Outcome | Goal::Reading | Goal::State, Some(problem)) => Err(problem),
            (_, Some(problem)) if !is_outcome => Err(problem),
            (Goal::Acceptance, _) => Ok(Reply::Accepted),
            (_, Some(problem)) if problem.reason == Failure::ABORTED => Ok(Reply::Accepted),
            _ => Err(Problem::finished()),
        };
        self.end = Some(Update::End(reply, is_replayed));
        self.goal == Goal::Outcome
    }

    /// Takes the next item, with the id of the message to answer.
    pub(super) fn take_item(&mut self) -> Option<(MessageId, Payload)> {
        self.items.pop_front()
    }

    /// Returns any other update. The end comes last.
    pub(super) fn poll(&mut self) -> Option<Update> {
        if let Some((state, is_polled @ false)) = &mut self.state {
            *is_polled = true;
            return Some(Update::State(*state));
        }
        let progress = self.progress.take_if(|_| self.form == Form::Progress);
        let input = self.input.as_mut();
        (progress.map(Update::Progress))
            .or_else(|| self.end.take())
            .or_else(|| input?.take_room().then_some(Update::Writable))
    }
}
