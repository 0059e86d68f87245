//! Operators that wait for a job to pause or end (specification, 15.6.3).

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::{Answer, RunningId, Token};
use nacp_proto::Payload;

use crate::effect::Effect;
use crate::failure::Failure;
use crate::ids::JobId;
use crate::io::{Io, Timer};
use crate::status::JobState;

/// How long an operator waits for a job to pause or end.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) enum Operator {
    Local(Token),
    Remote(RunningId),
}

impl Operator {
    pub(crate) fn respond(self, io: &mut Io, answer: Answer) {
        match self {
            Self::Local(token) => io.emit(Effect::Controlled { token, answer }),
            Self::Remote(request) => io.respond(&request, answer),
        }
    }
}

/// A pause or an abort that has not taken effect.
#[derive(Debug)]
struct PendingControl {
    operator: Operator,
    is_abort: bool,
    deadline: Instant,
}

impl PendingControl {
    fn time_out(self, io: &mut Io) {
        let error = match self.is_abort {
            true => "the abort was delivered, but the job has not stopped yet",
            false => "the job pauses at its next pause point, and has not reached one yet",
        };
        self.operator
            .respond(io, Failure::new(error).answer("not-yet"));
    }
}

#[derive(Debug, Default)]
pub(crate) struct Controls(HashMap<JobId, Vec<PendingControl>>);

impl Controls {
    /// [`complete`](Self::complete) must be called when `timer` fires.
    pub(crate) fn push(
        &mut self,
        io: &mut Io,
        id: JobId,
        operator: Operator,
        is_abort: bool,
        timer: Timer,
    ) {
        let deadline = io.after(CONTROL_TIMEOUT);
        self.0.entry(id).or_default().push(PendingControl {
            operator,
            is_abort,
            deadline,
        });
        io.wake_after(CONTROL_TIMEOUT, timer);
    }

    pub(crate) fn jobs(&self) -> Vec<JobId> {
        let mut ids: Vec<_> = self.0.keys().copied().collect();
        ids.sort_unstable();
        ids
    }

    /// Responds to the operators whose command has taken effect or timed out. `state` returns `None` once the job has ended.
    pub(crate) fn complete(
        &mut self,
        io: &mut Io,
        id: JobId,
        state: impl Fn() -> Option<JobState>,
        is_last: bool,
    ) {
        for control in self.0.remove(&id).unwrap_or_default() {
            if state().is_none_or(|state| !control.is_abort && state != JobState::Runs) {
                control.operator.respond(io, Answer::ok(Payload::null()));
            } else if control.deadline <= io.now || is_last {
                control.time_out(io);
            } else {
                self.0.entry(id).or_default().push(control);
            }
        }
    }
}
