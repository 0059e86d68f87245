//! The counter behind the deprecated `Options::memory`.
#![expect(unnameable_types, reason = "named only by their deprecated aliases")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A byte limit shared by many connections. Clones refer to the same budget.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct Budget {
    shared: Arc<Counter>,
}

#[derive(Debug)]
struct Counter {
    used: AtomicU64,
    limit: u64,
}

impl Budget {
    pub fn new(limit: u64) -> Self {
        Self {
            shared: Arc::new(Counter {
                used: AtomicU64::new(0),
                limit,
            }),
        }
    }

    pub const fn share(self) -> Share {
        Share {
            budget: self,
            bytes: 0,
        }
    }

    pub fn used(&self) -> u64 {
        self.shared.used.load(Ordering::Relaxed)
    }

    pub fn limit(&self) -> u64 {
        self.shared.limit
    }

    fn grow(&self, by: u64) -> bool {
        let grown = |used: u64| used.checked_add(by).filter(|&sum| sum <= self.shared.limit);
        self.shared
            .used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, grown)
            .is_ok()
    }
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(4 << 30)
    }
}

/// One holder's part of a budget, released on drop.
#[doc(hidden)]
#[derive(Debug)]
pub struct Share {
    budget: Budget,
    bytes: u64,
}

impl Share {
    /// Sets the size of this share. Returns `false` and changes nothing if the budget is too small.
    #[must_use]
    pub fn resize(&mut self, bytes: u64) -> bool {
        if bytes > self.bytes {
            if !self.budget.grow(bytes - self.bytes) {
                return false;
            }
        } else if bytes < self.bytes {
            self.budget
                .shared
                .used
                .fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
        true
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub const fn budget(&self) -> &Budget {
        &self.budget
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.budget
            .shared
            .used
            .fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
