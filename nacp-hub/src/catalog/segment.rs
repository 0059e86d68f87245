//! The stubs of the jobs that were archived together. They are stored once, and a small entry lists those that still count.
//!
//! Both values are CBOR byte strings, with little-endian numbers:
//!
//! ```text
//! stubs:   | number of stubs (2) | stubs (62 each) | tables, in CBOR | checksum (8) |
//! members: | one bit for each stub (128) | checksum (8) |
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;

use hashbrown::HashMap;
use nacp_jobs::AttemptEnd;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::hash::hash;
use nacp_jobs::owner::record::Verdict;
use nacp_jobs::wire::encode;
use nacp_proto::{AppId, Payload, Text};
use serde::{Deserialize, Serialize};

use super::stub::{Class, Outline, Stub};
use crate::job::record::Record;

pub(super) const CAPACITY: usize = 1024;

/// A record has six sizes of 32 bits.
const MAX_JOB_BYTES: u64 = 6 << 32;

#[derive(Debug)]
pub(crate) struct Segment {
    stubs: Box<[Stub]>,
    /// A stub's bit is cleared when its job changes or is deleted.
    members: [u8; CAPACITY / 8],
    len: usize,
    tables: Tables,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Tables {
    classes: Vec<Class>,
    /// By stub, those that differ from their jobs' numbers.
    orders: Vec<(u16, u64)>,
    attempts: PastAttempts,
}

/// What a hub that starts needs to know of the attempts of finished jobs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct PastAttempts {
    /// Each worker and job name that has had a success.
    pub(crate) successes: BTreeSet<(AppId, Text)>,
    /// The job number, the worker and the key of each attempt that may still be running.
    pub(crate) orphans: Vec<(u64, AppId, Text)>,
}

impl Segment {
    /// Takes at most [`CAPACITY`] jobs.
    pub(super) fn new(
        jobs: &[(JobId, &Record, Verdict)],
        attempt_key: impl Fn(JobId, &Record, u32) -> Text,
    ) -> Self {
        let mut classes = Interner::new();
        let (mut tables, mut members) = (Tables::default(), [0; _]);
        let stubs = jobs
            .iter()
            .enumerate()
            .map(|(index, &(id, record, verdict))| {
                members[index / 8] |= 1 << (index % 8);
                if record.order(id) != id.0 {
                    tables.orders.push((index as u16, record.order(id)));
                }
                tables
                    .attempts
                    .add(id, record, |number| attempt_key(id, record, number));
                let class = classes.index(Class::of(record, verdict));
                Stub::new(id, record, class)
            });
        let stubs = stubs.collect();
        tables.classes = classes.into_values();
        Self {
            stubs,
            members,
            len: jobs.len(),
            tables,
        }
    }

    /// Returns `None` if either value is damaged.
    pub(crate) fn decode(stubs: &Payload, members: &Payload) -> Option<Self> {
        let bytes = stubs.as_byte_string()?;
        let (count, rest) = verified(&bytes)?.split_first_chunk()?;
        let count = Some(usize::from(u16::from_le_bytes(*count))).filter(|it| *it <= CAPACITY)?;
        let (rows, tables) = rest.split_at_checked(count * Stub::STORED_BYTES)?;
        let mut segment = Self {
            stubs: rows.as_chunks().0.iter().map(Stub::read).collect(),
            members: verified(&members.as_byte_string()?)?.try_into().ok()?,
            len: 0,
            tables: Payload::from_received(tables.to_vec())
                .ok()?
                .decode()
                .ok()?,
        };
        segment.len = segment.members().count();
        let classes = segment.tables.classes.len();
        let is_valid =
            |stub: &Stub| usize::from(stub.class) < classes && stub.bytes <= MAX_JOB_BYTES;
        (segment.len > 0 && segment.stubs.iter().all(is_valid)).then_some(segment)
    }

    /// Call it before [`activate`](Self::activate).
    pub(super) fn encode_stubs(&self) -> Payload {
        let tables = encode(&self.tables);
        let mut bytes =
            Vec::with_capacity(self.stubs.len() * Stub::STORED_BYTES + tables.len() + 10);
        bytes.extend((self.stubs.len() as u16).to_le_bytes());
        self.stubs.iter().for_each(|stub| stub.write(&mut bytes));
        bytes.extend(tables.as_cbor());
        with_checksum(bytes)
    }

    pub(super) fn encode_members(&self) -> Payload {
        with_checksum(self.members.to_vec())
    }

    /// Gives each stub of a new segment its expiry in this run of the hub.
    pub(super) fn activate(&mut self, deadlines: impl Iterator<Item = u64>) {
        for (stub, deadline) in self.stubs.iter_mut().zip(deadlines) {
            stub.deadline = deadline;
        }
        self.tables.attempts = PastAttempts::default();
    }

    /// The same for a stored segment. `expiry` gets the boot and the date at which a job finished.
    pub(super) fn activate_stored(&mut self, expiry: impl Fn(u32, u64) -> u64) -> PastAttempts {
        let tables = &mut self.tables;
        let ended_together = |a: &Stub, b: &Stub| (a.class, a.deadline) == (b.class, b.deadline);
        for run in self.stubs.chunk_by_mut(ended_together) {
            let boot = tables.classes[usize::from(run[0].class)].boot;
            let deadline = expiry(boot, run[0].deadline);
            for stub in run {
                stub.deadline = deadline;
            }
        }
        std::mem::take(&mut tables.attempts)
    }

    /// Returns the boot and the date at which each member finished. Call it before [`activate_stored`](Self::activate_stored).
    pub(crate) fn outcomes(&self) -> impl Iterator<Item = (u32, u64)> {
        self.members()
            .map(|it| (it.class().boot, it.stub().deadline))
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = Member<'_>> {
        let indexes = (0..self.stubs.len()).filter(|it| self.members[it / 8] & 1 << (it % 8) != 0);
        indexes.map(|index| self.member(index))
    }

    pub(super) const fn member(&self, index: usize) -> Member<'_> {
        Member {
            segment: self,
            index,
        }
    }

    pub(super) const fn remove(&mut self, index: usize) {
        self.members[index / 8] &= !(1 << (index % 8));
        self.len -= 1;
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of stubs that no longer count.
    pub(super) fn waste(&self) -> usize {
        self.stubs.len() - self.len
    }
}

/// A stub with the tables that it refers to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    segment: &'a Segment,
    pub(super) index: usize,
}

impl<'a> Member<'a> {
    pub(crate) fn stub(self) -> &'a Stub {
        &self.segment.stubs[self.index]
    }

    pub(crate) fn name(self) -> &'a Text {
        &self.class().name
    }

    pub(super) fn class(self) -> &'a Class {
        &self.segment.tables.classes[usize::from(self.stub().class)]
    }

    pub(super) fn outline(self) -> Outline<'a> {
        let (class, orders) = (self.class(), &self.segment.tables.orders);
        let order = orders.binary_search_by_key(&self.index, |(index, _)| usize::from(*index));
        Outline {
            name: &class.name,
            scope: class.scope.as_ref(),
            batches: &class.batches,
            awaited_batch: class.awaited.as_ref(),
            order: order.map_or_else(|_| self.stub().job.0, |at| orders[at].1),
            since: self.stub().since,
        }
    }
}

impl PastAttempts {
    fn add(&mut self, id: JobId, record: &Record, attempt_key: impl Fn(u32) -> Text) {
        for attempt in record.orphans() {
            let key = attempt_key(attempt.number);
            self.orphans.push((id.0, attempt.worker.clone(), key));
        }
        let last = record.attempts.last();
        if let Some(last) = last.filter(|it| it.end == Some(AttemptEnd::Succeeded)) {
            self.successes
                .insert((last.worker.clone(), record.name.clone()));
        }
    }
}

/// Numbers distinct values from 0.
struct Interner<T>(HashMap<T, u16>);

impl<T: Eq + Hash> Interner<T> {
    fn new() -> Self {
        Self(HashMap::new())
    }

    fn index(&mut self, value: T) -> u16 {
        let next = self.0.len() as u16;
        *self.0.entry(value).or_insert(next)
    }

    fn into_values(self) -> Vec<T> {
        let by_index = self.0.into_iter().map(|(value, index)| (index, value));
        BTreeMap::from_iter(by_index).into_values().collect()
    }
}

/// A wrong bit would otherwise hide a job, whose key could then run twice.
fn with_checksum(mut bytes: Vec<u8>) -> Payload {
    bytes.extend(hash(&[&bytes]).to_le_bytes());
    Payload::byte_string(bytes)
}

fn verified(bytes: &[u8]) -> Option<&[u8]> {
    let (contents, checksum) = bytes.split_last_chunk()?;
    (hash(&[contents]).to_le_bytes() == *checksum).then_some(contents)
}
