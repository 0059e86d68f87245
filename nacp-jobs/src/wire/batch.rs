//! The messages for scheduling, batches and selections (specification, 16.7 and 16.8).

use std::ops::Not;

use nacp_proto::{MessageId, Payload, Text};
use serde::{Deserialize, Serialize};

use super::options::JobOptions;
use super::{Mode, encode};
use crate::owner::record::is_default;

/// The most jobs in one [`ADD`](super::ADD).
pub const MAX_ADDED: usize = 1000;

/// The most jobs in each list of a [`Counted`].
pub const MAX_COUNTED: usize = 10_000;

/// The first item of the payload of `NApp.submit`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Submit {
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
pub struct Add {
    pub name: Text,
    #[serde(default)]
    pub options: JobOptions,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_empty: bool,
}

/// A job's key, perhaps with a concurrency key of its own.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a key, or a key and a concurrency key")]
pub enum AddedKey {
    Alone(Text),
    Both(Text, Text),
}

impl AddedKey {
    pub const fn key(&self) -> &Text {
        let (Self::Alone(key) | Self::Both(key, _)) = self;
        key
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Added {
    pub created: u16,
    pub existing: u16,
    pub conflicts: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Retry,
    Abort,
    Delete,
    Prioritize,
    Start,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Select {
    /// A [`JobQuery`](crate::JobQuery), which by itself would ignore a misspelt field.
    pub query: Payload,
    pub action: Action,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub from_start: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_dry_run: bool,
    /// What remains, from the first to before the second: job numbers, or positions in `counted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<[u64; 2]>,
    /// Restricts the step to these jobs. A hub that does not know the field refuses the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted: Option<Counted>,
}

/// The jobs that one step of a dry run would change, in their order. The client holds them, so an open question costs the hub nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counted {
    /// The run of the hub. After a crash or a restore, the next may give the same numbers to other jobs.
    pub run: u64,
    #[serde(with = "differences")]
    pub jobs: Vec<u64>,
    /// Those that would only leave the query's batch.
    #[serde(with = "differences")]
    pub shared: Vec<u64>,
}

/// Each number as its difference from the previous one, which usually takes one byte.
mod differences {
    use std::fmt;

    use serde::de::{Error as _, SeqAccess, Visitor};
    use serde::{Deserializer, Serializer};

    use super::MAX_COUNTED;

    pub(crate) fn serialize<S: Serializer>(
        numbers: &[u64],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let mut last = 0;
        let difference = |it: &u64| it.wrapping_sub(std::mem::replace(&mut last, *it));
        serializer.collect_seq(numbers.iter().map(difference).map(u64::cast_signed))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u64>, D::Error> {
        deserializer.deserialize_seq(Sums)
    }

    /// Stops at the limit, since each byte of a list becomes eight.
    struct Sums;

    impl<'de> Visitor<'de> for Sums {
        type Value = Vec<u64>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "a list of at most {MAX_COUNTED} jobs")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut differences: A) -> Result<Vec<u64>, A::Error> {
            let (mut sums, mut sum) = (Vec::new(), 0_u64);
            while let Some(difference) = differences.next_element()? {
                if sums.len() == MAX_COUNTED {
                    return Err(A::Error::invalid_length(MAX_COUNTED + 1, &self));
                }
                sum = sum.wrapping_add_signed(difference);
                sums.push(sum);
            }
            Ok(sums)
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Selected {
    pub applied: u64,
    pub skipped: u64,
    pub denied: u64,
    /// The skipped jobs that have left the query's batch.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shared: u64,
    /// The applied jobs whose keys are another user's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub of_other_users: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted: Option<Counted>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<[u64; 2]>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_unknown_name: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_unknown_batch: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Pause {
    pub name: Text,
    pub is_paused: bool,
}

/// The argument of [`SCHEDULE`](super::SCHEDULE).
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleControl {
    pub id: String,
    pub action: ScheduleAction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScheduleAction {
    Start,
    Pause,
    Resume,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Batches {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<Text>,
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
