//! An independent reader of the record format.

use std::collections::BTreeMap;

use nacp_jobs::Failure;
use nacp_proto::{MessageId, Payload};
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub(crate) type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

pub(crate) const HEADER: u8 = 0;
pub(crate) const ARGUMENT: u8 = 1;
pub(crate) const CHECKPOINT: u8 = 2;
pub(crate) const RESULT: u8 = 3;
pub(crate) const SUMMARY: u8 = 7;
/// The key of the one entry that belongs to no job.
pub(crate) const UPTIME: &[u8] = b"uptime";

/// What a store holds under one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Record {
    Absent,
    Unfinished {
        request: MessageId,
        step: u64,
        is_aborted: bool,
    },
    /// With the run that produced the outcome.
    Succeeded(usize),
    Failed(usize),
    Aborted,
}

impl Record {
    pub(crate) const fn is_outcome(&self) -> bool {
        !matches!(self, Self::Absent | Self::Unfinished { .. })
    }
}

pub(crate) fn entry_key(field: u8, name: &str, key: &str) -> Vec<u8> {
    [
        &[field, 0, 0, 0, name.len() as u8],
        name.as_bytes(),
        key.as_bytes(),
    ]
    .concat()
}

/// Returns the job name and the idempotency key.
pub(crate) fn parse_key(entry: &[u8]) -> (&str, &str) {
    std::str::from_utf8(&entry[5..])
        .unwrap()
        .split_at(entry[4].into())
}

pub(crate) fn read(entries: &Entries, name: &str, key: &str) -> Record {
    #[derive(Deserialize)]
    struct Header {
        id: MessageId,
        starts: u32,
    }
    #[derive(Deserialize)]
    struct Summary {
        verdict: String,
    }

    let field = |field| entries.get(&entry_key(field, name, key)).map(Vec::as_slice);
    if let Some(Header { id, starts }) = field(HEADER).map(decode) {
        return Record::Unfinished {
            request: id,
            step: field(CHECKPOINT).map_or(0, decode),
            is_aborted: starts == u32::MAX,
        };
    }
    let Some(result) = field(RESULT) else {
        return Record::Absent;
    };
    match field(SUMMARY)
        .map(|summary| decode::<Summary>(summary).verdict)
        .as_deref()
    {
        Some("aborted") => Record::Aborted,
        Some("failed") => Record::Failed(decode::<Failure>(result).error.parse().unwrap()),
        _ => Record::Succeeded(decode(result)),
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    Payload::from_received(bytes.to_vec())
        .unwrap()
        .decode()
        .unwrap()
}
