//! The errors of calls, handlers, events and streams.

pub(crate) mod checkpoint;
pub(crate) mod connect;
pub(crate) mod event;
pub(crate) mod handler;
pub(crate) mod method;
pub(crate) mod request;
pub(crate) mod send;
pub(crate) mod stream;
pub(crate) mod typed;
