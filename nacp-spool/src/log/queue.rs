//! A sequence of segments. Its memory grows with their number, not with that of the records.

use std::collections::BTreeMap;
use std::ops::{Add, Range, Sub};

use super::names::{Kind, SegmentName};
use super::segment::Segment;
use super::volume::Volume;
use crate::error::StorageError;
use crate::record::Record;

/// A position in a queue. Places are in the order of the appends, and are never reused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    segment: u64,
    pub(super) index: u16,
    pub(super) offset: u32,
}

/// The places from one up to, and without, another.
pub(crate) type Span = Range<Place>;

impl Place {
    pub(crate) const FIRST: Self = Self::new(0, 0, 0);

    pub(crate) const fn new(segment: u64, index: u16, offset: u32) -> Self {
        Self {
            segment,
            index,
            offset,
        }
    }

    /// Returns the span of only this record. Reading must not continue from its end, whose offset is unknown.
    pub(crate) const fn alone(self) -> Span {
        self..Self::new(self.segment, self.index + 1, 0)
    }
}

/// A number of records, and the bytes that they take.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

impl Load {
    pub(crate) const ONE: Self = Self::records(1);

    /// Returns a limit on the number alone.
    pub(crate) const fn records(records: u64) -> Self {
        let bytes = u64::MAX;
        Self { records, bytes }
    }
}

impl Add for Load {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            records: self.records.saturating_add(other.records),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

impl Sub for Load {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            records: self.records.saturating_sub(other.records),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }
}

/// A record that has been read from a queue.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) place: Place,
    pub(crate) len: u32,
    pub(crate) record: Record,
}

impl Entry {
    pub(super) const fn new(place: Place, len: u32, record: Record) -> Self {
        Self { place, len, record }
    }
}

/// The result of a read.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) entries: Vec<Entry>,
    /// Where the next read continues.
    pub(crate) next: Place,
    /// The error of a page whose records were passed over. They remain in the queue.
    pub(crate) unreadable: Option<StorageError>,
    room: Load,
}

impl Batch {
    pub(super) const fn is_full(&self) -> bool {
        self.room.records == 0 || self.room.bytes == 0
    }

    pub(super) fn push(&mut self, entry: Entry) {
        let bytes = entry.len.into();
        self.room = self.room - Load { records: 1, bytes };
        self.entries.push(entry);
    }
}

#[derive(Debug)]
pub(crate) struct Queue {
    store: u32,
    kind: Kind,
    segments: BTreeMap<u64, Segment>,
    load: Load,
    /// No live record precedes it.
    head: Place,
    unsaved_removals: usize,
    /// The records that reads have found damaged since the last [`take_damaged`](Self::take_damaged).
    damaged: u64,
}

impl Queue {
    pub(super) fn new(store: u32, kind: Kind) -> Self {
        Self {
            store,
            kind,
            segments: BTreeMap::new(),
            load: Load::default(),
            head: Place::FIRST,
            unsaved_removals: 0,
            damaged: 0,
        }
    }

    pub(super) fn insert(&mut self, key: u64, segment: Segment) {
        self.load = self.load + segment.live();
        self.segments.insert(key, segment);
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

    /// Returns the place of the record that was appended last, unless that is removed.
    pub(crate) fn newest(&self) -> Option<Place> {
        self.last()?.newest()
    }

    pub(crate) fn has_unsynced_records(&self) -> bool {
        self.last().is_some_and(Segment::has_unsynced_records)
    }

    /// Appends records, and takes those that it has stored off the front of `bodies`, also if it then fails.
    pub(crate) fn append(
        &mut self,
        volume: &mut Volume,
        bodies: &mut &[Vec<u8>],
        must_sync: bool,
    ) -> Result<(), StorageError> {
        while !bodies.is_empty() {
            let limit = volume.segment_limit();
            let last = self.segments.values_mut().next_back();
            let room = last.as_ref().map_or(0, |it| it.room_for(bodies, limit));
            let Some(last) = last.filter(|_| room > 0) else {
                self.add_segment(volume)?;
                continue;
            };
            let before = last.live();
            last.append(volume.disk(), &bodies[..room], must_sync)?;
            self.load = self.load + last.live() - before;
            *bodies = &bodies[room..];
        }
        Ok(())
    }

    fn add_segment(&mut self, volume: &mut Volume) -> Result<(), StorageError> {
        // So only the last segment can have unsynced records.
        self.sync(volume)?;
        self.close_last(volume);
        let (number, salt) = (volume.next_number()?, volume.random().next() >> 32);
        let name = SegmentName {
            store: self.store,
            key: (u64::from(number) << 32) | salt,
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
        let is_from_head = span.start <= self.head;
        let span = span.start.max(self.head)..span.end;
        let mut batch = Batch {
            entries: Vec::new(),
            next: span.end,
            unreadable: None,
            room: limit,
        };
        if span.is_empty() {
            return Ok(batch);
        }
        let keys = span.start.segment..=span.end.segment;
        for (_, segment) in self.segments.range_mut(keys) {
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

    /// Returns the spans of the segments whose live records take at most a quarter of them.
    ///
    /// An open segment may still fill up. It counts only on a full disk, and only if it is worth the pages of its successor.
    pub(crate) fn sparse_segments(&self, is_disk_full: bool) -> impl Iterator<Item = Span> {
        let is_sparse = move |segment: &&Segment| {
            let (live, used) = (segment.live(), segment.used());
            let is_final = !segment.is_open() || (is_disk_full && used >= MIN_REPLACED);
            is_final && live.records > 0 && live.bytes <= used / 4
        };
        self.segments.values().filter(is_sparse).map(Segment::span)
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
        let mut result = Ok(());
        self.unsaved_removals = 0;
        self.segments.retain(|_, segment| {
            let is_reused = keeps_open && segment.is_open() && segment.used() < MAX_REUSED;
            let stays = segment.live().records > 0 || is_reused;
            let step = match stays {
                true => segment.save(volume.disk()),
                false => segment.delete(volume),
            };
            stays | step.map_err(|error| result = Err(error)).is_err()
        });
        result.and(volume.sync_removals())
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
