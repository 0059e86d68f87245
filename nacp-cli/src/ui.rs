//! The terminal: output, progress, keys and interrupts.

pub(crate) mod blocking;
pub(crate) mod cleanup;
pub(crate) mod confirm;
pub(crate) mod depth;
pub(crate) mod interrupt;
pub(crate) mod keys;
pub(crate) mod latency;
pub(crate) mod meter;
pub(crate) mod missed;
pub(crate) mod output;
pub(crate) mod running_time;
pub(crate) mod stdio;
pub(crate) mod typed_options;
