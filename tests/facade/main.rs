//! The facade over both transports, and over a network that breaks.
#![expect(
    clippy::unwrap_used,
    reason = "a test that fails in its set-up has failed"
)]

#[macro_use]
mod support;

mod addresses;
mod backpressure;
mod bad_input;
mod budget;
mod bulk;
mod calls;
mod capacity;
mod compat;
mod computing;
mod contracts;
mod dropped_calls;
mod ending;
mod feedback;
mod forms;
mod frames;
mod gateways;
mod groups;
mod handlers;
mod http_headers;
mod http_proxy;
mod isolation;
mod items;
mod javascript;
mod job_access;
mod job_limits;
mod jobs;
mod keyed;
mod leaks;
mod lifecycle;
mod links;
mod logging;
mod nginx;
mod offers;
mod operators;
mod outages;
mod parts;
mod patterns;
mod presence;
mod registering;
mod retries;
mod rights;
mod round_trips;
mod secured;
mod sequential;
mod shutdown;
mod soak;
mod stopped;
mod stored;
mod subscriptions;
mod survival;
mod timed;
mod transfers;
mod unnamed;
mod waiting;
mod web;
