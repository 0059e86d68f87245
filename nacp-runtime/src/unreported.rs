//! Lets the next holder of the driver's lock report a write to the node, so that the writer need not lock again.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use nacp_proto::Accepted;

use crate::clock::now;

/// A slot for one connection's last write. It is open from one holder of the driver's lock to the next.
#[derive(Default)]
pub(crate) struct Unreported(Mutex<Slot>);

#[derive(Default)]
struct Slot {
    is_open: bool,
    write: Option<(Instant, Accepted)>,
}

impl Unreported {
    pub(crate) fn open(&self) {
        self.lock().is_open = true;
    }

    /// Returns `accepted` if the writer must report it itself.
    pub(crate) fn leave(&self, accepted: Accepted) -> Option<Accepted> {
        let mut slot = self.lock();
        if !std::mem::take(&mut slot.is_open) {
            return Some(accepted);
        }
        slot.write = Some((now(), accepted));
        None
    }

    /// Returns the write that was left, with its time.
    pub(crate) fn close(&self) -> Option<(Instant, Accepted)> {
        std::mem::take(&mut *self.lock()).write
    }

    fn lock(&self) -> MutexGuard<'_, Slot> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const fn bulk(bulk: u64) -> Accepted {
        Accepted { control: 0, bulk }
    }

    #[tokio::test(start_paused = true)]
    async fn one_write_is_left_with_its_own_time() {
        let (slot, written) = (Unreported::default(), now());
        slot.open();
        assert_eq!(slot.leave(bulk(1)), None);
        assert_eq!(slot.leave(bulk(2)), Some(bulk(2)));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(slot.close(), Some((written, bulk(1))));
        assert_eq!(slot.close(), None);
    }

    #[test]
    fn a_write_that_ends_after_the_next_lock_is_reported_by_its_writer() {
        let slot = Unreported::default();
        slot.open();
        assert_eq!(slot.close(), None);
        assert_eq!(slot.leave(bulk(1)), Some(bulk(1)));
    }
}
