//! Refused connections, which stay open briefly so that the peer can read the refusal (specification, section 4.2).

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use crate::peer::PeerIo;

/// Oldest first. An entry expires when the tasks of its connection have ended.
#[derive(Default)]
pub(crate) struct Lingering(VecDeque<Weak<PeerIo>>);

impl Lingering {
    /// Adds a connection. Returns the oldest, which must be reset, if more than `max` are open.
    pub(crate) fn push(&mut self, io: &Arc<PeerIo>, max: usize) -> Option<Arc<PeerIo>> {
        self.0.retain(|io| io.strong_count() > 0);
        self.0.push_back(Arc::downgrade(io));
        if self.0.len() <= max {
            return None;
        }
        self.0.pop_front()?.upgrade()
    }
}
