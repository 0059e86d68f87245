//! The period in which restored jobs may run before the app has connected (specification, 15.4.7).

use std::time::{Duration, Instant};

use crate::effect::Effect;
use crate::io::{Alarm, Io, Timer, after};

const SHORTEST: Duration = Duration::from_secs(10);
const LONGEST: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub(super) struct Startup {
    since: Option<Instant>,
    connecting: usize,
    alarm: Alarm,
}

impl Startup {
    pub(super) const fn is_active(&self) -> bool {
        self.since.is_some()
    }

    pub(super) fn begin(&mut self, io: &mut Io) {
        self.since = Some(io.now);
        self.update(io);
    }

    pub(super) fn handle_connecting(&mut self, io: &mut Io, has_begun: bool) {
        self.connecting = self
            .connecting
            .saturating_add_signed(if has_begun { 1 } else { -1 });
        self.update(io);
    }

    pub(super) fn update(&mut self, io: &mut Io) {
        let Some(since) = self.since else {
            return;
        };
        let end = after(
            since,
            if self.connecting > 0 {
                LONGEST
            } else {
                SHORTEST
            },
        );
        self.since.take_if(|_| end <= io.now);
        io.set(&mut self.alarm, Timer::Routes, self.since.map(|_| end));
        io.emit(Effect::RoutesChanged);
    }
}
