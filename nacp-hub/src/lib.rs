#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod attempts;
mod awaited;
mod callers;
mod catalog;
mod clock;
mod config;
mod deferred;
mod endpoint;
mod hub;
mod inputs;
mod job;
mod ledger;
mod pending;
mod placement;
mod rate;
mod recurrence;
mod requests;
mod retention;
mod rights;
mod scheduler;
mod schedules;
mod storage;
mod timers;
mod transitions;

pub use config::{HubConfig, HubConfigError, HubJob};
pub use endpoint::HubEndpoint;
pub use rate::{Rate, RateError};
pub use recurrence::{HubSchedule, Recurrence, ScheduleError};
pub use storage::format::StoreFormat;
#[doc(hidden)]
pub use storage::load::HubPage;
pub use storage::load::{HubIndex, HubStoreError};
