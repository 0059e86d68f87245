//! What all queues of a spool share: the disk, the numbering of files, the reserve, and the counts of lost records.

use bytes::{Buf as _, BufMut as _};

use super::names::{MARKER, RESERVE, SegmentName};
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
    /// The length of the reserve, and what it has beyond a quarter of a segment.
    reserved: u64,
    min_reserve: u64,
    /// Whether a file has been removed since the folder was synced.
    has_unsynced_removal: bool,
    /// `None` until the marker has its full length.
    marker: Option<Slots>,
    pub(crate) losses: Losses,
    saved_losses: Losses,
}

impl Volume {
    pub(super) fn load(
        mut disk: Box<dyn Disk>,
        files: &[(String, u64)],
        config: &Config,
        seed: u64,
    ) -> Result<Self, StorageError> {
        let len_of = |name: &str| Some(files.iter().find(|file| file.0 == name)?.1);
        let (mut marker, mut losses) = (None, Losses::default());
        if len_of(MARKER) == Some(SLOTS_BYTES.into()) {
            let (slots, value) = Slots::load(&mut *disk, MARKER, MARKER_SALT)?;
            let mut value = &value[..];
            losses.evicted = value.try_get_u64_le().unwrap_or_default();
            losses.damaged = value.try_get_u64_le().unwrap_or_default();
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
            has_unsynced_removal: false,
            marker,
            losses,
            saved_losses: losses,
        })
    }

    /// Marks the folder as a spool, and makes durable what a killed process has created or removed in it.
    pub(crate) fn claim(&mut self) -> Result<(), StorageError> {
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

    pub(super) const fn segment_limit(&self) -> u32 {
        self.segment_limit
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

    /// Keeps a power cut from bringing back removed files, whose records would be repeated.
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

    /// Grows the reserve to what compacting a queue of so many bytes can need. New records are stored only after that, so they never take
    /// its space.
    pub(crate) fn fit_reserve(&mut self, queue_bytes: u64) -> Result<(), StorageError> {
        let segment = queue_bytes
            .min(self.segment_limit.into())
            .next_power_of_two();
        let wanted = self.min_reserve + segment.min(self.segment_limit.into()) / 4;
        if wanted <= self.reserved {
            return Ok(());
        } else if self.reserved == 0 {
            self.disk.create(RESERVE).map_err(StorageError::of)?;
        }
        // It needs no sync: the space is taken at once, and the next open sees what a power cut has left.
        let zeros = vec![0; (wanted - self.reserved) as usize];
        let written = self.disk.write(RESERVE, self.reserved, &zeros);
        match written.map_err(StorageError::of) {
            Ok(()) => self.reserved = wanted,
            Err(error) if error.is_not_found() && self.reserved > 0 => {
                self.reserved = 0;
                return self.fit_reserve(queue_bytes);
            }
            Err(error) => {
                drop(self.disk.truncate(RESERVE, self.reserved));
                return Err(error);
            }
        }
        Ok(())
    }

    /// Runs a write that lets the spool drain, and gives it the reserve if the disk is full.
    pub(super) fn with_reserve(
        &mut self,
        mut write: impl FnMut(&mut Self) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        match write(self) {
            Err(error) if error.is_disk_full() && self.reserved > 0 => {
                self.remove(RESERVE)?;
                self.reserved = 0;
                self.sync_removals()?;
                write(self)
            }
            written => written,
        }
    }

    pub(crate) fn save_losses(&mut self) -> Result<(), StorageError> {
        if let Some(marker) = &mut self.marker
            && self.losses != self.saved_losses
        {
            let mut value = Vec::new();
            value.put_u64_le(self.losses.evicted);
            value.put_u64_le(self.losses.damaged);
            marker.save(&mut *self.disk, MARKER, MARKER_SALT, &value)?;
            self.saved_losses = self.losses;
        }
        Ok(())
    }
}
