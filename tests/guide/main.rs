//! Checks the guide's reference pages against the library.
#![expect(clippy::unwrap_used, reason = "a failing test should show where")]

mod configuration;
mod delivery;
#[path = "../facade/faults.rs"]
#[expect(dead_code, reason = "shared with the facade tests")]
mod faults;
#[path = "../facade/wire.rs"]
#[expect(dead_code, reason = "shared with the facade tests")]
mod wire;
