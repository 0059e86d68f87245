//! Tests each defence in `SECURITY.md`: scripted peers attack an app in a separate process while it
//! serves an honest one.
#![cfg(target_os = "linux")]
#![expect(
    clippy::unwrap_used,
    reason = "a test that fails in its set-up has failed"
)]
#![expect(
    clippy::print_stdout,
    reason = "what an attack costs stands in SECURITY.md"
)]

mod floods;
mod names;
mod support;
mod victim;
