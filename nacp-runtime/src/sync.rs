//! The locks, queues and wakers that the other modules are built from. None of them knows the protocol.

pub(crate) mod mutex;
pub(crate) mod per_caller;
pub(crate) mod queue;
pub(crate) mod waiters;
pub(crate) mod wakes;
pub(crate) mod watched;
