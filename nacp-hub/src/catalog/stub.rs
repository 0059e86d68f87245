//! What stays in memory of an archived job: enough to find, count, filter and delete it.

use std::num::NonZeroU64;

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::hash::{hash, hash_job_key};
use nacp_jobs::owner::record::Verdict;
use nacp_proto::{MessageId, Text};
use serde::{Deserialize, Serialize};

use crate::job::record::Record;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Stub {
    pub(crate) job: JobId,
    pub(crate) position: Option<NonZeroU64>,
    pub(super) key_hash: [u32; 2],
    pub(super) id_hash: u64,
    pub(super) since: u64,
    /// When it expires. In the store, and until the hub has started, it is the date at which the job finished.
    pub(super) deadline: u64,
    pub(super) bytes: u64,
    /// An index into its segment's table.
    pub(super) class: u16,
    /// One bit for each field that has a value, and for each that this run of the hub has written.
    pub(crate) fields: u8,
    pub(super) fresh_fields: u8,
    pub(crate) chunks: u8,
}

/// What many stubs have in common.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Class {
    pub(super) name: Text,
    pub(super) scope: Option<Text>,
    pub(super) batches: Box<[Text]>,
    pub(super) awaited: Option<Text>,
    pub(super) verdict: Verdict,
    pub(super) boot: u32,
}

impl Class {
    pub(super) fn of(record: &Record, verdict: Verdict) -> Self {
        Self {
            name: record.name.clone(),
            scope: record.scope.clone(),
            batches: record.batches().into(),
            awaited: record.awaited_batch().cloned(),
            verdict,
            boot: record.boot,
        }
    }
}

/// The part of a record that is known without reading it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outline<'a> {
    pub(super) name: &'a Text,
    pub(super) scope: Option<&'a Text>,
    pub(super) batches: &'a [Text],
    pub(crate) awaited_batch: Option<&'a Text>,
    pub(super) order: u64,
    pub(crate) since: u64,
}

impl<'a> Outline<'a> {
    pub(super) fn of(id: JobId, record: &'a Record) -> Self {
        Self {
            name: &record.name,
            scope: record.scope.as_ref(),
            batches: record.batches(),
            awaited_batch: record.awaited_batch(),
            order: record.order(id),
            since: record.since,
        }
    }
}

impl Stub {
    /// Six numbers, the key's hashes, two indexes and two bytes, all little-endian.
    pub(super) const STORED_BYTES: usize = 62;

    pub(super) fn new(job: JobId, record: &Record, class: u16) -> Self {
        let bits = |flags: [bool; 5]| flags.iter().rfold(0, |bits, it| bits << 1 | u8::from(*it));
        Self {
            job,
            position: record.position,
            key_hash: hash_job_key(&record.job_key()),
            id_hash: hash_id(&record.id),
            since: record.since,
            deadline: record.at.unwrap_or(0),
            bytes: record.bytes(),
            class,
            fields: bits(record.sizes.map(|size| size > 0)),
            fresh_fields: bits(record.is_fresh),
            chunks: record.chunks.unwrap_or_default().0,
        }
    }

    /// Returns whether this run of the hub has written the job's record.
    pub(crate) const fn is_fresh(&self) -> bool {
        self.fresh_fields != 0
    }

    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        let position = self.position.map_or(0, NonZeroU64::get);
        let numbers = [
            self.job.0,
            position,
            self.id_hash,
            self.since,
            self.deadline,
            self.bytes,
        ];
        bytes.extend(numbers.map(u64::to_le_bytes).as_flattened());
        bytes.extend(self.key_hash.map(u32::to_le_bytes).as_flattened());
        // Formats 5 and 6 have the index of its caller in the second place.
        bytes.extend([self.class, 0].map(u16::to_le_bytes).as_flattened());
        bytes.extend([self.fields, self.chunks]);
    }

    pub(super) fn read(row: &[u8; Self::STORED_BYTES]) -> Self {
        let number = |at: usize| u64::from_le_bytes(row.as_chunks().0[at / 8]);
        let index = |at: usize| u16::from_le_bytes([row[at], row[at + 1]]);
        Self {
            job: JobId(number(0)),
            position: NonZeroU64::new(number(8)),
            id_hash: number(16),
            since: number(24),
            deadline: number(32),
            bytes: number(40),
            key_hash: [number(48) as u32, (number(48) >> 32) as u32],
            class: index(56),
            fields: row[60],
            fresh_fields: 0,
            chunks: row[61],
        }
    }
}

pub(super) fn hash_id(id: &MessageId) -> u64 {
    match id.uuid_bytes() {
        Some(bytes) => hash(&[&bytes]),
        None => hash(&[id.to_text().as_bytes()]),
    }
}
