//! What a call knows about its job, and how each event changes that. Nothing here does I/O or reads a clock.
//!
//! An aborted job still reports its status, so the phase and the ownership change independently:
//!
//! ```text
//! Phase       Running ⇄ Held(Other ⇄ Batch)         by statuses and records
//! Lookup      Needed | UnlessCreated → Unneeded     when the job is first queued
//! Ownership   Owned → Aborted; Shared stays         by interrupts
//! ```

use std::time::{Duration, SystemTime};

use nacp::jobs::JobState;

/// The state of a followed job. Events come from the peer and the user, so each is legal in every state.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct State {
    phase: Phase,
    lookup: Lookup,
    ownership: Ownership,
    /// The earliest start of its first attempt, until that has been seen.
    start: Option<SystemTime>,
    timeout: Timeout,
    has_reported: bool,
}

impl State {
    /// Returns the state after submission. `start` is the time that this call has asked for.
    pub(super) fn new(ownership: Ownership, lookup: Lookup, start: Option<SystemTime>) -> Self {
        Self {
            phase: Phase::Running,
            lookup,
            ownership,
            start,
            timeout: start.map_or(Timeout::FromNow, |_| Timeout::FromStart),
            has_reported: false,
        }
    }

    /// Applies a status, with the record that [`Self::needs_record`] asked for if it could be read.
    pub(super) fn handle_status(&mut self, status: JobState, record: Option<Record>) -> OnStatus {
        match (self.phase, status) {
            (Phase::Running, JobState::Runs) => return OnStatus::RestartTimeout,
            (Phase::Held(_), JobState::Runs) => (self.phase, self.start) = (Phase::Running, None),
            (Phase::Running, JobState::Waits { .. }) => self.queue(Hold::Other, record),
            (Phase::Held(hold), JobState::Waits { .. }) => self.queue(hold, record),
            (_, JobState::Paused) => self.phase = Phase::Held(Hold::Other),
            // The session reports disconnects, and the response reports the end.
            (_, JobState::Away | JobState::Ended | _) => return OnStatus::Ignore,
        }
        OnStatus::Announce
    }

    fn queue(&mut self, assumed: Hold, record: Option<Record>) {
        self.lookup = Lookup::Unneeded;
        (self.phase, self.start) = match record {
            Some(Record { hold, start }) => (Phase::Held(hold), start),
            None => (Phase::Held(assumed), self.start),
        };
    }

    /// Applies the answer to a periodic inquiry into why the job waits.
    pub(super) fn handle_reason(&mut self, reason: Hold) {
        if let Phase::Held(hold) = &mut self.phase {
            *hold = reason;
        }
    }

    pub(super) fn handle_acceptance(&mut self) {
        self.has_reported = true;
    }

    pub(super) fn handle_item(&mut self) {
        (self.start, self.has_reported) = (None, true);
    }

    pub(super) fn handle_interrupt(&mut self) -> OnInterrupt {
        match self.ownership {
            Ownership::Shared => OnInterrupt::Detach,
            Ownership::Owned => {
                self.ownership = Ownership::Aborted;
                OnInterrupt::Abort
            }
            Ownership::Aborted => OnInterrupt::Exit,
        }
    }

    /// Returns whether to read the job's record before handling `status`, which omits delays.
    pub(super) fn needs_record(&self, status: JobState, is_created: Option<bool>) -> bool {
        let may_be_delayed = match (self.phase, self.lookup) {
            (Phase::Held(Hold::Batch), _) | (_, Lookup::Needed) => true,
            (_, Lookup::UnlessCreated) => is_created != Some(true),
            (_, Lookup::Unneeded) => false,
        };
        may_be_delayed && matches!(status, JobState::Waits { .. })
    }

    /// Returns the number of the first interrupt that has not been handled, from 1.
    pub(super) fn next_interrupt(&self) -> u32 {
        if self.is_aborted() { 2 } else { 1 }
    }

    pub(super) fn is_aborted(&self) -> bool {
        self.ownership == Ownership::Aborted
    }

    /// Returns whether the app has accepted the job, or has sent an item.
    pub(super) fn has_reported(&self) -> bool {
        self.has_reported
    }

    /// Returns the time until the job may start, unless that has come.
    pub(super) fn delay(&self, now: SystemTime) -> Option<Duration> {
        self.start?.duration_since(now).ok()
    }

    /// Returns whether the job waits for a batch or for its start time.
    pub(super) fn is_delayed(&self, now: SystemTime) -> bool {
        self.phase == Phase::Held(Hold::Batch) || self.delay(now).is_some()
    }

    /// Returns the time to add to the timeout.
    pub(super) fn expected_silence(&self, now: SystemTime) -> Duration {
        match self.timeout {
            Timeout::FromNow => Duration::ZERO,
            Timeout::FromStart => self.delay(now).unwrap_or_default(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Phase {
    /// Running, or without a status so far.
    Running,
    /// Queued or paused.
    Held(Hold),
}

/// What a held job waits for.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Hold {
    Batch,
    Other,
}

/// Whether to read the job's record when it is first queued.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Lookup {
    /// This call has asked it to wait for a batch, which may have finished.
    Needed,
    /// This call may have joined an existing job, which ignores its options.
    UnlessCreated,
    Unneeded,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Ownership {
    /// Other callers may use its key, so an interrupt never aborts it.
    Shared,
    Owned,
    /// Owned, and aborted by an interrupt.
    Aborted,
}

/// When the timeout begins to count.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Timeout {
    FromNow,
    /// This call has asked for a later start, and so expects silence until then.
    FromStart,
}

/// What a hub's record adds to the status of a queued job.
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub(super) hold: Hold,
    pub(super) start: Option<SystemTime>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
#[must_use]
pub(super) enum OnStatus {
    Ignore,
    RestartTimeout,
    /// Restart the timeout, and print the status.
    Announce,
}

#[derive(Debug, Clone, Copy, PartialEq)]
#[must_use]
pub(super) enum OnInterrupt {
    /// Abort the job, and keep following it.
    Abort,
    /// Print how to join the job again, and exit.
    Detach,
    Exit,
}

#[cfg(test)]
mod tests;
