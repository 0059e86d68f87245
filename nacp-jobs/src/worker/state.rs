//! The states of a job at its worker, and the transitions between them. `state.table` lists them all.

/// Why a running handler has been asked to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Abort,
    Drain,
    /// It is an attempt that has exceeded its timeout.
    Timeout,
    Superseded,
    /// It was superseded, and requested again before it had stopped.
    Restart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Just created or restored, or waiting for a handler of its name.
    AwaitingHandler,
    /// Waiting to be the only crash suspect that runs.
    Isolating,
    Quarantined,
    Queued,
    /// Holding a slot until its start is committed.
    Starting,
    /// Holding a slot, and paused before its handler has started.
    Held,
    Running,
    Paused,
    Stopping(Stop),
    /// Left in the store for the next start of the worker.
    Suspended,
    /// Waiting until its outcome is committed.
    Committing,
    /// Final: the outcome moves to the retention table.
    Finished,
    /// Final: nothing remains of it.
    Discarded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Input {
    Enqueue,
    Isolate,
    Quarantine,
    /// A quarantined job is to be tried again.
    Release,
    Slot,
    Committed,
    /// A requested pause takes effect.
    Pause,
    Resume,
    Abort,
    /// The worker shuts down, and the job is stored.
    Suspend,
    Supersede,
    TimeOut,
    /// A caller has attached.
    Join,
    Succeed,
    Fail,
    Discard,
}

impl State {
    /// Returns the next state, or `None` if the input has no effect.
    #[expect(clippy::use_self, reason = "short names keep the table readable")]
    pub(super) const fn on(self, input: Input) -> Option<Self> {
        use {Input as I, State as S};
        Some(match (self, input) {
            (S::Finished | S::Discarded, _) => return None,
            (_, I::Discard) => S::Discarded,

            (S::AwaitingHandler | S::Isolating, I::Enqueue) => S::Queued,
            (S::AwaitingHandler, I::Isolate) => S::Isolating,
            (S::AwaitingHandler | S::Running | S::Paused, I::Quarantine) => S::Quarantined,
            (S::Quarantined, I::Release) => S::AwaitingHandler,
            (S::Queued, I::Slot) | (S::Held, I::Resume) => S::Starting,
            (S::Starting, I::Pause) => S::Held,
            (S::Starting, I::Committed) | (S::Paused, I::Resume) => S::Running,
            (S::Running, I::Pause) => S::Paused,
            (S::Committing, I::Committed) => S::Finished,

            (S::Running | S::Paused | S::Stopping(_), I::Succeed)
            | (S::Running | S::Paused | S::Stopping(Stop::Abort | Stop::Timeout), I::Fail) => {
                S::Committing
            }
            (S::Stopping(Stop::Drain), I::Fail) => S::Suspended,
            (S::Stopping(Stop::Superseded), I::Fail) => S::Discarded,
            (S::Stopping(Stop::Restart), I::Fail) => S::Queued,
            (S::Stopping(Stop::Abort), _) => return None,

            (S::Running | S::Paused | S::Stopping(_), I::Abort) => S::Stopping(Stop::Abort),
            // Also while a failure is being committed, so that no retry revives the job.
            (_, I::Abort) => S::Committing,

            (S::Running | S::Paused, I::Suspend) => S::Stopping(Stop::Drain),
            (S::Starting | S::Held, I::Suspend) => S::Suspended,

            (S::Running | S::Paused | S::Stopping(Stop::Drain), I::TimeOut) => {
                S::Stopping(Stop::Timeout)
            }
            // It has not started, so it is handed back.
            (S::Queued | S::Held, I::TimeOut) => S::Discarded,

            (S::Stopping(Stop::Superseded), I::Join) => S::Stopping(Stop::Restart),
            (S::Committing | S::Stopping(Stop::Superseded), I::Supersede) => return None,
            (S::Running | S::Paused | S::Stopping(_), I::Supersede) => {
                S::Stopping(Stop::Superseded)
            }
            (_, I::Supersede) => S::Discarded,
            _ => return None,
        })
    }

    /// Returns whether a handler is running that has not responded.
    pub(super) const fn has_running_handler(self) -> bool {
        matches!(self, Self::Running | Self::Paused | Self::Stopping(_))
    }

    /// Returns whether the job holds a slot itself. Afterwards its run does.
    pub(super) const fn reserves_slot(self) -> bool {
        matches!(self, Self::Starting | Self::Held)
    }
}

#[cfg(test)]
mod tests {
    use super::{Input::*, State};

    #[test]
    fn the_transitions_are_those_of_the_table() {
        let inputs = [
            Enqueue, Isolate, Quarantine, Release, Slot, Committed, Pause, Resume, Abort, Suspend,
            Supersede, TimeOut, Join, Succeed, Fail, Discard,
        ];
        let table = nacp_test_support::table::render(State::AwaitingHandler, &inputs, State::on);
        assert!(
            table == include_str!("state.table"),
            "state.table should be:\n{table}"
        );
    }
}
