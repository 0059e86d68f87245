//! A durable job queue for stateless workers.
//!
//! Use a [hub](crate::Builder::hub) when jobs must wait for workers that come and go, or need priorities, schedules, batches or a
//! history. [`HubConfig`] lists its jobs, callers choose [`JobOptions`], and operators read it with a [`JobQuery`].

mod batch;
mod requests;

pub use nacp_jobs::{
    AttemptEnd, AttemptInfo, BatchInfo, BulkAction, ConfirmError, HubConfig, HubConfigError,
    HubJob, HubSchedule, JobLog, JobOptions, JobPage, JobQuery, JobRecord, JobResult, JobSelection,
    JobStage, QueueInfo, Rate, RateError, Recurrence, ResultPage, ScheduleError, ScheduleInfo,
    StoreFormat, SubmitReport, WorkerInfo,
};

pub use batch::Submitter;
