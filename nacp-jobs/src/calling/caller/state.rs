//! The states of a job at its caller, and the transitions between them. `state.table` lists them all.
//!
//! [`State`] follows the job's requests. The other three change independently of it, and only ever advance.

use crate::decision::Routing;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Just created, or waiting for the dispatcher to choose a worker.
    Unassigned,
    /// To be resubmitted when its worker is online and has capacity.
    AwaitingWorker,
    Sent,
    /// The worker has confirmed the current request.
    Accepted,
    Backoff,
    /// Waiting at the holder, which decides when it is sent and when it expires.
    Held,
    Finished,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Input {
    Send,
    Accept,
    Resubmit,
    Delay,
    Hold,
    /// The dispatcher takes the job back.
    Recall,
    Finish,
    /// A job that was given up is to be aborted.
    Reopen,
}

/// Whether the application has been given an outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Open(Routing),
    /// The call remains only so that its keyed job can be aborted. Neither the holder nor the dispatcher follows it.
    Reported,
}

/// What the application has done with its handle of the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Handle {
    Kept,
    /// The driver still follows the call, as it does one with streams.
    Dropped,
    /// The driver has stopped following the call, and the job may run on.
    Released,
    /// The job is no longer expected to run.
    Cancelled,
}

/// How far a job's streams have come. A job without streams stays at the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Streams {
    NotBegun,
    /// No other worker can run the job.
    Begun,
    /// The output has ended ahead of the response, so a signal would find no job.
    Succeeded,
}

impl State {
    /// Returns the next state, or `None` if the input has no effect.
    #[expect(clippy::use_self, reason = "short names keep the table readable")]
    pub(super) const fn on(self, input: Input) -> Option<Self> {
        use {Input as I, State as S};
        Some(match (self, input) {
            (S::Finished, I::Reopen) => S::AwaitingWorker,
            (S::Finished, _) | (S::Unassigned, I::Recall) | (S::AwaitingWorker, I::Resubmit) => {
                return None;
            }
            (S::Unassigned | S::AwaitingWorker | S::Held, I::Send) => S::Sent,
            (S::Unassigned | S::AwaitingWorker | S::Sent | S::Accepted, I::Hold) => S::Held,
            (S::Sent, I::Accept) => S::Accepted,
            (S::Sent | S::Accepted, I::Delay) => S::Backoff,
            (_, I::Resubmit) => S::AwaitingWorker,
            (_, I::Recall) => S::Unassigned,
            (_, I::Finish) => S::Finished,
            _ => return None,
        })
    }

    pub(super) const fn has_request(self) -> bool {
        matches!(self, Self::Sent | Self::Accepted)
    }

    pub(super) const fn has_worker(self) -> bool {
        !matches!(self, Self::Unassigned | Self::Finished)
    }
}

#[cfg(test)]
mod tests {
    use super::{Input::*, State};

    #[test]
    fn the_transitions_are_those_of_the_table() {
        let inputs = [Send, Accept, Resubmit, Delay, Recall, Finish, Reopen, Hold];
        let table = nacp_test_support::table::render(State::Unassigned, &inputs, State::on);
        assert!(
            table == include_str!("state.table"),
            "state.table should be:\n{table}"
        );
    }
}
