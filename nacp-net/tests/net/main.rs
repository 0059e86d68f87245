//! Addresses, text files and handshakes, over loopback.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

mod addresses;
mod proxy;
mod slow;
mod streamable;
mod support;
mod text;
mod tls;
mod web;
