//! The messages for scheduling, batches and selections (specification, 16.7 and 16.8).

use std::ops::Not;

use nacp_proto::{MessageId, Payload, Text};
use serde::{Deserialize, Serialize};

use super::options::JobOptions;
use super::{Mode, encode};

/// The most jobs in one [`ADD`](super::ADD).
pub(crate) const MAX_ADDED: usize = 1000;

/// The first item of the payload of `NApp.submit`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Submit {
    pub(crate) name: Text,
    pub(crate) options: JobOptions,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mode: Option<Mode>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<MessageId>,
    #[serde(default)]
    pub(crate) retry: u32,
}

/// The first item of the argument of [`ADD`](super::ADD).
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Add {
    pub(crate) name: Text,
    #[serde(default)]
    pub(crate) options: JobOptions,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) allow_empty: bool,
}

/// A job's key, perhaps with a concurrency key of its own.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a key, or a key and a concurrency key")]
pub(crate) enum AddedKey {
    Alone(Text),
    Both(Text, Text),
}

impl AddedKey {
    pub(crate) const fn key(&self) -> &Text {
        let (Self::Alone(key) | Self::Both(key, _)) = self;
        key
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Added {
    pub(crate) created: u16,
    pub(crate) existing: u16,
    pub(crate) conflicts: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Action {
    Retry,
    Abort,
    Delete,
    Prioritize,
    Start,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Select {
    /// A [`JobQuery`](crate::JobQuery), which by itself would ignore a misspelt field.
    pub(crate) query: Payload,
    pub(crate) action: Action,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) priority: Option<i32>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) from_start: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) is_dry_run: bool,
    /// The job numbers that remain, from the first to before the second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) range: Option<[u64; 2]>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Selected {
    pub(crate) applied: u64,
    pub(crate) skipped: u64,
    pub(crate) denied: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) range: Option<[u64; 2]>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) is_unknown_name: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) is_unknown_batch: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Pause {
    pub(crate) name: Text,
    pub(crate) is_paused: bool,
}

/// The argument of [`SCHEDULE`](super::SCHEDULE).
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduleControl {
    pub(crate) id: String,
    pub(crate) action: ScheduleAction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ScheduleAction {
    Start,
    Pause,
    Resume,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Batches {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) batch: Option<Text>,
}

/// Returns the argument of [`PAUSE`](super::PAUSE).
pub fn pause(name: &str, is_paused: bool) -> Payload {
    let name = name.into();
    encode(&Pause { name, is_paused })
}

/// Returns the argument of [`BATCHES`](super::BATCHES).
pub fn batches(batch: Option<&str>) -> Payload {
    let batch = batch.map(Text::new);
    encode(&Batches { batch })
}

/// Returns the argument of [`SCHEDULE`](super::SCHEDULE) for one extra run. The response is a [`JobRecord`](crate::JobRecord).
pub fn start_schedule(id: &str) -> Payload {
    let (id, action) = (id.to_owned(), ScheduleAction::Start);
    encode(&ScheduleControl { id, action })
}

/// Returns the argument of [`SCHEDULE`](super::SCHEDULE) for a pause or a resume.
pub fn pause_schedule(id: &str, is_paused: bool) -> Payload {
    let action = match is_paused {
        true => ScheduleAction::Pause,
        false => ScheduleAction::Resume,
    };
    let id = id.to_owned();
    encode(&ScheduleControl { id, action })
}
