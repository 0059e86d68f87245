//! A sequence of segments. Its memory grows with their number, not with that of the records.

use std::collections::{BTreeMap, btree_map};

use nacp::internal::{KnownUser, Login};

use super::batch::Batch;
use super::load::Load;
use super::names::{Key, Kind, SegmentName};
use super::place::{Place, Span};
use super::segment::Segment;
use super::volume::Volume;
use crate::error::StorageError;
use crate::owner::Owner;

#[derive(Debug)]
pub(crate) struct Queue {
    store: u64,
    kind: Kind,
    segments: BTreeMap<Key, Segment>,
    load: Load,
    /// No live record precedes it.
    head: Place,
    unsaved_removals: usize,
    /// The records that reads have found damaged since the last [`take_damaged`](Self::take_damaged).
    damaged: u64,
    /// Its part of the volume's tally.
    tallied: u64,
    /// As whom the destination knows the app. The segments of other users wait.
    pub(crate) users: Vec<KnownUser>,
}

impl Queue {
    pub(super) fn new(store: u64, kind: Kind) -> Self {
        Self {
            store,
            kind,
            segments: BTreeMap::new(),
            load: Load::default(),
            head: Place::FIRST,
            unsaved_removals: 0,
            damaged: 0,
            tallied: 0,
            users: Vec::new(),
        }
    }

    pub(super) fn insert(&mut self, key: Key, segment: Segment) {
        // Where a rename is not atomic, a file can have two names.
        if let btree_map::Entry::Vacant(vacant) = self.segments.entry(key) {
            self.load = self.load + vacant.insert(segment).live();
        }
    }

    pub(super) fn absorb(&mut self, mut other: Self) {
        self.segments.append(&mut other.segments);
        (self.load, self.head) = (self.load + other.load, Place::FIRST);
        self.damaged += other.damaged;
    }

    /// Closes every segment that recovery may not append to.
    pub(super) fn repair(&mut self, volume: &mut Volume) {
        for (age, segment) in self.segments.values_mut().rev().enumerate() {
            if age > 0 || !segment.is_open() {
                segment.close(volume.disk());
            }
        }
    }

    pub(crate) const fn load(&self) -> Load {
        self.load
    }

    /// Counts the records of the owners that match.
    pub(crate) fn count(&self, matches: impl Fn(Owner) -> bool) -> u64 {
        let segments = self.segments.values().filter(|it| matches(it.owner));
        segments.map(|segment| segment.live().records).sum()
    }

    /// Returns whether a place is in a segment that waits for another user.
    pub(crate) fn waits(&self, place: Place) -> bool {
        let segment = self.segments.get(&place.segment);
        segment.is_some_and(|segment| segment.owner.waits(&self.users))
    }

    /// Returns the first place of each segment with records that wait for another user.
    pub(crate) fn waiting_segments(&self) -> Vec<Place> {
        let live = self.segments.values().filter(|it| it.live().records > 0);
        let waiting = live.filter(|it| it.owner.waits(&self.users));
        waiting.map(|segment| segment.span().start).collect()
    }

    /// Replaces the pending owners. Returns whether that must be saved.
    pub(crate) fn resolve(&mut self, mut owner_of: impl FnMut(Login) -> Owner) -> bool {
        let mut is_changed = false;
        for segment in self.segments.values_mut() {
            if let Owner::Pending(login) = segment.owner {
                segment.owner = owner_of(login);
                is_changed |= segment.owner.stored() != Owner::Unknown;
            }
        }
        is_changed
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.segments.values().map(Segment::file_len).sum()
    }

    /// Returns the bytes of its frames, including the removed ones.
    pub(super) fn used(&self) -> u64 {
        self.segments.values().map(Segment::used).sum()
    }

    /// Counts all durable records in the tally.
    pub(super) fn raise_tally(&mut self, volume: &mut Volume) {
        let durable = self.segments.values().map(Segment::durable_records).sum();
        volume.retally(std::mem::replace(&mut self.tallied, durable), durable);
    }

    /// Takes the removed records out of the tally, which must be saved before their removal is.
    pub(super) fn lower_tally(&mut self, volume: &mut Volume) {
        if self.tallied > 0 {
            let durable = self.segments.values().map(Segment::durable_records).sum();
            let lowered = self.tallied.min(durable);
            volume.retally(std::mem::replace(&mut self.tallied, lowered), lowered);
        }
    }

    pub(super) fn has_files(&self) -> bool {
        !self.segments.is_empty()
    }

    pub(crate) const fn unsaved_removals(&self) -> usize {
        self.unsaved_removals
    }

    pub(super) fn take_damaged(&mut self) -> u64 {
        std::mem::take(&mut self.damaged)
    }

    fn last(&self) -> Option<&Segment> {
        self.segments.values().next_back()
    }

    pub(crate) fn span(&self) -> Span {
        Place::FIRST..self.last().map_or(Place::FIRST, |last| last.span().end)
    }

    /// Returns the segments from a place on, without those that wait for another user.
    fn sendable(&self, from: Place) -> impl DoubleEndedIterator<Item = &Segment> + Clone {
        let segments = self.segments.range(from.segment..).map(|(_, it)| it);
        segments.filter(|segment| !segment.owner.waits(&self.users))
    }

    /// Returns the newest record at or after `from` that may be sent.
    pub(crate) fn newest(&self, from: Place) -> Option<Place> {
        let mut segments = self.sendable(from).rev();
        segments.find_map(|segment| segment.last_live(from))
    }

    /// Returns a record at or after `from` that may be sent, which `draw` chooses. It may miss one.
    pub(crate) fn sample(&self, from: Place, draw: u64) -> Option<Place> {
        let mut segments = self.sendable(from);
        let index = ((draw >> 32) * segments.clone().count() as u64) >> 32;
        segments.nth(index as usize)?.any_live(from, draw as u32)
    }

    pub(crate) fn has_unsynced_records(&self) -> bool {
        self.last().is_some_and(Segment::has_unsynced_records)
    }

    /// Appends records, and takes those that it has stored off the front of `bodies`, also if it then fails.
    pub(crate) fn append(
        &mut self,
        volume: &mut Volume,
        owner: Owner,
        bodies: &mut &[Vec<u8>],
        must_sync: bool,
    ) -> Result<(), StorageError> {
        while !bodies.is_empty() {
            let limit = volume.segment_limit(self.kind);
            let last = self.segments.values_mut().next_back();
            let room = last
                .as_ref()
                .map_or(0, |it| it.room_for(owner, bodies, limit));
            let Some(last) = last.filter(|_| room > 0) else {
                self.add_segment(volume, owner)?;
                continue;
            };
            let before = last.live();
            last.append(volume.disk(), &bodies[..room], must_sync)?;
            self.load = self.load + last.live() - before;
            *bodies = &bodies[room..];
        }
        Ok(())
    }

    fn add_segment(&mut self, volume: &mut Volume, owner: Owner) -> Result<(), StorageError> {
        // So only the last segment can have unsynced records. One that has lost its name has failed a send already.
        match self.sync(volume) {
            Err(error) if error.is_not_found() => {}
            synced => synced?,
        }
        self.close_last(volume);
        let (number, salt) = (volume.next_number()?, volume.random().next() as u32);
        let name = SegmentName {
            store: self.store,
            key: Key { number, salt },
            owner,
            kind: self.kind,
        };
        self.insert(name.key, Segment::create(volume, name)?);
        Ok(())
    }

    pub(super) fn close_last(&mut self, volume: &mut Volume) {
        if let Some(last) = self.segments.values_mut().next_back() {
            last.close(volume.disk());
        }
    }

    /// Makes the records that were appended without a sync durable.
    pub(crate) fn sync(&mut self, volume: &mut Volume) -> Result<(), StorageError> {
        let last = self.segments.values_mut().next_back();
        let unsynced = last.filter(|last| last.has_unsynced_records());
        unsynced.map_or(Ok(()), |last| last.sync(volume.disk()))
    }

    /// Reads the live records of `span` in order, until either number of `limit` is reached. Damaged ones are removed and counted.
    pub(crate) fn read(
        &mut self,
        volume: &mut Volume,
        span: Span,
        limit: Load,
    ) -> Result<Batch, StorageError> {
        self.read_for(volume, span, limit, false)
    }

    /// As [`read`](Self::read), but passes the records that wait for another user, without reading them.
    pub(crate) fn read_sendable(
        &mut self,
        volume: &mut Volume,
        span: Span,
        limit: Load,
    ) -> Result<Batch, StorageError> {
        self.read_for(volume, span, limit, true)
    }

    fn read_for(
        &mut self,
        volume: &mut Volume,
        span: Span,
        limit: Load,
        passes_waiting: bool,
    ) -> Result<Batch, StorageError> {
        let mut is_from_head = span.start <= self.head;
        let span = span.start.max(self.head)..span.end;
        let mut batch = Batch::new(span.end, limit);
        if span.is_empty() {
            return Ok(batch);
        }
        let keys = span.start.segment..=span.end.segment;
        for (_, segment) in self.segments.range_mut(keys) {
            if passes_waiting && segment.owner.waits(&self.users) {
                is_from_head = false;
                continue;
            }
            let before = segment.live();
            self.damaged += segment.read(volume.disk(), &span, &mut batch)?;
            self.load = self.load + segment.live() - before;
            if batch.is_full() {
                break;
            }
        }
        if !batch.is_full() {
            batch.next = span.end;
        }
        if let Some(first) = batch.entries.first()
            && is_from_head
            && batch.unreadable.is_none()
        {
            self.head = first.place;
        }
        Ok(batch)
    }

    /// Removes a record in memory. Returns whether it was live.
    pub(crate) fn remove(&mut self, place: Place, len: u32) -> bool {
        let Some(segment) = self.segments.get_mut(&place.segment) else {
            return false;
        };
        let before = segment.live();
        let was_live = segment.remove(place.index..place.index + 1, len) > 0;
        self.load = self.load + segment.live() - before;
        self.unsaved_removals += usize::from(was_live);
        was_live
    }

    pub(crate) fn contains(&self, place: Place) -> bool {
        let segment = self.segments.get(&place.segment);
        segment.is_some_and(|segment| segment.is_live(place.index))
    }

    /// Returns the span and the live bytes of each segment whose live records take at most so many eighths of it.
    ///
    /// An open segment may still fill up. It counts only on a full disk, and only if it is worth the pages of its successor.
    pub(crate) fn sparse_segments(
        &self,
        eighths: u64,
        is_disk_full: bool,
    ) -> impl Iterator<Item = (Span, u64)> {
        let is_sparse = move |segment: &&Segment| {
            let (live, used) = (segment.live(), segment.used());
            let is_final = !segment.is_open() || (is_disk_full && used >= MIN_REPLACED);
            is_final && live.records > 0 && 8 * live.bytes <= eighths * used
        };
        let sparse = self.segments.values().filter(is_sparse);
        sparse.map(|segment| (segment.span(), segment.live().bytes))
    }

    /// Makes the removals durable, and deletes the segments without live records. With `keeps_open`, a small open one stays, so that
    /// a queue which is usually empty does not create a file for each record.
    ///
    /// One failure does not keep the other segments from being saved. The next save repeats what has failed.
    pub(crate) fn save(
        &mut self,
        volume: &mut Volume,
        keeps_open: bool,
    ) -> Result<(), StorageError> {
        self.lower_tally(volume);
        // A disk that refuses this may be full, and the deletions are what frees it.
        let mut result = volume.save_marker();
        self.unsaved_removals = 0;
        self.segments.retain(|_, segment| {
            let is_reused = keeps_open && segment.is_open() && segment.used() < MAX_REUSED;
            let stays = segment.live().records > 0 || is_reused || segment.unread_end().is_some();
            let step = match stays {
                true => {
                    let saved = (segment.save(volume.disk()), segment.save_owner(volume));
                    saved.0.and(saved.1)
                }
                false => segment.delete(volume),
            };
            stays | step.map_err(|error| result = Err(error)).is_err()
        });
        let synced = volume.sync_removals();
        volume.save_marker().and(synced).and(result)
    }

    /// Removes all records, or those that wait for another user, in memory and without reading them. Returns their number.
    pub(crate) fn clear(&mut self, only_waiting: bool) -> u64 {
        let before = self.load.records;
        for segment in self.segments.values_mut() {
            if !only_waiting || segment.owner.waits(&self.users) {
                self.load = self.load - segment.live();
                segment.remove(0..segment.span().end.index, 0);
            }
        }
        before - self.load.records
    }

    /// Makes the next save record where the queue ends.
    pub(super) fn touch(&mut self) {
        let last = self.segments.values_mut().next_back();
        last.into_iter().for_each(Segment::touch);
    }
}

/// The bytes of removed records from which an empty open segment is deleted.
const MAX_REUSED: u64 = 256 << 10;

/// The size from which an open segment is replaced to free space.
const MIN_REPLACED: u64 = 32 << 10;
