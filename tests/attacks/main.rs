//! Tests each defence in `SECURITY.md`: scripted peers attack an app in a separate process while it
//! serves an honest one.
#![cfg(target_os = "linux")]
#![expect(
    clippy::print_stdout,
    reason = "what an attack costs stands in SECURITY.md"
)]

mod floods;
mod names;
mod support;
mod victim;
