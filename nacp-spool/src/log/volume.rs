//! What all queues of a spool share: the disk, the numbering of files, the reserve, and the marker with its counts.

use bytes::{Buf as _, BufMut as _};

use super::names::{FIRST_MARKER, Kind, MARKER, RESERVE, SegmentName};
use super::slots::{SLOTS_BYTES, Slots};
use crate::config::Config;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::random::Random;

/// The marker's name has no salt.
const MARKER_SALT: u32 = 1;

/// The records that the spool has ever lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Losses {
    pub(crate) evicted: u64,
    pub(crate) damaged: u64,
}

pub(crate) struct Volume {
    disk: Box<dyn Disk>,
    random: Random,
    last_number: u64,
    segment_limit: u32,
    /// The length of the reserve, and what it has even for an empty spool.
    reserved: u64,
    min_reserve: u64,
    /// The part of the reserve that new dead letters must leave for their retry.
    kept: u64,
    /// Whether a file has been removed or renamed since the folder was synced.
    has_unsynced_removal: bool,
    /// `None` until the marker has its full length.
    marker: Option<Slots>,
    /// Whether the marker still has the name of format 1.
    is_first_format: bool,
    pub(crate) losses: Losses,
    /// The files hold at least so many records and dead letters. An open that finds fewer knows that some have vanished.
    tally: u64,
    /// What the marker holds, unless a write of it has failed.
    saved: Option<(Losses, u64)>,
}

impl Volume {
    pub(super) fn load(
        mut disk: Box<dyn Disk>,
        files: &[(String, u64)],
        config: &Config,
        seed: u64,
    ) -> Result<Self, StorageError> {
        let len_of = |name: &str| Some(files.iter().find(|file| file.0 == name)?.1);
        let (mut marker, mut losses, mut tally) = (None, Losses::default(), 0);
        let is_first_format = len_of(MARKER).is_none() && len_of(FIRST_MARKER).is_some();
        let name = if is_first_format {
            FIRST_MARKER
        } else {
            MARKER
        };
        if len_of(name) == Some(SLOTS_BYTES.into()) {
            let (slots, value) = Slots::load(&mut *disk, name, MARKER_SALT)?;
            let mut value = &value[..];
            losses.evicted = value.try_get_u64_le().unwrap_or_default();
            losses.damaged = value.try_get_u64_le().unwrap_or_default();
            tally = value.try_get_u64_le().unwrap_or_default();
            marker = Some(slots);
        }
        let segments = files.iter().filter_map(|it| SegmentName::parse(&it.0));
        let numbers = segments.map(|name| name.key.number.max(name.store));
        Ok(Self {
            disk,
            random: Random::new(seed),
            last_number: numbers.max().unwrap_or_default(),
            segment_limit: config.segment_limit(),
            reserved: len_of(RESERVE).unwrap_or_default(),
            min_reserve: config.min_reserve,
            kept: 0,
            has_unsynced_removal: false,
            marker,
            is_first_format,
            losses,
            tally: 0,
            saved: Some((losses, tally)),
        })
    }

    /// Marks the folder as a spool, and makes durable what a killed process has created or removed in it.
    pub(crate) fn claim(&mut self) -> Result<(), StorageError> {
        // A reader of format 1 would miss the segments that have an owner, so it must refuse the folder.
        if std::mem::take(&mut self.is_first_format) {
            self.rename(FIRST_MARKER, MARKER)?;
        }
        if self.marker.is_none() {
            self.disk.create(MARKER).map_err(StorageError::of)?;
            self.fill(MARKER, SLOTS_BYTES)?;
            self.marker = Some(Slots::default());
        }
        self.sync_folder()
    }

    pub(super) fn disk(&mut self) -> &mut dyn Disk {
        &mut *self.disk
    }

    pub(crate) const fn has_marker(&self) -> bool {
        self.marker.is_some()
    }

    /// Returns whether a bad sector may hide newer counts.
    pub(crate) fn is_marker_uncertain(&self) -> bool {
        self.marker.as_ref().is_some_and(|it| it.is_uncertain)
    }

    pub(crate) const fn has_reserve(&self) -> bool {
        self.reserved > 0
    }

    /// Segments of dead letters are smaller, since a retry on a full disk has to copy one before it can delete it.
    pub(super) fn segment_limit(&self, kind: Kind) -> u32 {
        match kind {
            Kind::Calls => self.segment_limit,
            Kind::Dead => (self.segment_limit / 4).max(self.segment_limit.min(64 << 10)),
        }
    }

    pub(crate) const fn random(&mut self) -> &mut Random {
        &mut self.random
    }

    /// Returns a number above all that the folder's names contain.
    pub(super) fn next_number(&mut self) -> Result<u64, StorageError> {
        let exhausted = || std::io::Error::other("the spool has run out of file numbers");
        let next = self.last_number.checked_add(1);
        self.last_number = next.ok_or_else(|| StorageError::of(exhausted()))?;
        Ok(self.last_number)
    }

    /// Creates a file of zeros, or none. Its name is durable at once, and its contents with its next sync.
    pub(super) fn create(&mut self, name: &str, len: u32) -> Result<(), StorageError> {
        self.disk.create(name).map_err(StorageError::of)?;
        let created = self.fill(name, len).and_then(|()| self.sync_folder());
        // If this fails too, the next open finds a segment without records, and removes it.
        created.inspect_err(|_| drop(self.remove(name)))
    }

    fn fill(&mut self, name: &str, len: u32) -> Result<(), StorageError> {
        let written = self.disk.write(name, 0, &vec![0; len as usize]);
        written.map_err(StorageError::of)
    }

    pub(super) fn remove(&mut self, name: &str) -> Result<(), StorageError> {
        self.has_unsynced_removal = true;
        match self.disk.remove(name).map_err(StorageError::of) {
            Err(error) if error.is_not_found() => Ok(()),
            removed => removed,
        }
    }

    pub(super) fn rename(&mut self, name: &str, new: &str) -> Result<(), StorageError> {
        self.has_unsynced_removal = true;
        self.disk.rename(name, new).map_err(StorageError::of)
    }

    /// Keeps a power cut from bringing back removed files, whose records would be repeated, or from undoing a rename.
    pub(super) fn sync_removals(&mut self) -> Result<(), StorageError> {
        match self.has_unsynced_removal {
            true => self.sync_folder(),
            false => Ok(()),
        }
    }

    fn sync_folder(&mut self) -> Result<(), StorageError> {
        self.disk.sync_folder().map_err(StorageError::of_sync)?;
        self.has_unsynced_removal = false;
        Ok(())
    }

    /// Returns what a retry needs to move one segment of so many bytes of dead letters.
    fn retry_space(&self, bytes: u64) -> u64 {
        let segment = u64::from(self.segment_limit(Kind::Dead));
        self.min_reserve + bytes.min(segment).next_power_of_two().min(segment)
    }

    /// Grows the reserve to what a store of so many bytes can need for a compaction, and then for a retry. New records are stored only
    /// after that, so they never take its space.
    pub(crate) fn fit_reserve(&mut self, store_bytes: u64) -> Result<(), StorageError> {
        let limit = u64::from(self.segment_limit);
        let segment = store_bytes.min(limit).next_power_of_two().min(limit);
        let for_retries = self.retry_space(store_bytes).max(self.kept);
        self.grow_reserve(self.min_reserve + segment / 4 + for_retries)
    }

    /// Keeps enough of the reserve for the retry of so many bytes of dead letters.
    pub(super) fn keep_for_retries(&mut self, bytes: u64) {
        if bytes > 0 {
            self.kept = self.kept.max(self.retry_space(bytes));
        }
    }

    fn grow_reserve(&mut self, wanted: u64) -> Result<(), StorageError> {
        if wanted <= self.reserved {
            return Ok(());
        } else if self.reserved == 0 {
            self.disk.create(RESERVE).map_err(StorageError::of)?;
        }
        // It needs no sync: the space is taken at once, and the next open sees what a power cut has left.
        let zeros = vec![0; (wanted - self.reserved) as usize];
        let written = self.disk.write(RESERVE, self.reserved, &zeros);
        match written
            .and_then(|()| self.disk.check_name(RESERVE))
            .map_err(StorageError::of)
        {
            Ok(()) => self.reserved = wanted,
            Err(error) if error.is_not_found() && self.reserved > 0 => {
                self.reserved = 0;
                return self.grow_reserve(wanted);
            }
            Err(error) => {
                drop(self.disk.truncate(RESERVE, self.reserved));
                return Err(error);
            }
        }
        Ok(())
    }

    /// Runs a write that lets the spool drain, and gives it the reserve if the disk is full. One that stores dead letters must leave
    /// the space that their retry needs.
    pub(super) fn with_reserve(
        &mut self,
        target: Kind,
        mut write: impl FnMut(&mut Self) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let kept = if target == Kind::Dead { self.kept } else { 0 };
        self.grow_reserve(kept)?;
        match write(self) {
            Err(error) if error.is_disk_full() && self.reserved > kept => {
                self.remove(RESERVE)?;
                self.reserved = 0;
                self.sync_removals()?;
                self.grow_reserve(kept)?;
                write(self)
            }
            written => written,
        }
    }

    /// Returns the tally that the open has read, until the marker is saved.
    pub(crate) fn saved_tally(&self) -> u64 {
        self.saved.map_or(0, |(_, tally)| tally)
    }

    /// Replaces one queue's part of the tally.
    pub(super) const fn retally(&mut self, old: u64, new: u64) {
        self.tally = self.tally - old + new;
    }

    /// Saves the losses and the tally if they have changed. A marker that somebody has deleted is created again.
    pub(crate) fn save_marker(&mut self) -> Result<(), StorageError> {
        if Some((self.losses, self.tally)) == self.saved && !self.is_marker_uncertain() {
            return Ok(());
        }
        self.saved = None;
        match self.write_marker() {
            Err(error) if error.is_not_found() => {
                self.marker = None;
                self.write_marker()
            }
            written => written,
        }
    }

    fn write_marker(&mut self) -> Result<(), StorageError> {
        if self.marker.is_none() {
            self.claim()?;
        }
        let mut value = Vec::new();
        for number in [self.losses.evicted, self.losses.damaged, self.tally] {
            value.put_u64_le(number);
        }
        let marker = self.marker.get_or_insert_default();
        marker.save(&mut *self.disk, MARKER, MARKER_SALT, &value)?;
        self.saved = Some((self.losses, self.tally));
        Ok(())
    }
}
