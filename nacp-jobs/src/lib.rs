#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod batch;
mod calling;
mod config;
mod decision;
mod directory;
mod effect;
mod endpoint;
#[doc(hidden)]
pub mod failure;
#[cfg(feature = "http")]
#[doc(hidden)]
pub mod http;
#[doc(hidden)]
pub mod hub;
#[doc(hidden)]
pub mod ids;
#[doc(hidden)]
#[expect(clippy::exhaustive_enums, reason = "only `nacp-hub` sees them")]
pub mod io;
#[cfg(feature = "json")]
#[doc(hidden)]
pub mod json;
#[doc(hidden)]
pub mod membership;
#[doc(hidden)]
#[expect(clippy::exhaustive_enums, reason = "only `nacp-hub` sees them")]
pub mod owner;
mod relay;
#[doc(hidden)]
pub mod service;
mod stream;
pub mod wire;
mod worker;

pub use batch::{
    BatchInfo, BulkAction, ConfirmError, JobResult, JobSelection, ResultPage, SubmitReport, Upload,
};
#[doc(hidden)]
pub use calling::holder::HoldError;
pub use calling::submission::{Made, Placement, Submission};
#[doc(hidden)]
pub use calling::watcher::Watcher;
pub use config::Config;
#[doc(hidden)]
pub use decision::is_transient;
#[doc(hidden)]
pub use directory::{Directory, MemberCursor, return_time};
pub use directory::{Member, MemberChange};
pub use effect::mailbox::Interrupted;
#[doc(hidden)]
pub use effect::mailbox::Mailbox;
pub use effect::{Change, Effect, Outcome, Part, Start};
pub use endpoint::Endpoint;
pub use failure::{Failure, FailureClass};
pub use ids::{CallId, HandlerId, RunId};
#[doc(hidden)]
pub use ids::{HoldId, StreamOwner, is_key};
pub use stream::Streaming;
#[doc(hidden)]
pub use stream::{Items, StreamFailure, Written};
#[doc(hidden)]
pub use wire::history::Paging;
pub use wire::history::{
    AttemptEnd, AttemptInfo, JobLog, JobPage, JobQuery, JobRecord, JobStage, QueueInfo,
    ScheduleInfo, WorkerInfo,
};
pub use wire::options::JobOptions;
pub use wire::status::{Health, JobInfo, JobState};
#[doc(hidden)]
pub use worker::SharedSlots;
