//! A file whose changes stay in memory. redb cannot open a database without writing to it.

use std::io;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redb::StorageBackend;

use super::disk::{Device, Disk};

#[derive(Debug)]
pub(super) struct Overlay {
    file: Disk,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    len: u64,
    /// How much of the file has never been cut off.
    kept: u64,
    /// With their offsets, oldest first. Opening makes only a few.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    pub(super) fn new(file: Disk) -> io::Result<Self> {
        let len = file.len()?;
        let changes = Mutex::new(Changes {
            len,
            kept: len,
            writes: Vec::new(),
        });
        Ok(Self { file, changes })
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns how many of `len` bytes at `offset` precede `end`.
fn before(end: u64, offset: u64, len: usize) -> usize {
    end.saturating_sub(offset).min(len as u64) as usize
}

impl Device for Overlay {
    fn prefetch(&self, range: Range<u64>) {
        self.file.0.prefetch(range);
    }
}

impl StorageBackend for Overlay {
    fn len(&self) -> io::Result<u64> {
        Ok(self.changes().len)
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let changes = self.changes();
        if before(changes.len, offset, len) < len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut bytes = self
            .file
            .read(offset.min(changes.kept), before(changes.kept, offset, len))?;
        bytes.resize(len, 0);
        for (start, data) in &changes.writes {
            let target = &mut bytes[before(*start, offset, len)..];
            let source = &data[before(offset, *start, data.len())..];
            let overlap = target.len().min(source.len());
            target[..overlap].copy_from_slice(&source[..overlap]);
        }
        Ok(bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut changes = self.changes();
        (changes.len, changes.kept) = (len, changes.kept.min(len));
        for (start, data) in &mut changes.writes {
            data.truncate(before(len, *start, data.len()));
        }
        Ok(())
    }

    fn sync_data(&self, _eventual: bool) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut changes = self.changes();
        changes.len = changes.len.max(offset + data.len() as u64);
        changes.writes.push((offset, data.to_vec()));
        Ok(())
    }
}
