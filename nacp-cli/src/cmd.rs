//! The implementation of each command.

pub(crate) mod bench;
pub(crate) mod call;
pub(crate) mod check;
pub(crate) mod console;
pub(crate) mod decode;
pub(crate) mod demo;
pub(crate) mod emit;
pub(crate) mod explain;
pub(crate) mod gateway;
pub(crate) mod generate;
pub(crate) mod hub;
pub(crate) mod jobs;
pub(crate) mod keys;
pub(crate) mod ls;
pub(crate) mod mcp;
mod offers;
pub(crate) mod ping;
pub(crate) mod probe;
pub(crate) mod proxy;
pub(crate) mod serve;
pub(crate) mod sub;
pub(crate) mod top;
pub(crate) mod watch;
pub(crate) mod work;
