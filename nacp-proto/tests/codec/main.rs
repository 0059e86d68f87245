//! Messages, payloads and frames, through the public API.
#![expect(
    clippy::unwrap_used,
    reason = "what a test builds is good, or the test fails"
)]

mod account;
mod compact;
mod decoding;
mod deflate;
mod encoding;
mod foreign;
mod forms;
mod frames;
mod golden;
mod limits;
mod names;
mod numbers;
mod payloads;
mod properties;
mod reassembly;
mod received;
mod registering;
mod support;
mod unknown_fields;
mod values;
mod writing;
