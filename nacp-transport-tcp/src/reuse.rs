use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A buffer that is filled and emptied again and again.
pub(crate) trait Reuse {
    /// Lets go of half of an empty buffer if its last use needed less than an eighth of it, so that
    /// a connection that was busy once does not hold on to the memory.
    fn relax(&mut self, needed: usize);
}

/// A buffer of so many items stays as it is.
const KEPT: usize = 32;

impl<T> Reuse for Vec<T> {
    #[inline]
    fn relax(&mut self, needed: usize) {
        if is_loose(self.capacity(), needed) {
            self.shrink_to(self.capacity() / 2);
        }
    }
}

impl<T> Reuse for VecDeque<T> {
    #[inline]
    fn relax(&mut self, needed: usize) {
        if is_loose(self.capacity(), needed) {
            self.shrink_to(self.capacity() / 2);
        }
    }
}

const fn is_loose(capacity: usize, needed: usize) -> bool {
    capacity > KEPT && needed < capacity / 8
}

/// A connection with so many reads in one period keeps its read buffers until the period ends.
const BUSY_READS: u32 = 64;
const BUSY_PERIOD: Duration = Duration::from_millis(100);

/// Recognises a connection that reads so often that allocating for each read would matter.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    period_end: Option<Instant>,
    reads: u32,
}

impl Activity {
    pub(crate) fn note_read(&mut self, now: Instant) {
        if self.period_end.is_none_or(|end| end <= now) {
            (self.period_end, self.reads) = (Some(now + BUSY_PERIOD), 0);
        }
        self.reads = self.reads.saturating_add(1);
    }

    pub(crate) fn busy_until(&self) -> Option<Instant> {
        self.period_end.filter(|_| self.reads >= BUSY_READS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_busy_from_its_64th_read_to_the_end_of_the_period() {
        let (start, mut activity) = (tokio::time::Instant::now().into_std(), Activity::default());
        (0..63).for_each(|_| activity.note_read(start));
        assert_eq!(activity.busy_until(), None);
        activity.note_read(start);
        assert_eq!(activity.busy_until(), Some(start + BUSY_PERIOD));
        activity.note_read(start + BUSY_PERIOD);
        assert_eq!(activity.busy_until(), None);
    }
}
