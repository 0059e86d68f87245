//! Checks the guide's reference pages against the library.
#![expect(clippy::unwrap_used, reason = "a failing test should show where")]

mod configuration;
mod delivery;
