//! A handle for listeners that use their own bus.

use std::fmt;
use std::sync::Weak;

use super::{EventBus, Shared};

/// A handle that does not keep its bus alive, returned by [`EventBus::downgrade`].
///
/// A listener that holds a clone of its own bus keeps the bus and all its listeners alive until it is removed. Give it this
/// handle instead:
///
/// ```
/// use nacp_bus::{EventBus, Pattern};
///
/// let bus = EventBus::<u32>::new();
/// let weak = bus.downgrade();
/// bus.listen(&Pattern::parse("order:paid")?, move |event| {
///     if let Some(bus) = weak.upgrade() {
///         bus.emit("order:ready", event.payload());
///     }
/// });
/// # Ok::<(), nacp_bus::PatternError>(())
/// ```
pub struct WeakBus<P>(pub(super) Weak<Shared<P>>);

impl<P> WeakBus<P> {
    /// Returns the bus, or `None` once its last [`EventBus`] has been dropped. It always succeeds during an emit on that bus.
    #[must_use]
    pub fn upgrade(&self) -> Option<EventBus<P>> {
        self.0.upgrade().map(|shared| EventBus { shared })
    }
}

impl<P> Clone for WeakBus<P> {
    fn clone(&self) -> Self {
        Self(Weak::clone(&self.0))
    }
}

impl<P> fmt::Debug for WeakBus<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WeakBus").finish_non_exhaustive()
    }
}
