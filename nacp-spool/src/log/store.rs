//! The records and dead letters of one destination, and the moves between them.

use std::collections::BTreeMap;

use nacp::AppId;

use super::batch::Entry;
use super::load::Load;
use super::names::{Kind, SegmentName, check_format};
use super::place::Span;
use super::queue::Queue;
use super::segment::Segment;
use super::volume::Volume;
use crate::config::Config;
use crate::disk::Disk;
use crate::error::{OpenErrorKind, StorageError};
use crate::record::Destination;

/// What a folder holds. Loading it writes nothing, so it can also be done beside a writer.
pub(crate) struct Contents {
    pub(crate) volume: Volume,
    /// A store without a readable record has no known destination.
    pub(crate) stores: Vec<(Option<Destination>, Store)>,
    /// How many records the files lack, compared with the tally.
    pub(crate) vanished: u64,
}

impl Contents {
    pub(crate) fn load(
        mut disk: Box<dyn Disk>,
        config: &Config,
        seed: u64,
    ) -> Result<Self, OpenErrorKind> {
        let files = disk.list().map_err(StorageError::of)?;
        check_format(&files)?;
        let mut volume = Volume::load(disk, &files, config, seed)?;
        let mut found = BTreeMap::new();
        for (name, len) in &files {
            if let Some(name) = SegmentName::parse(name) {
                let store = found.entry(name.store);
                let store = store.or_insert_with(|| Store::numbered(name.store));
                store.load_segment(&mut volume, name, *len)?;
            }
        }
        let present = found.values().map(|it| it.load().records).sum();
        let mut vanished = volume.saved_tally().saturating_sub(present);
        if found.values().any(|it| it.unreadable.is_some()) {
            // A bad sector may hide them. They stay in the tally, so that a later open finds or counts them.
            volume.retally(0, std::mem::take(&mut vanished));
        }
        let mut stores: Vec<(_, Store)> = Vec::new();
        for mut store in found.into_values() {
            let destination = store.find_destination(&mut volume)?;
            // A destination gets a second number if a power cut undoes a deletion, or a bad sector hides its files from one open.
            match stores
                .iter_mut()
                .find(|it| destination.is_some() && it.0 == destination)
            {
                Some((_, earlier)) => earlier.absorb(store),
                None => stores.push((destination, store)),
            }
        }
        Ok(Self {
            volume,
            stores,
            vanished,
        })
    }
}

#[derive(Debug)]
pub(crate) struct Store {
    number: u64,
    pub(crate) calls: Queue,
    pub(crate) dead: Queue,
    torn_ends: u64,
    /// The error of a bad sector that the open has met.
    unreadable: Option<StorageError>,
}

impl Store {
    pub(crate) fn new(volume: &mut Volume) -> Result<Self, StorageError> {
        volume.next_number().map(Self::numbered)
    }

    fn numbered(number: u64) -> Self {
        Self {
            number,
            calls: Queue::new(number, Kind::Calls),
            dead: Queue::new(number, Kind::Dead),
            torn_ends: 0,
            unreadable: None,
        }
    }

    fn load_segment(
        &mut self,
        volume: &mut Volume,
        name: SegmentName,
        len: u64,
    ) -> Result<(), StorageError> {
        let (segment, is_torn) = match Segment::load(volume.disk(), name, len) {
            // A writer has drained it since the folder was listed.
            Err(error) if error.is_not_found() => return Ok(()),
            loaded => loaded?,
        };
        self.torn_ends += u64::from(is_torn);
        self.unreadable = segment
            .unread_end()
            .cloned()
            .or_else(|| self.unreadable.take());
        self.queue(name.kind).insert(name.key, segment);
        Ok(())
    }

    fn absorb(&mut self, other: Self) {
        self.calls.absorb(other.calls);
        self.dead.absorb(other.dead);
        self.torn_ends += other.torn_ends;
        self.unreadable = other.unreadable.or_else(|| self.unreadable.take());
    }

    /// Every record names its destination, so no damaged header can orphan the others.
    fn find_destination(
        &mut self,
        volume: &mut Volume,
    ) -> Result<Option<Destination>, StorageError> {
        for queue in [&mut self.calls, &mut self.dead] {
            let batch = queue.read(volume, queue.span(), Load::ONE)?;
            if let Some(entry) = batch.entries.first() {
                return Ok(Some(Destination::of(&entry.record.call)));
            }
            self.unreadable = batch.unreadable.or_else(|| self.unreadable.take());
        }
        Ok(None)
    }

    /// Cuts off torn ends. Returns their number, and the error of a bad sector that may hide records until the next open.
    pub(crate) fn repair(&mut self, volume: &mut Volume) -> (u64, Option<StorageError>) {
        self.calls.repair(volume);
        self.dead.repair(volume);
        volume.keep_for_retries(self.dead.load().bytes);
        (self.torn_ends, self.unreadable.take())
    }

    const fn queue(&mut self, kind: Kind) -> &mut Queue {
        match kind {
            Kind::Calls => &mut self.calls,
            Kind::Dead => &mut self.dead,
        }
    }

    pub(crate) const fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn load(&self) -> Load {
        self.calls.load() + self.dead.load()
    }

    pub(crate) fn has_files(&self) -> bool {
        self.calls.has_files() || self.dead.has_files()
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.calls.file_bytes() + self.dead.file_bytes()
    }

    /// Returns the bytes of dead letters that the caps do not count: their errors, and removed letters whose file remains.
    pub(crate) fn error_bytes(&self) -> u64 {
        self.dead.used().saturating_sub(self.dead.load().bytes)
    }

    pub(crate) fn raise_tally(&mut self, volume: &mut Volume) {
        self.calls.raise_tally(volume);
        self.dead.raise_tally(volume);
    }

    pub(crate) fn lower_tally(&mut self, volume: &mut Volume) {
        self.calls.lower_tally(volume);
        self.dead.lower_tally(volume);
    }

    /// Returns the number of records that reads have found damaged since the last call.
    pub(crate) fn take_damaged(&mut self) -> u64 {
        self.calls.take_damaged() + self.dead.take_damaged()
    }

    /// Turns records into dead letters. Each has its error set.
    pub(crate) fn bury(
        &mut self,
        volume: &mut Volume,
        entries: &[Entry],
    ) -> Result<(), StorageError> {
        self.transfer(volume, entries, Kind::Calls, Kind::Dead)
    }

    /// Turns dead letters into the newest records.
    pub(crate) fn revive(
        &mut self,
        volume: &mut Volume,
        entries: &mut [Entry],
    ) -> Result<(), StorageError> {
        for Entry { record, .. } in entries.iter_mut() {
            (record.error, record.was_moved) = (None, false);
        }
        self.transfer(volume, entries, Kind::Dead, Kind::Calls)
    }

    /// Moves up to `count` live records of a segment to the end of the queue. Once it has none, the next save deletes it.
    pub(crate) fn compact(
        &mut self,
        volume: &mut Volume,
        segment: Span,
        count: usize,
    ) -> Result<(), StorageError> {
        if segment.end == self.calls.span().end {
            self.calls.close_last(volume);
        }
        let mut batch = self
            .calls
            .read(volume, segment, Load::records(count as u64))?;
        if let Some(error) = batch.unreadable {
            return Err(error);
        }
        for entry in &mut batch.entries {
            entry.record.was_moved = true;
        }
        self.transfer(volume, &batch.entries, Kind::Calls, Kind::Calls)
    }

    /// Removes each record only once its copy is durable. A crash in between leaves both, with the same id.
    fn transfer(
        &mut self,
        volume: &mut Volume,
        entries: &[Entry],
        from: Kind,
        to: Kind,
    ) -> Result<(), StorageError> {
        let (count, copied) = self.copy(volume, entries, to);
        for entry in &entries[..count] {
            self.queue(from).remove(entry.place, entry.len);
        }
        copied
    }

    /// Appends copies of records, and returns how many of them are durable.
    fn copy(
        &mut self,
        volume: &mut Volume,
        entries: &[Entry],
        to: Kind,
    ) -> (usize, Result<(), StorageError>) {
        if entries.is_empty() {
            return (0, Ok(()));
        } else if to == Kind::Dead {
            let added: u64 = entries.iter().map(|it| u64::from(it.len)).sum();
            volume.keep_for_retries(self.dead.load().bytes + added);
        }
        let (target, mut count) = (self.queue(to), 0);
        let mut runs = entries.chunk_by(|a, b| a.owner == b.owner);
        let copied = runs.try_for_each(|run| {
            let bodies: Vec<_> = run.iter().map(|it| it.record.encode()).collect();
            let (owner, mut rest) = (run[0].owner, &bodies[..]);
            let append = |volume: &mut Volume| target.append(volume, owner, &mut rest, true);
            let copied = volume.with_reserve(to, append);
            count += run.len() - rest.len();
            copied
        });
        (count, copied)
    }

    /// Makes the oldest dead letters, or else records, the newest of `target`, for its app. Returns their number, which is zero only if
    /// none is left.
    pub(crate) fn redirect(
        &mut self,
        volume: &mut Volume,
        (target, app): (&mut Self, &AppId),
        limit: Load,
    ) -> Result<u64, StorageError> {
        // New sends would otherwise keep the letters waiting.
        for kind in [Kind::Dead, Kind::Calls] {
            let source = self.queue(kind);
            let mut batch = source.read(volume, source.span(), limit)?;
            if batch.entries.is_empty() {
                batch.unreadable.map_or(Ok(()), Err)?;
                continue;
            }
            for Entry { record, .. } in &mut batch.entries {
                (record.call.to, record.call.among) = (Some(app.clone()), None);
                record.was_moved = false;
            }
            let (count, copied) = target.copy(volume, &batch.entries, kind);
            for entry in &batch.entries[..count] {
                source.remove(entry.place, entry.len);
            }
            let saved = source.save(volume, false);
            return copied.and(saved).map(|()| count as u64);
        }
        Ok(0)
    }

    /// See [`Queue::save`].
    pub(crate) fn save(
        &mut self,
        volume: &mut Volume,
        keeps_open: bool,
    ) -> Result<(), StorageError> {
        let calls = self.calls.save(volume, keeps_open);
        self.dead.save(volume, false).and(calls)
    }

    /// Saves for the last time.
    pub(crate) fn close(&mut self, volume: &mut Volume) -> Result<(), StorageError> {
        self.calls.touch();
        self.dead.touch();
        self.save(volume, false)
    }
}
