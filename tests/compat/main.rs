//! Compatibility with released versions. `README.md` in this directory lists all checks.
#![cfg(test)]

mod hub;
mod store;
