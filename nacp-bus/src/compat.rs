//! The deprecated API of 0.1.
#![expect(deprecated, reason = "deprecated items refer to each other")]

mod subscriptions;

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::{Emitted, EventBus, Pattern};

pub use subscriptions::{InsertError, Subscriptions};

impl Pattern {
    /// Returns whether the pattern matches the leading segments of `name`.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "compare `segments` with the name")]
    #[must_use]
    pub fn matches_prefix_of(&self, name: &str) -> bool {
        let end = name.match_indices(':').nth(self.segments().count() - 1);
        self.matches(end.map_or(name, |(end, _)| &name[..end]))
    }

    /// Returns whether this pattern matches every name that `other` matches.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `matches(other.as_str())`")]
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.matches(other.as_str())
    }

    /// Returns whether this pattern matches the leading segments of every name that `other` matches.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "compare the `segments` of both patterns")]
    #[must_use]
    pub fn covers_prefix_of(&self, other: &Self) -> bool {
        self.matches_prefix_of(other.as_str())
    }
}

impl<P> EventBus<P> {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `has_listener` or `emit_with`")]
    #[must_use]
    pub fn interest(&self, name: &str) -> Interest<P> {
        Interest {
            bus: self.clone(),
            name: name.into(),
            cached: AtomicU64::new(u64::MAX),
        }
    }
}

/// Caches whether a name has a listener, until the listeners change. Keeps the bus alive.
#[doc(hidden)]
#[deprecated(
    since = "0.2.1",
    note = "use `EventBus::has_listener` and `EventBus::version`"
)]
pub struct Interest<P> {
    bus: EventBus<P>,
    name: Box<str>,
    /// The bus version, shifted left, with the result in the lowest bit.
    cached: AtomicU64,
}

impl<P> Interest<P> {
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    #[must_use]
    pub fn exists(&self) -> bool {
        // Reading the version first means that a concurrent change invalidates this result.
        let version = self.bus.version();
        let cached = self.cached.load(Ordering::Relaxed);
        if cached >> 1 == version {
            return cached & 1 == 1;
        }
        let exists = self.bus.has_listener(&self.name);
        self.cached
            .store(version << 1 | u64::from(exists), Ordering::Relaxed);
        exists
    }

    pub fn emit_with(&self, payload: impl FnOnce() -> P) -> Emitted {
        if self.exists() {
            self.bus.emit_with(&self.name, payload)
        } else {
            Emitted::default()
        }
    }
}

impl<P> fmt::Debug for Interest<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Interest")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}
