//! Turns requests, handler calls and store results into operations of the parts and transitions of the jobs.

mod admission;
mod attempts;
mod control;
mod deletion;
mod handlers;
#[cfg(feature = "http")]
mod http;
mod persistence;
mod shutdown;

pub(crate) use deletion::Deletion;
