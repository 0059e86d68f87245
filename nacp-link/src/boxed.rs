//! A box for the node's large parts.

use std::fmt;
use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};

/// A box whose content is dropped by a single function.
///
/// The compiler copies the code that drops a `Box` into every codegen unit that can drop its owner, also in other crates. For a
/// node's links and peers, that is tens of kilobytes each time. It does not look inside a `ManuallyDrop`.
pub(crate) struct Boxed<T>(ManuallyDrop<Option<Box<T>>>);

const FULL: &str = "only dropping empties the box";

impl<T> Boxed<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(ManuallyDrop::new(Some(Box::new(value))))
    }
}

impl<T> Drop for Boxed<T> {
    #[inline(never)]
    fn drop(&mut self) {
        *self.0 = None;
    }
}

impl<T> Deref for Boxed<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.0.as_deref().expect(FULL)
    }
}

impl<T> DerefMut for Boxed<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_deref_mut().expect(FULL)
    }
}

impl<T: fmt::Debug> fmt::Debug for Boxed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;

    #[test]
    fn dropping_the_box_drops_its_content() {
        let shared = Rc::new(());
        let boxed = Boxed::new(Rc::clone(&shared));
        assert_eq!(Rc::strong_count(&boxed), 2);
        drop(boxed);
        assert_eq!(Rc::strong_count(&shared), 1);
    }
}
