//! The keys of a hub's store. Job numbers and positions are eight big-endian bytes.
//!
//! | key | value |
//! | --- | --- |
//! | `HM` | [`Meta`](super::format::Meta) |
//! | `HNM`, four-byte number | the members of a [`Segment`](crate::catalog::Segment); format 5 |
//! | `HNS`, that number | its stubs; format 5 |
//! | `HO`, CBOR [batch, name, scope] | [`Losses`](crate::catalog::Losses); format 4 |
//! | `HP`, CBOR [name, concurrency key] | the date of the last start under a rate, until the next may follow; format 4 |
//! | `HQ`, job number | [`Evicted`](super::format::Evicted), in place of that job; format 7 |
//! | `HR`, job number | [`Record`] |
//! | `HS`, schedule id | [`Cursor`](crate::schedules::Cursor); format 3 |
//! | `HT`, position, job number | the [`Record`] of a job that has [moved](super::relocation); format 3 |
//! | `HV`, job number, [`Field`] | that value |
//! | `HW`, job number, n | the nth chunk appended to the log; format 2 |
//! | `HX`, position, job number, [`Field`] | that value of a job that has moved; format 3 |
//!
//! An `HT` entry supersedes its job's `HR` and `HV` entries, which are deleted no later than it. A position's bits are inverted,
//! so that the jobs that have moved last sort beside the newest ones, and a commit rewrites fewer branches of a tree.
//!
//! A hub that starts reads only the kinds before `HV`, and not the records of the members of segments.

use std::num::NonZeroU64;

use nacp_jobs::ids::JobId;
use nacp_jobs::wire::encode;

use crate::catalog::{Catalog, Group, Stub};
use crate::job::record::{Field, Record};

pub(super) const META: &[u8] = b"HM";
pub(super) const MEMBERS: &[u8] = b"HNM";
pub(super) const STUBS: &[u8] = b"HNS";
pub(super) const LOSSES: &[u8] = b"HO";
pub(super) const PACES: &[u8] = b"HP";
const EVICTED: &[u8] = b"HQ";
pub(super) const RECORDS: &[u8] = b"HR";
pub(super) const SCHEDULES: &[u8] = b"HS";
pub(super) const MOVED_RECORDS: &[u8] = b"HT";
pub(super) const VALUES: &[u8] = b"HV";
const MOVED_VALUES: &[u8] = b"HX";

/// The most chunks that follow a log.
pub(super) const MAX_CHUNKS: u8 = 64;

/// Where a job's record and values are stored.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Location {
    pub(crate) job: JobId,
    /// `None` for the entries under its number.
    pub(crate) position: Option<NonZeroU64>,
}

impl Location {
    pub(crate) const fn of(job: JobId, record: &Record) -> Self {
        Self {
            job,
            position: record.position,
        }
    }

    pub(crate) const fn of_stub(stub: &Stub) -> Self {
        Self {
            job: stub.job,
            position: stub.position,
        }
    }

    pub(crate) fn find(catalog: &Catalog, id: JobId) -> Option<Self> {
        match catalog.get(id) {
            Some(job) => Some(Self::of(id, &job.record)),
            None => catalog.stub(id).map(Self::of_stub),
        }
    }

    pub(super) const fn original(job: JobId) -> Self {
        Self {
            job,
            position: None,
        }
    }

    /// Returns the location of a record's key.
    pub(crate) fn parse(key: &[u8]) -> Option<Self> {
        let number = |bytes: &[u8]| Some(u64::from_be_bytes(bytes.try_into().ok()?));
        if let Some(job) = key.strip_prefix(RECORDS) {
            return Some(Self::original(JobId(number(job)?)));
        }
        let (position, job) = key.strip_prefix(MOVED_RECORDS)?.split_at_checked(8)?;
        Some(Self {
            job: JobId(number(job)?),
            position: Some(NonZeroU64::new(!number(position)?)?),
        })
    }

    pub(super) fn record_key(self) -> Vec<u8> {
        self.key([RECORDS, MOVED_RECORDS], &[])
    }

    pub(super) fn value_key(self, field: Field) -> Vec<u8> {
        self.key([VALUES, MOVED_VALUES], &[field as u8])
    }

    /// Returns the keys of the record and of these values.
    pub(crate) fn keys(
        self,
        fields: impl IntoIterator<Item = Field>,
    ) -> impl Iterator<Item = Vec<u8>> {
        let values = fields.into_iter().map(move |field| self.value_key(field));
        values.chain([self.record_key()])
    }

    fn key(self, [original, moved]: [&[u8]; 2], suffix: &[u8]) -> Vec<u8> {
        let job = self.job.0.to_be_bytes();
        match self.position {
            None => [original, &job, suffix].concat(),
            Some(position) => [moved, &(!position.get()).to_be_bytes(), &job, suffix].concat(),
        }
    }
}

/// Returns the job that a value's key belongs to.
pub(super) fn job_of_value(key: &[u8]) -> Option<JobId> {
    let rest = (key.strip_prefix(VALUES)).or_else(|| key.strip_prefix(MOVED_VALUES))?;
    let (_field, numbers) = rest.split_last()?;
    Some(JobId(u64::from_be_bytes(*numbers.last_chunk()?)))
}

/// Chunks sort apart from the log that they follow, so that adding one does not rewrite its page.
pub(super) fn chunk_key(job: JobId, index: u8) -> Vec<u8> {
    [b"HW", &job.0.to_be_bytes()[..], &[index]].concat()
}

pub(super) fn evicted_key(job: JobId) -> Vec<u8> {
    [EVICTED, &job.0.to_be_bytes()].concat()
}

pub(super) fn job_of_evicted(key: &[u8]) -> Option<JobId> {
    let number = key.strip_prefix(EVICTED)?.try_into().ok()?;
    Some(JobId(u64::from_be_bytes(number)))
}

pub(super) fn losses_key(group: &Group) -> Vec<u8> {
    let key = encode(&(&group.batch, &group.name, &group.scope));
    [LOSSES, key.as_cbor()].concat()
}

pub(super) fn segment_key(kind: &[u8], number: u32) -> Vec<u8> {
    [kind, &number.to_be_bytes()].concat()
}

pub(super) fn segment_of(kind: &[u8], key: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(key.strip_prefix(kind)?.try_into().ok()?))
}
