//! When a dialler leaves a draining app to look for its successor (specification, 4.10).

use std::time::{Duration, Instant};

use nacp_proto::Response;

use crate::answer::is_from_drain;

/// The first and the longest wait between two departures. The link stays online meanwhile, since the app may still serve calls.
const WAIT: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(4));

/// A departure so long after the last one belongs to another drain.
const QUIET: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Drain {
    stage: Stage,
    /// When the link has last left, and how long it then waits.
    last: Option<(Instant, Duration)>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The present connection is kept, whatever the app says.
    #[default]
    Staying,
    /// The connection may be closed, but the app has shown no drain on it.
    Willing,
    /// The app drains. The link leaves once it is idle, and not before this time.
    Due(Instant),
    /// It has left, and has not been online since.
    Left,
}

impl Drain {
    /// Allows leaving the present connection.
    pub(super) fn allow(&mut self) {
        if self.stage == Stage::Staying {
            self.stage = Stage::Willing;
        }
    }

    pub(super) fn handle_response(&mut self, now: Instant, response: &Response) {
        if self.stage == Stage::Willing && is_from_drain(response) {
            self.stage = Stage::Due(self.last.map_or(now, |(at, wait)| at + wait));
        }
    }

    /// Returns from when on an idle link leaves.
    pub(super) const fn due(&self) -> Option<Instant> {
        let Stage::Due(at) = self.stage else {
            return None;
        };
        Some(at)
    }

    pub(super) fn leave(&mut self, now: Instant) {
        let recent = self.last.filter(|(at, _)| now < *at + QUIET);
        let wait = recent.map_or(WAIT.0, |(_, wait)| (2 * wait).min(WAIT.1));
        (self.stage, self.last) = (Stage::Left, Some((now, wait)));
    }

    pub(super) fn has_left(&self) -> bool {
        self.stage == Stage::Left
    }

    /// Forgets what has held for the previous connection.
    pub(super) const fn handle_online(&mut self) {
        self.stage = Stage::Staying;
    }
}
