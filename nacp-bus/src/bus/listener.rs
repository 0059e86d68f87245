//! Registered callbacks, their ids and their panic reports.

use std::any::Any;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::{Event, Key};

/// Identifies a listener of an [`EventBus`](crate::EventBus).
///
/// A bus never reuses an id, and its ids sort in registration order. An id is meaningful only to the
/// bus that issued it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenerId(pub(super) Key);

impl fmt::Debug for ListenerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ListenerId").field(&self.0).finish()
    }
}

pub(super) type Callback<P> = dyn Fn(&Event<'_, P>) + Send + Sync;

/// A callback, and whether it may still be called.
pub(super) struct Listener<F: ?Sized> {
    is_live: AtomicBool,
    pub(super) kind: Kind,
    pub(super) callback: F,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Repeating,
    Once,
    /// It only buffers the event, and is called before the others.
    Stream,
}

impl<F> Listener<F> {
    pub(super) fn new(callback: F, kind: Kind) -> Self {
        Self {
            is_live: AtomicBool::new(true),
            kind,
            callback,
        }
    }
}

impl<F: ?Sized> Listener<F> {
    pub(super) fn is_live(&self) -> bool {
        self.is_live.load(Ordering::Acquire)
    }

    /// An emit that has not reached the listener yet does not call it any more.
    pub(super) fn retire(&self) {
        self.is_live.store(false, Ordering::Release);
    }
}

/// A panic that the bus caught in a listener.
#[derive(Clone, Copy, Debug)]
pub struct ListenerPanic<'a> {
    listener: ListenerId,
    name: &'a str,
    message: &'a str,
}

impl<'a> ListenerPanic<'a> {
    pub(super) fn new(listener: ListenerId, name: &'a str, payload: &'a (dyn Any + Send)) -> Self {
        Self {
            listener,
            name,
            message: message_of(payload),
        }
    }

    /// Returns the id of the listener that panicked.
    #[must_use]
    pub fn listener(&self) -> ListenerId {
        self.listener
    }

    /// Returns the name of the event that was being delivered.
    #[must_use]
    pub fn name(&self) -> &'a str {
        self.name
    }

    /// Returns the panic message.
    #[must_use]
    pub fn message(&self) -> &'a str {
        self.message
    }
}

fn message_of(payload: &(dyn Any + Send)) -> &str {
    if let Some(text) = payload.downcast_ref::<&'static str>() {
        text
    } else if let Some(text) = payload.downcast_ref::<String>() {
        text
    } else {
        "non-string panic payload"
    }
}
