//! Machines that are created when they are first needed.

use std::sync::LazyLock;

/// A machine that its first use creates. Connecting and calling avoid that with [`LazyLock::get_mut`], since a new machine would
/// ignore their events.
pub(super) type Lazy<T> = LazyLock<Box<T>, Box<dyn FnOnce() -> Box<T> + Send>>;

pub(super) fn lazy<T>(create: impl FnOnce() -> T + Send + 'static) -> Lazy<T> {
    LazyLock::new(Box::new(|| Box::new(create())))
}
