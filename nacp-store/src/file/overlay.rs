//! A file whose changes wait in memory. redb verifies a file only while it repairs it, and a file that is refused must stay as it is.

use std::io;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::disk::{Device, Disk};

#[derive(Debug)]
pub(super) struct Overlay {
    file: Disk,
    /// `None` once they have been applied.
    changes: Mutex<Option<Changes>>,
}

#[derive(Debug)]
struct Changes {
    len: u64,
    /// How much of the file has never been cut off.
    kept: u64,
    /// Oldest first. Opening takes only a few.
    steps: Vec<Step>,
}

#[derive(Debug)]
enum Step {
    Write(u64, Vec<u8>),
    SetLen(u64),
    Sync,
}

impl Overlay {
    pub(super) fn new(file: Disk) -> io::Result<Self> {
        let len = file.len()?;
        let changes = Mutex::new(Some(Changes {
            len,
            kept: len,
            steps: Vec::new(),
        }));
        Ok(Self { file, changes })
    }

    /// Repeats the changes on the file, with their syncs, so that a crash finds it in a state that their author has allowed for.
    /// If that succeeds, later changes go straight to the file.
    pub(super) fn apply(&self) -> io::Result<()> {
        let mut changes = self.changes();
        for step in changes.iter().flat_map(|changes| &changes.steps) {
            match step {
                Step::Write(offset, bytes) => self.file.write(*offset, bytes)?,
                Step::SetLen(len) => self.file.set_len(*len)?,
                Step::Sync => self.file.sync()?,
            }
        }
        *changes = None;
        Ok(())
    }

    fn changes(&self) -> MutexGuard<'_, Option<Changes>> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns how many of `len` bytes at `offset` precede `end`.
fn before(end: u64, offset: u64, len: usize) -> usize {
    end.saturating_sub(offset).min(len as u64) as usize
}

impl Device for Overlay {
    fn len(&self) -> io::Result<u64> {
        let len = self.changes().as_ref().map(|changes| changes.len);
        len.map_or_else(|| self.file.len(), Ok)
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let Some(changes) = &*self.changes() else {
            return self.file.read(offset, bytes);
        };
        let len = bytes.len();
        if before(changes.len, offset, len) < len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (stored, beyond) = bytes.split_at_mut(before(changes.kept, offset, len));
        self.file.read(offset.min(changes.kept), stored)?;
        beyond.fill(0);
        for step in &changes.steps {
            match step {
                Step::Write(start, written) => {
                    let target = &mut bytes[before(*start, offset, len)..];
                    let source = &written[before(offset, *start, written.len())..];
                    let overlap = target.len().min(source.len());
                    target[..overlap].copy_from_slice(&source[..overlap]);
                }
                Step::SetLen(end) => bytes[before(*end, offset, len)..].fill(0),
                Step::Sync => {}
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let Some(changes) = &mut *self.changes() else {
            return self.file.write(offset, bytes);
        };
        changes.len = changes.len.max(offset + bytes.len() as u64);
        changes.steps.push(Step::Write(offset, bytes.to_vec()));
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let Some(changes) = &mut *self.changes() else {
            return self.file.set_len(len);
        };
        (changes.len, changes.kept) = (len, changes.kept.min(len));
        changes.steps.push(Step::SetLen(len));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let Some(changes) = &mut *self.changes() else {
            return self.file.sync();
        };
        changes.steps.push(Step::Sync);
        Ok(())
    }

    fn prefetch(&self, range: Range<u64>) {
        self.file.prefetch(range);
    }
}
