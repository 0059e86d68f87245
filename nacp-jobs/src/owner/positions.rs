//! How much of a queue's positions is refreshed, and how often (specification, 15.2.3).

use std::time::Duration;

use crate::io::{Io, Timer};

/// Positions refreshed each time at the front of the queue, and further back.
pub const FRONT: usize = 32;
pub const SWEEP: usize = 96;

/// The shortest time between two refreshes of one queue's positions.
const INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub struct Throttle {
    is_closed: bool,
}

impl Throttle {
    /// Returns the positions of a `refresh`, unless the last was too recent. Call [`end`](Self::end) when `timer` fires.
    pub fn pass<T>(
        &mut self,
        io: &mut Io,
        refresh: impl FnOnce() -> Vec<T>,
        timer: impl FnOnce() -> Timer,
    ) -> Vec<T> {
        let places = (!self.is_closed).then(refresh).unwrap_or_default();
        if !places.is_empty() {
            self.is_closed = true;
            io.wake_after(INTERVAL, timer());
        }
        places
    }

    pub const fn end(&mut self) {
        self.is_closed = false;
    }
}
