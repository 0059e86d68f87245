//! An independent reader of the record format.

use std::collections::BTreeMap;
use std::hash::Hasher as _;

use nacp_hub::HubIndex;
use nacp_jobs::{Change, Failure};
use nacp_proto::{MessageId, Payload};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::scenario::{DAMAGED, JOBS, KEYS};

pub(crate) type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

pub(crate) const HEADER: u8 = 0;
pub(crate) const ARGUMENT: u8 = 1;
pub(crate) const CHECKPOINT: u8 = 2;
pub(crate) const RESULT: u8 = 3;
pub(crate) const SUMMARY: u8 = 7;
/// Precedes the scope at the end of an entry's key.
pub(crate) const SCOPE: u8 = 0xff;
/// The key of the one entry that belongs to no job.
pub(crate) const UPTIME: &[u8] = b"uptime";
/// Begins the entry of an evicted key.
pub(crate) const EVICTED: &[u8] = b"Evicted";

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
    /// Only the key of a success.
    Evicted,
}

impl Record {
    pub(crate) const fn is_outcome(&self) -> bool {
        !matches!(self, Self::Absent | Self::Unfinished { .. })
    }
}

/// Returns the key of an entry without a scope, as 0.2.7 has stored those that all callers shared.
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
    if let Some(evicted) = entry.strip_prefix(EVICTED) {
        return parse_evicted(evicted);
    }
    let unscoped = entry[5..].split(|byte| *byte == SCOPE).next().unwrap();
    std::str::from_utf8(unscoped)
        .unwrap()
        .split_at(entry[4].into())
}

/// Recognizes a key by the first half of its hash.
#[expect(deprecated, reason = "the format has this algorithm")]
fn parse_evicted(entry: &[u8]) -> (&'static str, &'static str) {
    let (name, _, [hash, _]): (String, Option<String>, [u32; 2]) = decode(entry);
    let has_hash = |key: &&str| {
        let mut hasher = std::hash::SipHasher::new();
        hasher.write(key.as_bytes());
        hasher.finish() >> 32 == u64::from(hash)
    };
    let name = JOBS.into_iter().find(|it| *it == name).unwrap();
    (name, KEYS.into_iter().find(has_hash).unwrap_or(DAMAGED))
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

    let field = |field| {
        let (first, last) = (entry_key(field, name, key), [SCOPE, u8::MAX]);
        let mut found = entries.range(first.clone()..[&first[..], &last].concat());
        let found = found.find(|(entry, _)| parse_key(entry) == (name, key));
        found.map(|(_, value)| value.as_slice())
    };
    if let Some(Header { id, starts }) = field(HEADER).map(decode) {
        return Record::Unfinished {
            request: id,
            step: field(CHECKPOINT).map_or(0, decode),
            is_aborted: starts == u32::MAX,
        };
    }
    let Some(result) = field(RESULT) else {
        let mut evicted = entries.keys().filter(|it| it.starts_with(EVICTED));
        return match evicted.any(|it| parse_key(it) == (name, key)) {
            true => Record::Evicted,
            false => Record::Absent,
        };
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

pub(crate) fn commit(store: &mut Entries, changes: &[Change]) {
    for (key, value) in changes {
        match value {
            Some(value) => store.insert(key.clone(), value.as_cbor().to_vec()),
            None => store.remove(key),
        };
    }
}

/// Reads a hub's store as its start does. Also returns how many records that has scanned.
pub(crate) fn load_hub(store: &Entries) -> (HubIndex, usize) {
    let (mut index, mut start, mut scanned) = (HubIndex::default(), Vec::new(), 0);
    while let Some((range, limit)) = index.next_scan(&start, 7) {
        let entries = store.range(range.clone()).take(limit);
        let mut entries: Vec<_> = entries
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        start = entries
            .last()
            .map_or(range.end, |(key, _)| [key, &[0][..]].concat());
        scanned += entries.iter().filter(|it| it.0.starts_with(b"HR")).count();
        entries.retain(|(key, _)| index.needs(key));
        index.extend(entries).unwrap();
    }
    (index, scanned)
}
