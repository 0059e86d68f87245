//! The documentation: its links resolve, and its programs and commands run as shown.

mod coverage;
mod links;
mod markdown;
mod programs;
mod sessions;
