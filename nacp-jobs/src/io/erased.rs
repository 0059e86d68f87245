//! A purpose or a timer of the hub, whose types only `nacp-hub` knows.

use std::any::Any;
use std::cmp::Ordering;
use std::fmt::Debug;
use std::sync::Arc;

/// Sorts as its value does, so that timers with one deadline fire in a fixed order.
#[derive(Debug, Clone)]
pub struct Erased(Arc<dyn Ordered>);

impl Erased {
    pub fn new(value: impl Any + Debug + Ord + Send + Sync) -> Self {
        Self(Arc::new(value))
    }

    pub fn get<T: Any>(&self) -> Option<&T> {
        (&*self.0 as &dyn Any).downcast_ref()
    }
}

trait Ordered: Any + Debug + Send + Sync {
    fn compare(&self, other: &Erased) -> Ordering;
}

impl<T: Any + Debug + Ord + Send + Sync> Ordered for T {
    fn compare(&self, other: &Erased) -> Ordering {
        Some(self).cmp(&other.get())
    }
}

impl Ord for Erased {
    fn cmp(&self, other: &Self) -> Ordering {
        (*self.0).compare(other)
    }
}

impl PartialOrd for Erased {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Erased {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Erased {}
