use std::fmt;
use std::sync::Arc;

/// Checks whether the credentials that a peer presented to the transport are still trusted, for example after
/// the CA has been replaced. The default always holds.
#[derive(Clone, Default)]
pub struct Validity(Option<Arc<dyn Fn() -> bool + Send + Sync>>);

impl Validity {
    /// Wraps a check, which must not block.
    pub fn new(check: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(check)))
    }

    /// Returns whether the credentials are still trusted.
    pub fn holds(&self) -> bool {
        self.0.as_ref().is_none_or(|check| check())
    }
}

impl fmt::Debug for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Validity").finish_non_exhaustive()
    }
}
