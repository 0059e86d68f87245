//! The jobs whose callers may be about to return, so that a part still waits for them (specification, 15.2.8).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use hashbrown::HashMap;

use crate::ids::JobId;
use crate::io::{Io, Timer};

/// Covers a redial at the default backoff, and the resubmission.
const AFTER_LOSS: Duration = Duration::from_secs(10);

/// A caller may first have to notice that the previous process is gone.
const AFTER_RESTART: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Absences {
    /// The highest of the restored jobs, and until when they are all included.
    restored: Option<(JobId, Instant)>,
    until: HashMap<JobId, Instant>,
    /// In the order of their ends. A job's earlier entries no longer count.
    ends: VecDeque<(Instant, JobId)>,
}

impl Absences {
    pub(super) fn contains(&self, job: JobId) -> bool {
        self.restored.is_some_and(|(last, _)| job <= last) || self.until.contains_key(&job)
    }

    pub(super) fn note_restart(&mut self, io: &mut Io, last: JobId) {
        self.restored = Some((last, io.after(AFTER_RESTART)));
        io.wake_after(AFTER_RESTART, Timer::Absence);
    }

    pub(super) fn note_loss(&mut self, io: &mut Io, job: JobId) {
        let end = io.after(AFTER_LOSS);
        if self.until.insert(job, end) != Some(end) {
            self.ends.push_back((end, job));
            io.wake_after(AFTER_LOSS, Timer::Absence);
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.restored.take_if(|(_, end)| *end <= now);
        while let Some((end, job)) = self.ends.pop_front_if(|(end, _)| *end <= now) {
            if self.until.get(&job) == Some(&end) {
                self.until.remove(&job);
            }
        }
    }
}
