//! The states of a job at its caller, and the transitions between them. `state.table` lists them all.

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
        let table = crate::table::render(State::Unassigned, &inputs, State::on);
        assert!(
            table == include_str!("state.table"),
            "state.table should be:\n{table}"
        );
    }
}
