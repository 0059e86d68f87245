//! The states of a job at a hub, and the transitions between them. `state.table` lists them all.

use nacp_jobs::JobStage;
use nacp_jobs::owner::record::Verdict;

use super::record::Record;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Queued,
    /// Waiting until a reachable worker has stopped an attempt that was given up.
    Blocked,
    /// Waiting for the delay before a retry.
    Delayed,
    /// Waiting for its start time.
    Scheduled,
    /// Waiting for the older jobs of a batch.
    Waiting,
    /// Paused without an attempt.
    Held,
    /// Its attempt waits for the store, and has not been sent.
    Starting,
    /// An earlier run of the hub has reserved its attempt, which no worker has confirmed. Only a restart leads here.
    Unconfirmed,
    Running,
    Paused,
    /// Past its timeout, unless the worker's next response shows that an outage is to blame.
    Overdue,
    /// Its worker has been told to stop the attempt, which may still report.
    Stopping,
    /// Waiting until its outcome is committed. Others still see the earlier stage.
    Committing(Verdict, JobStage),
    Finished(Verdict),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    Queue,
    Block,
    Delay,
    Schedule,
    Wait,
    Hold,
    Assign,
    /// The attempt has been sent, or turns out to have been.
    Send,
    /// The worker has paused or resumed the attempt.
    Pause,
    Resume,
    Expire,
    /// An overdue attempt has been given back the time of an outage.
    Excuse,
    Stop,
    Finish(Verdict),
    Committed(Verdict),
}

impl State {
    /// Returns the next state, or `None` if the input has no effect.
    #[expect(clippy::use_self, reason = "short names keep the table readable")]
    pub(crate) fn on(self, input: Input) -> Option<Self> {
        use {Input as I, State as S, Verdict as V};
        Some(match (self, input) {
            (S::Finished(V::Failed | V::Aborted), I::Queue) => S::Queued,
            (S::Finished(V::Failed | V::Aborted), I::Block) => S::Blocked,
            (
                S::Finished(V::Failed | V::Aborted) | S::Held | S::Scheduled | S::Waiting,
                I::Schedule,
            ) => S::Scheduled,
            (S::Finished(V::Failed | V::Aborted) | S::Held, I::Wait) => S::Waiting,
            (S::Waiting | S::Held, I::Finish(V::Failed)) => S::Committing(V::Failed, self.stage()),
            (S::Committing(verdict, _), I::Committed(stored)) if verdict == stored => {
                S::Finished(verdict)
            }
            // An abort replaces a failure, so that no retry revives the job, and an outcome that cannot be stored.
            (S::Committing(_, stage), I::Finish(V::Aborted)) => S::Committing(V::Aborted, stage),
            (S::Committing(..) | S::Finished(_), _) => return None,

            (S::Queued, I::Assign) => S::Starting,
            (S::Starting | S::Unconfirmed, I::Send)
            | (S::Paused, I::Resume)
            | (S::Overdue, I::Excuse) => S::Running,
            (S::Running | S::Overdue, I::Pause) => S::Paused,
            (S::Running, I::Expire) => S::Overdue,
            (S::Overdue, I::Stop) => S::Stopping,

            (S::Queued, I::Queue) | (S::Held, I::Hold) => return None,
            (_, I::Queue) => S::Queued,
            (_, I::Block) => S::Blocked,
            (_, I::Hold) => S::Held,
            (_, I::Delay) if self.has_attempt() => S::Delayed,
            (_, I::Finish(verdict)) if self.has_attempt() || verdict == V::Aborted => {
                S::Committing(verdict, self.stage())
            }
            _ => return None,
        })
    }

    /// Returns the state of a stored job.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the rest are queued, or running without an attempt"
    )]
    pub(crate) fn restored(record: &Record) -> Self {
        let has_attempt = record.current_attempt().is_some();
        match record.stage {
            JobStage::Succeeded => Self::Finished(Verdict::Succeeded),
            JobStage::Failed => Self::Finished(Verdict::Failed),
            JobStage::Aborted => Self::Finished(Verdict::Aborted),
            JobStage::Paused if has_attempt => Self::Paused,
            JobStage::Paused => Self::Held,
            _ if record.is_unconfirmed() => Self::Unconfirmed,
            _ if has_attempt => Self::Running,
            _ if record.awaited_batch().is_some() => Self::Waiting,
            _ if record.plan.as_ref().is_some_and(|plan| plan.is_early) => Self::Scheduled,
            JobStage::Delayed => Self::Delayed,
            _ => Self::Queued,
        }
    }

    /// Returns the stage that others see.
    pub(crate) const fn stage(self) -> JobStage {
        match self {
            Self::Queued | Self::Blocked | Self::Unconfirmed => JobStage::Queued,
            Self::Delayed | Self::Scheduled | Self::Waiting => JobStage::Delayed,
            Self::Held | Self::Paused => JobStage::Paused,
            Self::Starting | Self::Running | Self::Overdue | Self::Stopping => JobStage::Running,
            Self::Committing(_, stage) => stage,
            Self::Finished(verdict) => verdict.stage(),
        }
    }

    /// Returns the outcome, also while it is being committed.
    pub(crate) const fn verdict(self) -> Option<Verdict> {
        if let Self::Committing(verdict, _) | Self::Finished(verdict) = self {
            Some(verdict)
        } else {
            None
        }
    }

    pub(crate) const fn has_attempt(self) -> bool {
        matches!(
            self,
            Self::Starting
                | Self::Unconfirmed
                | Self::Running
                | Self::Paused
                | Self::Overdue
                | Self::Stopping
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{Input::*, State, Verdict};

    #[test]
    fn the_transitions_are_those_of_the_table() {
        let verdicts = [Verdict::Succeeded, Verdict::Failed, Verdict::Aborted];
        let mut inputs = vec![
            Queue, Block, Delay, Schedule, Wait, Hold, Assign, Send, Pause, Resume, Expire, Excuse,
            Stop,
        ];
        inputs.extend(verdicts.map(Finish));
        inputs.extend(verdicts.map(Committed));
        let table = nacp_test_support::table::render(State::Unconfirmed, &inputs, State::on);
        assert!(
            table == include_str!("state.table"),
            "state.table should be:\n{table}"
        );
    }
}
