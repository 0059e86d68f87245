//! Services, their clients and middleware, in virtual time.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

mod calls;
mod deadlines;
mod errors;
mod jobs;
mod layers;
mod middleware;
mod options;
mod streams;
mod support;
mod syntax;
