#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod calling;
mod config;
#[doc(hidden)]
pub mod decimal;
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

#[doc(hidden)]
pub use calling::holder::HoldError;
pub use calling::submission::{Made, Placement, Submission};
#[doc(hidden)]
pub use calling::watcher::Watcher;
pub use config::Config;
#[doc(hidden)]
pub use directory::{Directory, MemberCursor};
pub use directory::{Member, MemberChange};
pub use effect::mailbox::Interrupted;
#[doc(hidden)]
pub use effect::mailbox::Mailbox;
pub use effect::{Change, Effect, Outcome, Part, Start};
pub use endpoint::Endpoint;
pub use failure::{Failure, FailureClass};
#[doc(hidden)]
pub use hub::HubPage;
pub use hub::batch::{
    BatchInfo, BulkAction, ConfirmError, JobResult, JobSelection, ResultPage, SubmitReport, Upload,
};
pub use hub::rate::{Rate, RateError};
pub use hub::recurrence::{HubSchedule, Recurrence, ScheduleError};
pub use hub::{HubConfig, HubConfigError, HubIndex, HubJob, HubStoreError, StoreFormat};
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
