//! Gateways that share their apps by a real NATS server.
#![expect(
    clippy::unwrap_used,
    reason = "a test that fails in its set-up has failed"
)]

mod chaos;
mod failover;
mod login;
mod process;
mod sharing;
mod support;
