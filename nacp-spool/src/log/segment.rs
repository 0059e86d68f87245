//! One file of records. Records are appended and never changed; removing one sets its bit in the marks.

use std::ops::Range;

use super::batch::{Batch, Entry};
use super::frame::{Head, stored_len};
use super::load::Load;
use super::marks::{MAX_RECORDS, Marks};
use super::names::SegmentName;
use super::place::{Place, Span};
use super::scanner::Scanner;
use super::slots::{SLOTS_BYTES, Slots};
use super::volume::Volume;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::owner::Owner;
use crate::record::Record;

/// Zeros are written ahead of the records, by at most so many bytes. A sync then writes no metadata, so it is faster and wears less.
const MAX_AHEAD: u32 = 256 << 10;

/// With a sync interval, a sync is also made once this much has been written.
const MAX_UNSYNCED: usize = 1 << 20;

/// The end is saved once it has moved this far. That bounds what an open reads, and what a truncation can take without a report.
const MAX_UNSAVED: u32 = 64 << 10;

#[derive(Debug)]
pub(super) struct Segment {
    name: String,
    /// The parts of `name`.
    parts: SegmentName,
    /// That of all its records. Once it is known, the next save renames the file.
    pub(super) owner: Owner,
    marks: Marks,
    slots: Slots,
    has_unsaved_marks: bool,
    /// The end that the slots name.
    saved_end: u32,
    /// The error of a page after that end which the open could not read. It may hold records, so the file is neither cut nor deleted.
    unread_end: Option<StorageError>,
    /// The length of the file.
    allocated: u32,
    /// Only a segment whose end is known to be followed by zeros takes more records.
    is_open: bool,
    durability: Durability,
    /// The last frames, if they are confirmed but not synced.
    unsynced: Vec<u8>,
    /// How many of the first records are known to be durable.
    durable: u16,
}

#[derive(Debug)]
enum Durability {
    Synced,
    /// This process, or one that was killed, may have written without a sync.
    Written,
    /// A sync has failed, so the system may have discarded the unsynced frames.
    Doubtful(StorageError),
}

impl Segment {
    pub(super) fn create(volume: &mut Volume, name: SegmentName) -> Result<Self, StorageError> {
        let segment = Self::new(name, SLOTS_BYTES);
        volume.create(&segment.name, SLOTS_BYTES)?;
        Ok(segment)
    }

    fn new(name: SegmentName, len: u32) -> Self {
        Self {
            name: name.to_string(),
            parts: name,
            owner: name.owner,
            marks: Marks::new(),
            slots: Slots::default(),
            has_unsaved_marks: false,
            saved_end: SLOTS_BYTES,
            unread_end: None,
            allocated: len,
            is_open: true,
            durability: Durability::Written,
            unsynced: Vec::new(),
            durable: 0,
        }
    }

    /// Reads the marks, and the records that were appended after those were saved. Also returns whether the file has a torn end.
    pub(super) fn load(
        disk: &mut dyn Disk,
        name: SegmentName,
        len: u64,
    ) -> Result<(Self, bool), StorageError> {
        let mut this = Self::new(name, len.try_into().unwrap_or(u32::MAX));
        let salt = this.salt();
        let (slots, value) = Slots::load(disk, &this.name, salt)?;
        // The next save replaces a slot that could not be read, after which the records count in the tally again.
        (this.has_unsaved_marks, this.slots) = (slots.is_uncertain, slots);
        this.marks = Marks::decode(&value).unwrap_or_else(Marks::new);
        (this.saved_end, this.durable) = (this.marks.end(), this.marks.count());
        let offsets = this.marks.end()..this.allocated;
        let indexes = this.marks.count()..MAX_RECORDS;
        let mut scanner = Scanner::new(disk, &this.name, salt, offsets, indexes);
        while let Some(head) = scanner.next_head()? {
            if let Some(body) = scanner.body(&head)? {
                this.is_open &= head.offset == this.marks.end();
                this.marks.push(
                    head.index,
                    head.offset,
                    head.len,
                    Record::error_len_of(body),
                );
                this.has_unsaved_marks = true;
            }
        }
        this.unread_end = scanner.unreadable().cloned();
        let is_cut = this.allocated < SLOTS_BYTES;
        let is_torn = (is_cut || scanner.has_skipped_data()) && this.unread_end.is_none();

        this.is_open &= !is_torn
            && this.unread_end.is_none()
            && this.marks.count() > 0
            && this.marks.end() <= this.allocated;
        Ok((this, is_torn))
    }

    const fn salt(&self) -> u32 {
        self.parts.key.salt
    }

    pub(super) const fn live(&self) -> Load {
        self.marks.load()
    }

    /// Returns how many of its live records the next open is sure to find.
    pub(super) fn durable_records(&self) -> u64 {
        // A slot that could not be read may have removed any of them.
        if self.slots.is_uncertain {
            return 0;
        }
        let unsynced = (self.durable..self.marks.count()).filter(|index| self.is_live(*index));
        self.live().records - unsynced.count() as u64
    }

    pub(super) const fn file_len(&self) -> u64 {
        self.allocated as u64
    }

    /// Returns the bytes of all its records, including the removed ones.
    pub(super) const fn used(&self) -> u64 {
        (self.marks.end() - SLOTS_BYTES) as u64
    }

    pub(super) fn is_live(&self, index: u16) -> bool {
        self.marks.is_live(index)
    }

    pub(super) const fn unread_end(&self) -> Option<&StorageError> {
        self.unread_end.as_ref()
    }

    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    pub(super) const fn has_unsynced_records(&self) -> bool {
        !self.unsynced.is_empty()
    }

    const fn place(&self, index: u16, offset: u32) -> Place {
        Place::new(self.parts.key, index, offset)
    }

    pub(super) const fn span(&self) -> Span {
        self.place(0, SLOTS_BYTES)..self.place(self.marks.count(), self.marks.end())
    }

    /// Returns the last live record at or after `from`.
    pub(super) fn last_live(&self, from: Place) -> Option<Place> {
        let index = self.indexes_from(from).rfind(|it| self.is_live(*it))?;
        let is_last = index + 1 == self.marks.count();
        Some(self.place(index, if is_last { self.marks.last() } else { 0 }))
    }

    /// Returns a live record at or after `from`, which `draw` chooses.
    pub(super) fn any_live(&self, from: Place, draw: u32) -> Option<Place> {
        let indexes = self.indexes_from(from);
        let start = indexes.start + ((u64::from(draw) * indexes.len() as u64) >> 32) as u16;
        Some(self.place(self.marks.first_live(start..indexes.end)?, 0))
    }

    fn indexes_from(&self, from: Place) -> Range<u16> {
        from.max(self.span().start).index..self.marks.count()
    }

    /// Returns how many of an owner's records fit. An empty segment takes one of any size.
    pub(super) fn room_for(&self, owner: Owner, bodies: &[Vec<u8>], limit: u32) -> usize {
        let (mut used, is_own) = (self.used(), owner == self.owner && self.is_named());
        let indexes = (self.marks.count()..MAX_RECORDS).filter(|_| self.is_open && is_own);
        let fits = |(index, body): &(u16, &Vec<u8>)| {
            used += stored_len(body);
            *index == 0 || used <= limit.into()
        };
        indexes.zip(bodies).take_while(fits).count()
    }

    /// Appends all records or none. They must fit.
    pub(super) fn append(
        &mut self,
        disk: &mut dyn Disk,
        bodies: &[Vec<u8>],
        must_sync: bool,
    ) -> Result<(), StorageError> {
        if self.doubt().is_some() {
            self.sync(disk)?;
        }
        let mut frames = Vec::new();
        for (index, body) in (self.marks.count()..).zip(bodies) {
            let offset = self.marks.end() + frames.len() as u32;
            Head::encode(&mut frames, self.salt(), offset, index, body);
        }
        // Other frames must never be written where some of these may be.
        let written = self.write(disk, &frames, must_sync);
        written.inspect_err(|_| self.close(disk))?;
        for body in bodies {
            let (index, offset) = (self.marks.count(), self.marks.end());
            self.marks.push(
                index,
                offset,
                stored_len(body) as u32,
                Record::error_len_of(body),
            );
        }
        if matches!(self.durability, Durability::Synced) {
            self.durable = self.marks.count();
        }
        self.has_unsaved_marks |= self.marks.end() - self.saved_end >= MAX_UNSAVED;
        Ok(())
    }

    fn write(
        &mut self,
        disk: &mut dyn Disk,
        frames: &[u8],
        must_sync: bool,
    ) -> Result<(), StorageError> {
        let (start, len) = (self.marks.end(), frames.len() as u32);
        let grows = start + len > self.allocated;
        self.allocated = self.allocated.max(start + len);
        self.durability = Durability::Written;
        let written = disk.write(&self.name, start.into(), frames);
        written.map_err(StorageError::of)?;
        if !must_sync && self.unsynced.len() + frames.len() <= MAX_UNSYNCED {
            disk.check_name(&self.name).map_err(StorageError::of)?;
            self.unsynced.extend_from_slice(frames);
            return Ok(());
        }
        if grows && len < MAX_AHEAD / 8 {
            let end = self.allocated;
            self.allocated = (end + end.min(MAX_AHEAD)).next_multiple_of(4096);
            // Without the zeros, the next sync is only slower.
            let zeros = vec![0; (self.allocated - end) as usize];
            drop(disk.write(&self.name, end.into(), &zeros));
        }
        self.sync(disk)
    }

    pub(super) fn sync(&mut self, disk: &mut dyn Disk) -> Result<(), StorageError> {
        if matches!(self.durability, Durability::Synced) {
            return Ok(());
        }
        let rewritten = self.rewrite(disk);
        let synced = rewritten.and_then(|()| disk.sync(&self.name).map_err(StorageError::of_sync));
        match &synced {
            Ok(()) => {
                (self.durability, self.unsynced) = (Durability::Synced, Vec::new());
                self.durable = self.marks.count();
            }
            // The file has been deleted. That must not keep its successor from taking records.
            Err(error) if error.is_not_found() => {
                (self.is_open, self.unsynced) = (false, Vec::new());
                self.durable = self.marks.count();
            }
            Err(error) => self.durability = Durability::Doubtful(error.clone()),
        }
        synced
    }

    /// Returns the error of the failed sync, if the disk may lack confirmed records because of it.
    fn doubt(&self) -> Option<&StorageError> {
        match &self.durability {
            Durability::Doubtful(error) if self.has_unsynced_records() => Some(error),
            Durability::Doubtful(_) | Durability::Synced | Durability::Written => None,
        }
    }

    fn rewrite(&self, disk: &mut dyn Disk) -> Result<(), StorageError> {
        if self.doubt().is_none() {
            return Ok(());
        }
        let start = u64::from(self.marks.end()) - self.unsynced.len() as u64;
        let written = disk.write(&self.name, start, &self.unsynced);
        written.map_err(StorageError::of)
    }

    /// Takes no more records, and frees what follows the last one.
    pub(super) fn close(&mut self, disk: &mut dyn Disk) {
        let end = self.marks.end();
        let has_excess = self.allocated > end && self.unread_end.is_none();
        if has_excess && disk.truncate(&self.name, end.into()).is_ok() {
            self.allocated = end;
        }
        self.has_unsaved_marks |= self.is_open && self.marks.count() > 0;
        self.is_open = false;
    }

    /// Makes the next save record where the records end, so that damage to the last ones cannot pass for a torn write.
    pub(super) const fn touch(&mut self) {
        self.has_unsaved_marks = true;
    }

    pub(super) fn remove(&mut self, indexes: Range<u16>, len: u32) -> u16 {
        let count = self.marks.remove(indexes, len);
        self.has_unsaved_marks |= count > 0;
        count
    }

    pub(super) fn save(&mut self, disk: &mut dyn Disk) -> Result<(), StorageError> {
        if !self.has_unsaved_marks {
            return Ok(());
        }
        // The marks must count only durable records, and the other slot must be durable before this one can be torn.
        let (salt, value) = (self.salt(), self.marks.encode());
        let synced = self.sync(disk);
        match synced.and_then(|()| self.slots.save(disk, &self.name, salt, &value)) {
            Err(error) if error.is_not_found() => self.is_open = false,
            saved => saved?,
        }
        (self.has_unsaved_marks, self.saved_end) = (false, self.marks.end());
        Ok(())
    }

    /// Returns whether the file's name has its owner.
    fn is_named(&self) -> bool {
        self.parts.owner.stored() == self.owner.stored()
    }

    /// Stores an owner that has become known. That is durable once the folder is synced.
    pub(super) fn save_owner(&mut self, volume: &mut Volume) -> Result<(), StorageError> {
        if self.is_named() {
            return Ok(());
        }
        let owner = self.owner;
        let parts = SegmentName {
            owner,
            ..self.parts
        };
        let (name, synced) = (parts.to_string(), self.sync(volume.disk()));
        match synced.and_then(|()| volume.rename(&self.name, &name)) {
            Err(error) if error.is_not_found() => self.is_open = false,
            renamed => renamed?,
        }
        (self.name, self.parts) = (name, parts);
        Ok(())
    }

    pub(super) fn delete(&self, volume: &mut Volume) -> Result<(), StorageError> {
        volume.remove(&self.name)
    }

    /// Adds the live records of `span` to the batch until that is full, and removes the damaged ones. Returns their number.
    pub(super) fn read(
        &mut self,
        disk: &mut dyn Disk,
        span: &Span,
        batch: &mut Batch,
    ) -> Result<u64, StorageError> {
        let mut damage = Vec::new();
        self.scan(disk, span, batch, &mut damage)?;
        let removed = damage.into_iter().map(|gap| {
            let len = gap.end.offset.saturating_sub(gap.start.offset);
            u64::from(self.remove(gap.start.index..gap.end.index, len))
        });
        Ok(removed.sum())
    }

    fn scan(
        &self,
        disk: &mut dyn Disk,
        span: &Span,
        batch: &mut Batch,
        damage: &mut Vec<Span>,
    ) -> Result<(), StorageError> {
        let own = self.span();
        let (from, until) = (span.start.max(own.start), span.end.min(own.end));
        let mut at = if from.offset == 0 { own.start } else { from };
        // A frame's length must not allocate more than a truncated file has.
        let offsets = at.offset..own.end.offset.min(self.allocated);
        let indexes = at.index..own.end.index;
        let mut scanner = Scanner::new(disk, &self.name, self.salt(), offsets, indexes);
        while let Some(live) = self.marks.first_live(at.index.max(from.index)..until.index) {
            if batch.is_full() {
                batch.next = at;
                return Ok(());
            }
            while at.index <= live {
                let head = scanner.next_head()?;
                let found = head.map_or(own.end, |head| self.place(head.index, head.offset));
                let mut gap = at..found;
                at = found;
                if let Some(head) = head.filter(|head| head.index <= live) {
                    at = self.place(head.index + 1, head.offset + head.len);
                    if head.index == live {
                        match scanner.body(&head)?.and_then(Record::decode) {
                            Some(record) => {
                                batch.push(Entry::new(found, head.len, self.owner, record))
                            }
                            None => gap.end = at,
                        }
                    }
                } else if head.is_some() {
                    // The loop must see this head again.
                    scanner.rewind(found.index, found.offset);
                }
                if self
                    .marks
                    .first_live(gap.start.index..gap.end.index)
                    .is_some()
                {
                    match scanner.unreadable().or_else(|| self.doubt()) {
                        Some(error) => batch.unreadable = Some(error.clone()),
                        None => damage.push(gap),
                    }
                }
            }
        }
        batch.next = until;
        Ok(())
    }
}
