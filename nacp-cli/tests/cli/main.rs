//! End-to-end tests of the binary.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod bad_peers;
mod batches;
mod bench;
mod codes;
#[cfg(target_os = "linux")]
mod console;
mod control;
mod decode;
mod demo;
mod dependencies;
#[cfg(unix)]
mod descriptors;
mod durable;
mod emit;
mod events;
mod every;
#[cfg(unix)]
mod examples;
mod explain;
mod foreign;
mod gateway;
mod health;
mod help;
mod history;
mod hosts;
mod http_proxy;
#[cfg(unix)]
mod hub_guide;
mod input;
#[cfg(unix)]
mod interrupts;
mod job_keys;
#[cfg(unix)]
mod lifecycle_guide;
mod mcp_streams;
mod mcp_tasks;
mod monitors;
#[cfg(unix)]
mod non_blocking;
mod operating;
mod others;
mod passwords;
mod pipes;
#[cfg(unix)]
mod port_checks;
mod proxy;
mod refusals;
mod scheduling;
mod screens;
mod serve;
#[cfg(unix)]
mod service_output;
mod spool;
mod streamable;
mod streams;
mod support;
mod talk;
mod tls;
mod top;
mod unknown_parameters;
mod usage;
mod waiting;
mod watch;
#[cfg(windows)]
mod windows;
#[cfg(unix)]
mod work;
