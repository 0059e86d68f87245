//! Checks the guide's reference pages against the library.

mod configuration;
mod delivery;
