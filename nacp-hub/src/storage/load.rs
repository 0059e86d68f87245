//! Loads a hub's records page by page.

use std::collections::BTreeMap;
use std::ops::Range;

use nacp_jobs::ids::JobId;
use nacp_proto::{AppId, Payload};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::archived::Archived;
use super::format::{Evicted, FORMAT, Meta, StoreFormat};
use super::keys::{
    LOSSES, Location, MEMBERS, META, PACES, SCHEDULES, STUBS, VALUES, job_of_evicted, segment_of,
};
use super::relocation::{Leftovers, Relocation};
use crate::catalog::{Group, Job, Losses, Tuning};
use crate::config::HubConfig;
use crate::scheduler::Limiter;
use crate::schedules::Cursor;

/// The segments loaded with one scan.
const SEGMENTS_PER_SCAN: usize = 32;

/// Why a hub cannot use a store.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HubStoreError {
    /// The store has entries that no hub wrote.
    #[error("the store holds a worker's jobs or other data: give the hub a store of its own")]
    Foreign,
    /// A later release wrote the store, in this format.
    #[error(
        "the store has hub format {0} and this release reads up to format {FORMAT}: upgrade the hub"
    )]
    NewerFormat(u32),
    /// The entry that describes the store cannot be read.
    #[error("the hub's metadata is missing or damaged: restore the store from a backup")]
    Damaged,
    /// The store belongs to the hub with this name. See [`HubConfig::renamed_from`].
    #[error(
        "the store belongs to the hub `{0}`: give this hub a store of its own, or, if it is that hub, configure it as renamed from `{0}`"
    )]
    OtherOwner(String),
}

/// The part of a store that a hub keeps in memory. Arguments, checkpoints, results and logs are not in it.
#[derive(Debug, Default)]
pub struct HubIndex {
    pub(crate) meta: Option<Meta>,
    /// The jobs that have a record under their number, in that order. `None` is a damaged record.
    jobs: Vec<(JobId, Option<Box<Job>>)>,
    /// The jobs that have moved and have no such record any more.
    moved: Vec<(JobId, Box<Job>)>,
    pub(crate) archived: Archived,
    pub(crate) tuning: Tuning,
    pub(crate) relocation: Relocation,
    pub(crate) cursors: BTreeMap<String, Cursor>,
    pub(crate) losses: Vec<(Group, Losses)>,
    pub(crate) evicted: Vec<(JobId, Evicted)>,
    /// The date of each limiter's last start.
    pub(crate) paces: Vec<(Limiter, u64)>,
    pub(crate) owner: Option<AppId>,
    next_key: Vec<u8>,
}

/// Entries of a hub's store, decoded for [`HubIndex::add_page`]. Several pages can be decoded in parallel.
#[derive(Debug)]
pub struct HubPage(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    key: Vec<u8>,
    /// Kept so that the thread that loads frees it. A decoding thread would contend with the next scan for the allocator.
    value: Option<Payload>,
    /// `None` if the entry is not a job's record, or is damaged.
    job: Option<Box<Job>>,
}

impl HubPage {
    /// Decodes entries that are in ascending order.
    pub fn decode(entries: Vec<(Vec<u8>, Vec<u8>)>) -> Self {
        let entries = entries.into_iter().map(|(key, value)| {
            let value = Payload::from_received(value).ok();
            let job =
                Location::parse(&key).and_then(|at| Job::decode(at.position, value.as_ref()?));
            Entry { key, value, job }
        });
        Self(entries.collect())
    }
}

impl HubIndex {
    /// Returns the range of keys that is still to be loaded. The index is complete when the store has no entry in it.
    pub fn remaining(&self) -> Range<Vec<u8>> {
        self.archived.gap(&self.next_key).start..VALUES.to_vec()
    }

    /// Returns the next keys to scan from `start`, and a limit of at most `limit` entries, or `None` at the end. Unlike
    /// [`remaining`](Self::remaining), the range ends before a long run of entries that the index does not [need](Self::needs).
    ///
    /// Continue after the last entry found, or at the end of the range if there was none. The more pages have been added, the
    /// more is skipped.
    pub fn next_scan(&self, start: &[u8], limit: usize) -> Option<(Range<Vec<u8>>, usize)> {
        if start < LOSSES {
            return Some((
                start.to_vec()..LOSSES.to_vec(),
                limit.min(SEGMENTS_PER_SCAN),
            ));
        }
        (start < VALUES).then(|| (self.archived.gap(start), limit))
    }

    /// Returns the store's format, or `None` if no entry has been added.
    pub fn format(&self) -> Option<StoreFormat> {
        self.meta.as_ref().map(|meta| StoreFormat(meta.format))
    }

    /// Returns `false` for the record of a finished job that the index already has. It can be left out of a page.
    pub fn needs(&self, key: &[u8]) -> bool {
        Location::parse(key).is_none_or(|location| !self.archived.covers(location))
    }

    /// For tests: archives finished jobs as soon as there are `segment_jobs`, and compares only these bits of their hashes.
    #[doc(hidden)]
    pub fn archive_eagerly(&mut self, segment_jobs: usize, hash_mask: u64) {
        self.tuning = Tuning {
            recent_jobs: 0,
            segment_jobs: segment_jobs.max(1),
            hash_mask,
        };
    }

    /// Adds the first entries of the [`remaining`](Self::remaining) range, in ascending order. A damaged job is logged and
    /// skipped, and stays in the store.
    ///
    /// # Errors
    ///
    /// Fails if the store is not a hub's, or not one that this release can read.
    pub fn extend(&mut self, entries: Vec<(Vec<u8>, Vec<u8>)>) -> Result<(), HubStoreError> {
        self.add_page(HubPage::decode(entries))
    }

    /// As [`extend`](Self::extend), for entries that are already decoded.
    ///
    /// # Errors
    ///
    /// As [`extend`](Self::extend).
    #[doc(hidden)]
    pub fn add_page(&mut self, HubPage(entries): HubPage) -> Result<(), HubStoreError> {
        if let Some(last) = entries.last() {
            self.next_key = [&last.key, &[0][..]].concat();
        }
        for Entry { key, value, job } in entries {
            if key == META {
                self.meta = Some(read_meta(value.as_ref())?);
                continue;
            }
            if self.meta.is_some() && self.add_state(&key, value.as_ref()) {
                continue;
            }
            let location = Location::parse(&key).ok_or(HubStoreError::Foreign)?;
            if self
                .meta
                .as_ref()
                .is_none_or(|meta| meta.last_job < location.job.0)
            {
                return Err(HubStoreError::Damaged);
            }
            if !self.archived.covers(location) {
                self.add(location, job);
            }
        }
        Ok(())
    }

    /// Drops the jobs added so far, so that a store of any size can be checked. The index must not start a hub afterwards.
    #[doc(hidden)]
    pub fn discard_jobs(&mut self) {
        self.take_jobs();
        self.evicted.clear();
    }

    /// Adds the entry of a segment, a schedule, a batch, a rate or an evicted key. Returns `false` for any other.
    fn add_state(&mut self, key: &[u8], value: Option<&Payload>) -> bool {
        if let Some(number) = segment_of(MEMBERS, key) {
            self.archived.add_members(number, value.cloned());
        } else if let Some(number) = segment_of(STUBS, key) {
            let last_job = self.meta.as_ref().map_or(0, |meta| meta.last_job);
            self.archived.add_stubs(number, value, last_job);
            self.relocation.note_position(self.archived.last_position());
        } else if let Some(id) = key.strip_prefix(SCHEDULES) {
            let id = String::from_utf8_lossy(id).into_owned();
            match decode(value) {
                Some(cursor) => drop(self.cursors.insert(id, cursor)),
                None => tracing::error!(
                    schedule = id,
                    "this schedule's stored state is damaged; it continues from now"
                ),
            }
        } else if let Some(group) = key.strip_prefix(LOSSES) {
            let (group, losses) = (decode_key(group), decode(value));
            if group.is_none() || losses.is_none() {
                tracing::error!(
                    ?group,
                    "a batch's count of lost jobs is damaged; assuming one failure"
                );
            }
            if let Some((batch, name, scope)) = group {
                self.losses.push((
                    Group { batch, name, scope },
                    losses.unwrap_or_else(Losses::damaged),
                ));
            }
        } else if let Some(job) = job_of_evicted(key) {
            match decode(value) {
                Some(evicted) => self.evicted.push((job, evicted)),
                None => tracing::error!(
                    number = job.0,
                    "the evicted key of this job is damaged, and can run again"
                ),
            }
        } else if let Some(limiter) = key.strip_prefix(PACES) {
            // A damaged date counts as now, which can only delay a start.
            let date = decode(value).unwrap_or(u64::MAX);
            self.paces.extend(decode_key(limiter).map(|it| (it, date)));
        } else {
            return false;
        }
        true
    }

    fn add(&mut self, Location { job: id, position }: Location, job: Option<Box<Job>>) {
        if self.archived.has_moved(id) {
            return self.relocation.note_leftovers(id, Some(Leftovers::Inputs));
        }
        if job.is_none() {
            tracing::error!(
                number = id.0,
                "skipping a damaged job record; it stays in the store"
            );
        }
        let Some(position) = position else {
            return self.jobs.push((id, job));
        };
        let original = self.jobs.binary_search_by_key(&id, |(id, _)| *id);
        // The old record may predate a checkpoint that was committed with the move.
        let leftovers = (original.is_ok() && job.is_some()).then_some(Leftovers::Inputs);
        self.relocation.restore(id, position, leftovers);
        match original {
            // Also if the new record is damaged: the old one would run the job again.
            Ok(index) => self.jobs[index].1 = job,
            Err(_) => self.moved.extend(job.map(|job| (id, job))),
        }
    }

    /// Returns the jobs in the order of their numbers.
    pub(crate) fn take_jobs(&mut self) -> Vec<(JobId, Box<Job>)> {
        let intact = std::mem::take(&mut self.jobs).into_iter();
        let mut jobs: Vec<_> = intact.filter_map(|(id, job)| Some((id, job?))).collect();
        jobs.append(&mut self.moved);
        jobs.sort_by_key(|(id, _)| *id);
        jobs.dedup_by_key(|(id, _)| *id);
        jobs
    }

    /// Has the store record `name` as its hub when that starts. Call it once the index is complete.
    ///
    /// # Errors
    ///
    /// Fails if the store belongs to a hub with another name than this or [`HubConfig::renamed_from`].
    pub fn claim(&mut self, name: &AppId, config: &HubConfig) -> Result<(), HubStoreError> {
        if let Some(owner) = self.meta.as_ref().and_then(|meta| meta.owner.as_ref())
            && owner != name
            && config.renamed_from.as_deref() != Some(owner.as_str())
        {
            return Err(HubStoreError::OtherOwner(owner.to_string()));
        }
        self.owner = Some(name.clone());
        Ok(())
    }
}

fn decode<T: DeserializeOwned>(value: Option<&Payload>) -> Option<T> {
    value?.decode().ok()
}

fn decode_key<T: DeserializeOwned>(key: &[u8]) -> Option<T> {
    decode(Payload::from_received(key.to_vec()).ok().as_ref())
}

fn read_meta(value: Option<&Payload>) -> Result<Meta, HubStoreError> {
    #[derive(Deserialize)]
    struct Version {
        format: u32,
    }
    match decode(value) {
        Some(Version { format }) if format > FORMAT => Err(HubStoreError::NewerFormat(format)),
        Some(_) | None => decode(value)
            .filter(|meta: &Meta| meta.last_job < 1 << 53)
            .ok_or(HubStoreError::Damaged),
    }
}
