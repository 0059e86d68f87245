//! One module for each command, with its arguments. Code that two commands need belongs elsewhere.

pub(crate) mod bench;
pub(crate) mod call;
pub(crate) mod check;
pub(crate) mod completions;
#[cfg(feature = "server")]
pub(crate) mod console;
pub(crate) mod decode;
pub(crate) mod delete;
#[cfg(feature = "server")]
pub(crate) mod demo;
pub(crate) mod emit;
pub(crate) mod explain;
#[cfg(feature = "server")]
pub(crate) mod gateway;
#[cfg(feature = "server")]
pub(crate) mod hub;
pub(crate) mod jobs;
#[cfg(feature = "server")]
pub(crate) mod keys;
pub(crate) mod logs;
pub(crate) mod ls;
pub(crate) mod man;
#[cfg(feature = "mcp")]
pub(crate) mod mcp;
pub(crate) mod ping;
pub(crate) mod priority;
pub(crate) mod probe;
pub(crate) mod proxy;
pub(crate) mod queues;
pub(crate) mod result;
pub(crate) mod results;
pub(crate) mod retry;
pub(crate) mod serve;
pub(crate) mod signal;
#[cfg(feature = "spool")]
pub(crate) mod spool;
pub(crate) mod start;
pub(crate) mod steer;
pub(crate) mod sub;
pub(crate) mod submit;
#[cfg(test)]
mod timeout_tests;
pub(crate) mod top;
pub(crate) mod watch;
#[cfg(feature = "server")]
pub(crate) mod work;
