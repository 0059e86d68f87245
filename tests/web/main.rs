//! What a web page needs: a route, and a generated client.
//!
//! Its features would make `cargo test` build the CLI again, so they are off there. `.ci/run` enables them.

mod http;
mod http2;
mod local;
mod route;
mod shutdown;
mod streamable;
mod typescript;

type Outcome = Result<(), Box<dyn std::error::Error>>;
