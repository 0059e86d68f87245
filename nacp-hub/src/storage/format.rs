//! The formats of a hub's store. The values under its [keys](super::keys) are CBOR.
//!
//! Each format only adds to the previous one: log chunks in 2; a job's plan and paused queues in 3; dependencies, a schedule's pause or
//! extra job, rates and a batch's losses in 4; segments of finished jobs in 5; the placeholder of an empty batch in 6; and the
//! [scopes](nacp_jobs::owner::scope) of users in 7, in which an earlier hub would not find a key, and evicted keys. A hub raises
//! its store to the current format when it starts.

use std::collections::BTreeSet;
use std::fmt;

use nacp_jobs::Failure;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::evicted::EvictedKey;
use nacp_jobs::owner::log::Log;
use nacp_jobs::owner::uptime::Boots;
use nacp_link::Answer;
use nacp_proto::{AppId, Instance, Payload, Text};
use serde::{Deserialize, Serialize};

use crate::job::record::{Field, Record};

pub(super) const FORMAT: u32 = 7;

/// The format of a hub's store. It is displayed with the first release that opens it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreFormat(pub(crate) u32);

impl StoreFormat {
    /// Returns its number, from 1.
    pub const fn number(self) -> u32 {
        self.0
    }

    /// Returns the version of the first release that opens it. All later ones do too.
    pub const fn first_release(self) -> &'static str {
        const RELEASES: [&str; FORMAT as usize] = [
            "0.2.1", "0.2.2", "0.2.2", "0.2.3", "0.2.3", "0.2.4", "0.3.0",
        ];
        RELEASES[self.0.saturating_sub(1) as usize]
    }
}

impl fmt::Display for StoreFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "format {}, which release {} and later ones can open",
            self.0,
            self.first_release()
        )
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Meta {
    pub(crate) format: u32,
    /// The start of the attempt keys in a store of 0.2.1.
    id: Text,
    /// No job has a higher number.
    pub(crate) last_job: u64,
    /// The name of the hub. A store of 0.2.1 lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<AppId>,
    /// A store of 0.2.1 lacks it and [`Record::boot`], which only extends retention.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uptime: Option<Boots>,
    /// A recent date at which the hub was running attempts that have a timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) seen: Option<u64>,
    /// The names whose queues are paused.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) paused: BTreeSet<Text>,
}

impl Meta {
    pub(crate) fn new(instance: Instance) -> Self {
        let id = run_of(instance);
        Self {
            format: FORMAT,
            id: format!("{id:012x}").into(),
            last_job: 0,
            owner: None,
            uptime: None,
            seen: None,
            paused: BTreeSet::new(),
        }
    }

    pub(crate) fn log_format(&self) {
        tracing::info!("the store has {}", StoreFormat(self.format));
    }

    pub(crate) fn attempt_key(&self, job: JobId, record: &Record, number: u32) -> Text {
        match record.run_of(number) {
            Some(run) => format!("{run:012x}-{}-{number}", job.0).into(),
            None => format!("{}-{}-{number}", self.id, job.0).into(),
        }
    }
}

/// An evicted key, the dates at which its job was submitted and has finished, and its batches. It is an array, since it must be small
/// enough for a full store.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Evicted(
    pub(crate) EvictedKey,
    pub(crate) u64,
    pub(crate) u64,
    pub(crate) Vec<Text>,
);

/// Returns a random number for one run of a hub.
pub(crate) const fn run_of(instance: Instance) -> u64 {
    (u128::from_be_bytes(instance.0) >> 80) as u64
}

/// Returns the job number in an attempt key. After a restore it may belong to another job.
pub(crate) fn job_of_attempt(key: &str) -> Option<JobId> {
    Some(JobId(key.split('-').nth(1)?.parse().ok()?))
}

pub(crate) fn answer(why: Option<Text>, result: Option<Payload>) -> Answer {
    match (why, result) {
        (None, Some(result)) => Answer::ok(result),
        (Some(why), Some(result)) => Answer::not_ok(why, result),
        (_, None) => Failure::new(missing(Field::Result))
            .of_kind(Failure::EXPIRED)
            .failed(),
    }
}

pub(crate) fn missing(field: Field) -> String {
    format!("the hub's stored {field:?} entry is missing or damaged")
}

/// Joins a stored log and its chunks.
pub(crate) fn log(stored: Vec<Option<Payload>>) -> Log {
    let mut log = Log::default();
    for part in stored
        .into_iter()
        .filter_map(|part| part?.decode::<Log>().ok())
    {
        log.append(part.start, &part.text);
    }
    log.trim();
    log
}
