//! Examples and README programs of 0.1.0, byte for byte. They must keep compiling; do not edit them.
#![expect(dead_code, reason = "compiled, not run")]
#![expect(
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "user programs"
)]

mod gateway;
mod long_task;
#[rustfmt::skip]
mod readme;
#[rustfmt::skip]
mod readme_bus;
#[rustfmt::skip]
mod readme_link;
#[rustfmt::skip]
mod readme_tcp;
mod subscribe;
mod two_peers;
