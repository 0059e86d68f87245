//! The signals that wait for a handler.

use std::collections::VecDeque;

use nacp_link::Undelivered;
use nacp_proto::{Charge, Signal};
use thiserror::Error;

/// Why a handler should stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Interrupted {
    /// A caller or an operator aborted the job.
    #[error("told to end")]
    Aborted,
    /// The result is no longer wanted from this run.
    #[error("cancelled: {0}")]
    Cancelled(Undelivered),
}

/// The unread signals of a job.
///
/// Signals have been acknowledged, so input is never dropped. Its sender is charged until it is read.
#[derive(Debug, Default)]
pub struct Mailbox(VecDeque<(Signal, Option<Charge>)>);

impl Mailbox {
    /// Bytes charged for a signal, beside its payload.
    #[doc(hidden)]
    pub const COST: u64 = size_of::<(Signal, Charge)>() as u64;

    /// Appends a signal. Of consecutive unread pauses and resumes, only the first and the last are kept.
    pub fn push(&mut self, signal: Signal, charge: Option<Charge>) {
        let toggles = |signal: &Signal| matches!(signal, Signal::Pause | Signal::Resume);
        let last = self.0.iter().rev().take(2);
        if toggles(&signal) && last.filter(|(signal, _)| toggles(signal)).count() == 2 {
            self.0.pop_back();
        }
        self.0.push_back((signal, charge));
    }

    #[doc(hidden)]
    pub fn front(&self) -> Option<&Signal> {
        self.0.front().map(|(signal, _)| signal)
    }

    #[doc(hidden)]
    pub fn retain_input(&mut self) {
        self.0
            .retain(|(signal, _)| matches!(signal, Signal::Normal(_)));
    }

    /// Removes the oldest signal.
    pub fn pop(&mut self) -> Option<Signal> {
        self.0.pop_front().map(|(signal, _)| signal)
    }
}
