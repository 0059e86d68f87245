//! Gateways that share their apps by a real NATS server.
#![expect(
    clippy::unwrap_used,
    reason = "a test that fails in its set-up has failed"
)]

mod chaos;
#[path = "../../../nacp-link/tests/support/dice.rs"]
#[expect(dead_code, reason = "the simulation uses the rest")]
mod dice;
mod failover;
#[path = "../../../nacp-transport-tcp/tests/it/port.rs"]
mod port;
mod process;
mod server;
mod sharing;
mod support;
