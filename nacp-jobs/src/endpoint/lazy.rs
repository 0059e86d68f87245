//! Machines that are created when they are first needed.

use std::sync::LazyLock;

use crate::calling::caller::{Caller, CallerInputs};

/// A machine that its first use creates. Connecting and calling avoid that with [`LazyLock::get_mut`], since a new machine would
/// ignore their events.
pub(super) type Lazy<T> = LazyLock<Box<T>, Box<dyn FnOnce() -> Box<T> + Send>>;

pub(super) fn lazy<T>(create: impl FnOnce() -> T + Send + 'static) -> Lazy<T> {
    LazyLock::new(Box::new(|| Box::new(create())))
}

/// The caller is created by a command. Unlike the worker and the streams, it has nothing to answer before that.
#[derive(Debug, Default)]
pub(super) struct LazyCaller(Option<Box<dyn CallerInputs>>);

impl LazyCaller {
    /// Creates the caller if necessary. Routing must not call this, or every program would link it.
    pub(super) fn get(&mut self) -> &mut Caller {
        self.0
            .get_or_insert_with(|| Box::new(Caller::default()))
            .commands()
    }

    pub(super) fn existing(&mut self) -> Option<&mut Caller> {
        Some(self.inputs()?.commands())
    }

    pub(super) fn inputs(&mut self) -> Option<&mut (dyn CallerInputs + 'static)> {
        self.0.as_deref_mut()
    }
}
