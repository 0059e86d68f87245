//! Keeps a request that middleware has shed from also reaching its handler, perhaps as a clone in another task.

use std::sync::atomic::{AtomicU8, Ordering};

const ENTERED: u8 = 1;
const SHED: u8 = 2;
const CLOSED: u8 = 4;

#[derive(Debug, Default)]
pub(crate) struct Gate(AtomicU8);

impl Gate {
    /// Returns whether the handler may run.
    pub(crate) fn enter(&self) -> bool {
        self.0.fetch_or(ENTERED, Ordering::AcqRel) & CLOSED == 0
    }

    pub(crate) fn is_entered(&self) -> bool {
        self.0.load(Ordering::Acquire) & ENTERED != 0
    }

    /// It stays open, since outer middleware may try again.
    pub(crate) fn set_shed(&self) {
        self.0.fetch_or(SHED, Ordering::AcqRel);
    }

    /// Closes the gate if the request was shed. Returns whether it was, and has reached the handler nevertheless.
    pub(crate) fn close_if_shed(&self) -> bool {
        self.0.load(Ordering::Acquire) & SHED != 0
            && self.0.fetch_or(CLOSED, Ordering::AcqRel) & ENTERED != 0
    }
}
