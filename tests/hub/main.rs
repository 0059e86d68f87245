//! The hub (`docs/protocol-jobs.md`, section 16), checked through the public API.

#[macro_use]
mod cluster;
mod database;

mod answers;
mod archive;
mod batches;
mod blame;
mod callers;
#[cfg(target_os = "linux")]
mod chaos;
mod commits;
mod dependencies;
mod dropped;
mod embedded;
mod format;
mod history;
mod inspection;
mod isolation;
mod leases;
mod limits;
mod loading;
mod logging;
mod operations;
mod outages;
mod oversized;
mod rates;
mod reloading;
mod relocation;
mod retention;
mod retries;
mod schedules;
mod scheduling;
mod sharing;
mod transfers;
mod waiting;
