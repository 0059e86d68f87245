//! The argument of a callback and the result of an emit.

/// An event, as passed to a listener.
#[derive(Debug)]
pub struct Event<'a, P> {
    name: &'a str,
    payload: &'a P,
}

impl<'a, P> Event<'a, P> {
    pub(super) fn new(name: &'a str, payload: &'a P) -> Self {
        Self { name, payload }
    }

    /// Returns the event's name.
    #[must_use]
    pub fn name(&self) -> &'a str {
        self.name
    }

    /// Returns the event's payload.
    #[must_use]
    pub fn payload(&self) -> &'a P {
        self.payload
    }
}

impl<P> Clone for Event<'_, P> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<P> Copy for Event<'_, P> {}

/// The number of listeners that an emit called.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Emitted {
    called: usize,
    panicked: usize,
}

impl Emitted {
    pub(super) fn count(&mut self, was_called: bool) {
        self.called += usize::from(was_called);
    }

    pub(super) fn count_panic(&mut self) {
        self.called += 1;
        self.panicked += 1;
    }

    /// Returns the number of listeners called, including those that panicked.
    #[must_use]
    pub fn called(self) -> usize {
        self.called
    }

    /// Returns the number of listeners that panicked.
    #[must_use]
    pub fn panicked(self) -> usize {
        self.panicked
    }
}
