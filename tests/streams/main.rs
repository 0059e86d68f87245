//! Streams through the public API (specification, section 17). All but [`computing`] run in virtual time.

mod computing;
mod control;
mod distance;
mod endings;
mod flow;
mod path;
mod peers;
mod reconnects;
mod sinks;
mod support;
