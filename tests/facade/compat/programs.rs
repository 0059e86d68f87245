//! Examples and README programs of 0.1.0, byte for byte. They must keep compiling; do not edit them.
#![expect(dead_code, reason = "compiled, not run")]

mod gateway;
mod long_task;
#[rustfmt::skip]
mod readme;
mod subscribe;
mod two_peers;
