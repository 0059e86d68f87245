//! A durable job queue for stateless workers.
//!
//! Use a hub when jobs must wait for workers that come and go, or need priorities, schedules, batches or a history. Callers choose
//! [`JobOptions`], and operators read it with a [`JobQuery`].
//!
//! Only the app that is the hub needs the feature `hub`. That adds `Builder::hub`, and `HubConfig`, which lists its jobs.

mod batch;
#[cfg(feature = "hub")]
mod embedded;
mod requests;

#[cfg(feature = "hub")]
pub use nacp_hub::{
    HubConfig, HubConfigError, HubJob, HubSchedule, Rate, RateError, Recurrence, ScheduleError,
    StoreFormat,
};
pub use nacp_jobs::{
    AttemptEnd, AttemptInfo, BatchInfo, BulkAction, ConfirmError, JobLog, JobOptions, JobPage,
    JobQuery, JobRecord, JobResult, JobSelection, JobStage, QueueInfo, ResultPage, ScheduleInfo,
    SubmitReport, WorkerInfo,
};

pub use batch::Submitter;
