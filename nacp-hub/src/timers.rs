//! A hub's two standing timers, and for how long its process has been frozen or its store has failed.

use std::time::{Duration, Instant};

use nacp_jobs::io::{Alarm, Io};

use crate::awaited::HubTimer;
use crate::clock::{Clock, STALL};
use crate::config::TICKS;

#[derive(Debug, Default)]
pub(crate) struct Timers {
    deadline: Alarm,
    tick: Alarm,
    ticks: u32,
    /// When the hub last acted, and when its next timer is due.
    idle: Option<(u64, u64)>,
    store_failing_since: Option<u64>,
}

impl Timers {
    /// Sets the next deadline, and the next tick unless one is to come.
    pub(crate) fn set(
        &mut self,
        io: &mut Io,
        clock: &Clock,
        deadline: Option<Instant>,
        tick: Option<Duration>,
    ) {
        io.set(&mut self.deadline, HubTimer::Deadline.into(), deadline);
        if let Some(tick) = tick.filter(|_| !self.tick.is_set()) {
            let at = io.after(tick);
            io.set(&mut self.tick, HubTimer::Tick.into(), Some(at));
        }
        let expected = deadline.into_iter().chain(self.tick.deadline()).min();
        let wait = expected.map(|at| at.saturating_duration_since(io.now));
        self.idle = wait.map(|wait| (clock.now(io), clock.after(io, wait)));
    }

    /// Counts a tick, and returns whether it completes a lease period.
    pub(crate) fn handle_tick(&mut self, io: &mut Io) -> bool {
        io.set(&mut self.tick, HubTimer::Tick.into(), None);
        self.ticks = (self.ticks + 1) % TICKS;
        self.ticks == 0
    }

    /// If the store has just recovered, returns for how many milliseconds it has failed.
    pub(crate) fn take_store_outage(&mut self, now: u64, is_failing: bool) -> Option<u64> {
        if is_failing {
            self.store_failing_since.get_or_insert(now);
            return None;
        }
        Some(now - self.store_failing_since.take()?)
    }

    /// If a timer is late, returns the milliseconds since the hub last acted.
    pub(crate) fn take_stall(&mut self, now: u64) -> Option<u64> {
        let (since, expected) = self.idle.take()?;
        (now > expected.saturating_add(STALL)).then(|| now - since)
    }
}
