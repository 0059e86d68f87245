//! How long a hub keeps outcomes (specification, 16.1.7).

use std::time::Duration;

use nacp_jobs::io::Io;
use nacp_jobs::owner::uptime::{Boots, Uptime};

use crate::awaited::HubTimer;

/// Lets callers return for their outcomes after an outage, or an operator notice a wrong clock.
const RESTART_GRACE: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct Retention {
    period: Duration,
    uptime: Uptime,
}

impl Retention {
    /// `outcomes` has the boot and the date of each stored outcome.
    pub(crate) fn new(
        io: &Io,
        period: Duration,
        boots: Boots,
        outcomes: impl Iterator<Item = (u32, u64)>,
    ) -> Self {
        Self {
            period,
            uptime: Uptime::new(io.now, period, boots, outcomes),
        }
    }

    pub(crate) const fn boot(&self) -> u32 {
        self.uptime.boot
    }

    /// Returns how much longer a stored outcome is kept. The wall clock may have stepped since it was written.
    pub(crate) fn remaining(&self, boot: u32, finished_at: u64, date: u64) -> Duration {
        let age = Duration::from_millis(date.saturating_sub(finished_at));
        let left = self.period.saturating_sub(age).max(RESTART_GRACE);
        left.min(self.uptime.remaining(boot))
    }

    pub(crate) fn boots(&self, io: &Io) -> Boots {
        self.uptime.boots(io.now)
    }

    /// Sets the timer at which the [boots](Self::boots) are to be stored.
    pub(crate) fn schedule_save(&self, io: &mut Io) {
        if let Some(at) = self.uptime.next_save(io.now) {
            io.wake_after(at - io.now, HubTimer::Uptime.into());
        }
    }
}
