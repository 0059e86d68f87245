//! Compatibility with released versions. `README.md` in this directory lists all checks.
#![cfg(test)]

mod hub;
#[cfg(target_os = "linux")]
#[path = "../../nacp-transport-tcp/tests/it/port.rs"]
mod port;
mod store;
