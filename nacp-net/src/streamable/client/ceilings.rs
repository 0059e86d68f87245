//! Remembers the size of a POST that a server has refused, which the link's replay would otherwise reach in every session.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::url::SocketUrl;

/// Beyond it, all are forgotten, which costs each server one more session.
const MAX_SERVERS: usize = 1024;

/// Clones share what they learn.
#[derive(Debug, Clone, Default)]
pub(super) struct Ceilings(Arc<Mutex<HashMap<SocketUrl, usize>>>);

impl Ceilings {
    /// Returns the bytes that a POST to `url` must not exceed, if it has refused more.
    pub(super) fn get(&self, url: &SocketUrl) -> Option<usize> {
        self.lock().get(url).copied()
    }

    /// Notes that a POST of `size` bytes has got the status 413.
    pub(super) fn handle_refused(&self, url: &SocketUrl, size: usize) {
        let mut all = self.lock();
        if all.len() >= MAX_SERVERS {
            all.clear();
        }
        all.insert(url.clone(), size / 2);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<SocketUrl, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
