#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod calling;
mod config;
mod decision;
mod directory;
mod effect;
mod endpoint;
mod failure;
#[cfg(feature = "http")]
#[doc(hidden)]
pub mod http;
mod hub;
mod ids;
mod io;
mod membership;
mod owner;
mod stream;
#[cfg(test)]
mod table;
pub mod wire;
mod worker;

pub use calling::holder::HoldError;
pub use calling::submission::{Placement, Submission};
pub use calling::watcher::Watcher;
pub use config::Config;
pub use directory::{Directory, Member, MemberChange, MemberCursor};
pub use effect::mailbox::{Interrupted, Mailbox};
pub use effect::{Change, Effect, Outcome, Part, Start};
pub use endpoint::Endpoint;
pub use endpoint::isolation::IsolationError;
pub use failure::{Failure, FailureClass};
pub use hub::batch::{
    BatchInfo, BulkAction, JobResult, JobSelection, ResultPage, SubmitReport, Upload,
};
pub use hub::rate::{Rate, RateError};
pub use hub::recurrence::{HubSchedule, Recurrence, ScheduleError};
pub use hub::{HubConfig, HubConfigError, HubIndex, HubJob, HubPage, HubStoreError, StoreFormat};
pub use ids::{CallId, HandlerId, HoldId, RunId, StreamOwner, is_key};
pub use stream::{Items, StreamFailure, Streaming, Written};
pub use wire::history::{
    AttemptEnd, AttemptInfo, JobLog, JobPage, JobQuery, JobRecord, JobStage, QueueInfo,
    ScheduleInfo, WorkerInfo,
};
pub use wire::options::JobOptions;
pub use wire::status::{Health, JobInfo, JobState};
pub use worker::SharedSlots;
