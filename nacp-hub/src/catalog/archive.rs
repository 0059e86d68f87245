//! The older finished jobs, of which memory holds only stubs, and the indexes over those.
//!
//! A job's record stays where it is in the store, and does not change while the job has a stub. So a segment only repeats what
//! the records say, and a hub that finds it damaged loads them instead.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;

use hashbrown::{DefaultHashBuilder, HashMap, HashTable};
use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::owner::hash::{hash_job_key, hash_key};
use nacp_proto::{MessageId, Payload};

use super::segment::{CAPACITY, Member, Segment};
use super::stub::{Stub, hash_id};

/// Segment numbers are below this, and are used again.
pub(crate) const SEGMENT_NUMBERS: u32 = u32::MAX / CAPACITY as u32;

/// For so many archived jobs, one stub that no longer counts may remain.
const JOBS_PER_WASTED_STUB: usize = 4;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Tuning {
    /// The finished jobs that stay whole.
    pub(crate) recent_jobs: usize,
    /// With small tables, the stubs of so many fill a page of 64 KiB.
    pub(crate) segment_jobs: usize,
    /// The bits of a hash that a search compares.
    pub(crate) hash_mask: u64,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            recent_jobs: 9000,
            segment_jobs: 1000,
            hash_mask: u64::MAX,
        }
    }
}

/// A segment's number and a stub's index in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Slot(u32);

impl Slot {
    const fn new(segment: u32, index: usize) -> Self {
        Self(segment * CAPACITY as u32 + index as u32)
    }

    const fn segment(self) -> u32 {
        self.0 / CAPACITY as u32
    }

    const fn index(self) -> usize {
        self.0 as usize % CAPACITY
    }

    fn member(self, segments: &Segments) -> Member<'_> {
        segments[&self.segment()].member(self.index())
    }
}

type Segments = HashMap<u32, Segment>;

#[derive(Debug, Default)]
pub(super) struct Archive {
    pub(super) tuning: Tuning,
    segments: Segments,
    last_number: u32,
    by_job: HashTable<Slot>,
    by_id: HashTable<Slot>,
    by_key: BTreeSet<([u32; 2], Slot)>,
    hasher: DefaultHashBuilder,
    waste: usize,
    /// The segments whose members are not as stored.
    changed: BTreeSet<u32>,
}

impl Archive {
    /// No job may be in two of the segments.
    pub(super) fn new(tuning: Tuning, stored: BTreeMap<u32, Segment>) -> Self {
        let len = stored.values().map(Segment::len).sum();
        let mut keys = Vec::with_capacity(len);
        for (number, segment) in &stored {
            keys.extend(tuning.key_entries(*number, segment));
        }
        // In place, unlike the sorting of `collect`.
        keys.sort_unstable_by_key(|([first, second], _)| {
            u64::from(*first) << 32 | u64::from(*second)
        });
        let mut archive = Self {
            tuning,
            by_key: keys.into_iter().collect(),
            by_job: HashTable::with_capacity(len),
            by_id: HashTable::with_capacity(len),
            ..Self::default()
        };
        for (number, segment) in stored {
            archive.insert(number, segment);
        }
        archive
    }

    pub(super) fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    pub(super) fn free_number(&self) -> Option<u32> {
        let mut numbers = (self.last_number + 1..SEGMENT_NUMBERS).chain(0..=self.last_number);
        numbers.find(|number| !self.segments.contains_key(number))
    }

    pub(super) fn push(&mut self, number: u32, segment: Segment) {
        self.by_key
            .extend(self.tuning.key_entries(number, &segment));
        self.changed.insert(number);
        self.insert(number, segment);
    }

    fn insert(&mut self, number: u32, segment: Segment) {
        (self.last_number, self.waste) = (number, self.waste + segment.waste());
        self.segments.insert(number, segment);
        let (segments, hasher, mask) = (&self.segments, &self.hasher, self.tuning.hash_mask);
        let stub = |slot: &Slot| slot.member(segments).stub();
        let of_job = |stub: &Stub| hash_job(hasher, stub.job);
        let of_id = |stub: &Stub| hasher.hash_one(stub.id_hash & mask);
        // In a loop that does nothing else, a table's cache misses overlap.
        let entries: Vec<_> = segments[&number]
            .members()
            .map(|it| {
                (
                    Slot::new(number, it.index),
                    of_job(it.stub()),
                    of_id(it.stub()),
                )
            })
            .collect();
        for &(slot, hash, _) in &entries {
            self.by_job.insert_unique(hash, slot, |it| of_job(stub(it)));
        }
        for &(slot, _, hash) in &entries {
            self.by_id.insert_unique(hash, slot, |it| of_id(stub(it)));
        }
    }

    pub(super) fn remove(&mut self, job: JobId) -> Option<Stub> {
        let is_job = |slot: &Slot| slot.member(&self.segments).stub().job == job;
        let entry = self.by_job.find_entry(hash_job(&self.hasher, job), is_job);
        let (slot, _) = entry.ok()?.remove();
        let stub = *self.stub(slot);
        let hash = self.hasher.hash_one(stub.id_hash & self.tuning.hash_mask);
        if let Ok(entry) = self.by_id.find_entry(hash, |it| *it == slot) {
            entry.remove();
        }
        self.by_key
            .remove(&(self.tuning.masked(stub.key_hash), slot));
        self.changed.insert(slot.segment());
        let segment = self.segments.get_mut(&slot.segment())?;
        segment.remove(slot.index());
        self.waste += 1;
        if segment.len() == 0 {
            self.waste -= segment.waste();
            self.segments.remove(&slot.segment());
        }
        Some(stub)
    }

    fn stub(&self, slot: Slot) -> &Stub {
        slot.member(&self.segments).stub()
    }

    pub(super) fn get(&self, job: JobId) -> Option<Member<'_>> {
        let hash = hash_job(&self.hasher, job);
        let slot = self.by_job.find(hash, |it| self.stub(*it).job == job)?;
        Some(slot.member(&self.segments))
    }

    /// Returns the job that has this key, and rarely others.
    pub(super) fn with_job_key(&self, key: &JobKey) -> impl Iterator<Item = JobId> + use<'_> {
        let hash = self.tuning.masked(hash_job_key(key));
        self.with_key_hash(hash, hash)
    }

    /// The same for an idempotency key of any name and scope.
    pub(super) fn with_key(&self, key: &str) -> impl Iterator<Item = JobId> + use<'_> {
        let [hash, _] = self.tuning.masked(hash_key(key));
        self.with_key_hash([hash, 0], [hash, u32::MAX])
    }

    fn with_key_hash(&self, first: [u32; 2], last: [u32; 2]) -> impl Iterator<Item = JobId> {
        let entries = self.by_key.range((first, Slot(0))..);
        let entries = entries.take_while(move |(hash, _)| *hash <= last);
        entries.map(|(_, slot)| self.stub(*slot).job)
    }

    /// The same for a public id.
    pub(super) fn with_id(&self, id: &MessageId) -> impl Iterator<Item = JobId> + use<'_> {
        self.with_id_hash(hash_id(id)).map(|stub| stub.job)
    }

    pub(super) fn may_have_id(&self, id: &MessageId) -> bool {
        let hash = hash_id(id);
        self.with_id_hash(hash).any(|stub| stub.id_hash == hash)
    }

    fn with_id_hash(&self, hash: u64) -> impl Iterator<Item = &Stub> {
        let mask = self.tuning.hash_mask;
        let slots = self.by_id.iter_hash(self.hasher.hash_one(hash & mask));
        let stubs = slots.map(|slot| self.stub(*slot));
        stubs.filter(move |stub| (stub.id_hash ^ hash) & mask == 0)
    }

    /// Returns the jobs of the emptiest segment, if too many stubs no longer count. Deletion by age alone never leads to that.
    pub(super) fn sparsest(&self) -> Option<Vec<JobId>> {
        if self.waste < self.by_job.len() / JOBS_PER_WASTED_STUB + self.tuning.segment_jobs {
            return None;
        }
        let segments = self.segments.iter();
        let (_, segment) = segments.max_by_key(|(number, it)| (it.waste(), **number))?;
        Some(segment.members().map(|it| it.stub().job).collect())
    }

    /// Returns a segment whose members must be stored, or `None` for them if it must be deleted.
    pub(super) fn poll_changed(&mut self) -> Option<(u32, Option<Payload>)> {
        let number = self.changed.pop_first()?;
        Some((
            number,
            self.segments.get(&number).map(Segment::encode_members),
        ))
    }
}

/// Gives eight consecutive jobs adjacent buckets and different tags, so that they share a cache miss.
fn hash_job(hasher: &DefaultHashBuilder, JobId(number): JobId) -> u64 {
    let offset = number % 8;
    hasher.hash_one(number / 8) ^ offset ^ offset.rotate_right(3)
}

impl Tuning {
    fn masked(self, hash: [u32; 2]) -> [u32; 2] {
        hash.map(|half| half & self.hash_mask as u32)
    }

    fn key_entries(self, number: u32, segment: &Segment) -> impl Iterator<Item = ([u32; 2], Slot)> {
        let members = segment.members();
        members.map(move |it| (self.masked(it.stub().key_hash), Slot::new(number, it.index)))
    }
}
