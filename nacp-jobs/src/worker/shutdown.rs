//! How far the worker has shut down, and who waits for that.

use nacp_link::{Answer, Token};

use crate::failure::Failure;
use crate::io::Io;

#[derive(Debug, Default)]
pub(super) struct Shutdown {
    phase: Phase,
    idle_waiters: Vec<Token>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Serving,
    /// No more jobs start.
    Draining,
    Terminated,
    /// Terminated, and a write has failed since.
    Abandoned,
}

impl Shutdown {
    pub(super) fn is_serving(&self) -> bool {
        self.phase == Phase::Serving
    }

    pub(super) const fn has_terminated(&self) -> bool {
        matches!(self.phase, Phase::Terminated | Phase::Abandoned)
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.phase == Phase::Abandoned
    }

    /// Refuses a job unless it could start.
    pub(super) fn check_serving(&self) -> Result<(), Answer> {
        self.is_serving().then_some(()).ok_or_else(shutting_down)
    }

    /// Starts no more jobs.
    pub(super) fn close(&mut self) {
        if self.phase == Phase::Serving {
            self.phase = Phase::Draining;
        }
    }

    pub(super) const fn handle_terminated(&mut self) {
        self.phase = Phase::Terminated;
    }

    /// Returns whether the store must be abandoned, because no timer is left to retry the write.
    pub(super) fn handle_write_failed(&mut self) -> bool {
        let is_final = self.phase == Phase::Terminated;
        if is_final {
            self.phase = Phase::Abandoned;
        }
        is_final
    }

    pub(super) fn wait_idle(&mut self, token: Token) {
        self.idle_waiters.push(token);
    }

    pub(super) const fn has_idle_waiters(&self) -> bool {
        !self.idle_waiters.is_empty()
    }

    pub(super) fn handle_idle(&mut self, io: &mut Io) {
        for token in self.idle_waiters.drain(..) {
            io.settle(token, Ok(()));
        }
    }
}

pub(super) fn shutting_down() -> Answer {
    Failure::new("the worker is shutting down and starts no more jobs")
        .draining()
        .rejected()
}
