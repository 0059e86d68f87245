//! Messages and payloads, through the public API.
#![expect(
    clippy::unwrap_used,
    reason = "what a test builds is good, or the test fails"
)]

mod compact;
mod decoding;
mod encoding;
mod foreign;
mod forms;
mod limits;
mod names;
mod numbers;
mod payloads;
mod properties;
mod registering;
mod support;
mod unknown_fields;
mod values;
mod writing;
