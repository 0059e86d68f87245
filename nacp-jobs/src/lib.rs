#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod caller;
mod config;
mod digest;
mod directory;
mod dispatcher;
mod effect;
mod endpoint;
mod failure;
mod ids;
mod io;
mod journal;
mod mailbox;
mod record;
mod status;
mod submission;
#[cfg(test)]
mod table;
pub mod wire;
mod worker;

pub use config::Config;
pub use directory::{Directory, Member, MemberChange, MemberCursor};
pub use effect::{Change, Effect, Outcome, Part, Start};
pub use endpoint::Endpoint;
pub use failure::{Failure, FailureClass};
pub use ids::{CallId, HandlerId, RunId};
pub use mailbox::{Interrupted, Mailbox};
pub use status::{Health, JobInfo, JobState};
pub use submission::{Placement, Submission, is_key};
