//! Operators that wait for a job to pause or end (specification, 15.6.3).

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_link::{Answer, RunningId, Token};
use nacp_proto::Payload;

use crate::effect::Effect;
use crate::failure::Failure;
use crate::ids::{IdSet, JobId};
use crate::io::{Io, Timer};
use crate::wire::history::JobStage;
use crate::wire::status::JobState;
use crate::wire::{Control, Ended, encode};

/// How long an operator waits for a job to pause or end.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub enum Operator {
    Local(Token),
    Remote(RunningId),
}

impl Operator {
    pub fn respond(self, io: &mut Io, answer: Answer) {
        match self {
            Self::Local(token) => io.emit(Effect::Controlled { token, answer }),
            Self::Remote(request) => io.respond(&request, answer),
        }
    }
}

/// An operator that waits for a pause or an abort to take effect.
#[derive(Debug)]
pub struct PendingControl {
    pub operator: Operator,
    is_abort: bool,
    reports_end: bool,
}

impl PendingControl {
    pub fn new(operator: Operator, control: &Control) -> Self {
        Self {
            operator,
            is_abort: control.kind == "abort",
            reports_end: control.reports_end,
        }
    }

    fn succeed(self, io: &mut Io, end: Option<JobStage>) {
        let end = end.filter(|_| self.reports_end);
        let payload = end.map_or_else(Payload::null, |stage| encode(&Ended { stage }));
        self.operator.respond(io, Answer::ok(payload));
    }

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
pub struct Controls(HashMap<JobId, Vec<(PendingControl, Instant)>>);

impl Controls {
    /// [`complete`](Self::complete) must be called when `timer` fires.
    pub fn push(&mut self, io: &mut Io, id: JobId, control: PendingControl, timer: Timer) {
        let deadline = io.after(CONTROL_TIMEOUT);
        self.0.entry(id).or_default().push((control, deadline));
        io.wake_after(CONTROL_TIMEOUT, timer);
    }

    pub fn jobs(&self) -> IdSet<JobId> {
        self.0.keys().copied().collect()
    }

    /// Responds to the operators of a job that has an outcome.
    pub fn end(&mut self, io: &mut Io, id: JobId, stage: JobStage) {
        for (control, _) in self.0.remove(&id).unwrap_or_default() {
            control.succeed(io, Some(stage));
        }
    }

    /// Responds to the operators whose command has taken effect or timed out. `state` returns `None` if the job is gone.
    pub fn complete(
        &mut self,
        io: &mut Io,
        id: JobId,
        state: impl Fn() -> Option<JobState>,
        is_last: bool,
    ) {
        for (control, deadline) in self.0.remove(&id).unwrap_or_default() {
            if state().is_none_or(|state| !control.is_abort && state != JobState::Runs) {
                control.succeed(io, None);
            } else if deadline <= io.now || is_last {
                control.time_out(io);
            } else {
                self.0.entry(id).or_default().push((control, deadline));
            }
        }
    }
}
