//! The gateway and the hub as an operator runs them: each configuration key, at a start and at a reload.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

mod access;
mod backup;
mod certificates;
mod check;
mod format;
mod hub;
mod nats;
mod prometheus;
mod replicas;
mod scheduling;
mod settings;
mod standby;
mod support;
mod users;
