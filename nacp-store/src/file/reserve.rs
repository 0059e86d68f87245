//! Holds back space on the volume, because deleting needs new pages too.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use super::disk::{Device, Disk};

const BYTES: u64 = 520 << 10;

/// A file that keeps blocks allocated beyond its end, where redb never writes. They stay allocated after it is closed.
#[derive(Debug)]
pub(super) struct Reserve {
    file: Disk,
    is_held: AtomicBool,
}

impl Reserve {
    pub(super) const fn new(file: Disk) -> Self {
        Self {
            file,
            is_held: AtomicBool::new(false),
        }
    }

    /// Fails if the volume is full.
    pub(super) fn hold(&self) -> io::Result<()> {
        if !self.is_held.load(Ordering::Relaxed) {
            self.allocate_from(self.file.len()?)?;
            self.is_held.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the blocks to the file system, including any that an earlier process has left.
    pub(super) fn spend(&self) -> io::Result<()> {
        self.is_held.store(false, Ordering::Relaxed);
        // ext4 punches no hole beyond the end of a file.
        self.file.set_len(self.file.len()?)
    }

    fn allocate_from(&self, end: u64) -> io::Result<()> {
        self.file.allocate(end..end + BYTES)
    }
}

impl Device for Reserve {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, bytes)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write(offset, bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if !self.is_held.load(Ordering::Relaxed) {
            return self.file.set_len(len);
        }
        let current = self.file.len()?;
        if len > current {
            // Growing gives the old blocks to redb, so the new ones must exist first.
            if let Err(error) = self.allocate_from(len) {
                // This frees those that a partial allocation has taken.
                self.set_len(current)?;
                return Err(error);
            }
            return self.file.set_len(len);
        }
        self.is_held.store(false, Ordering::Relaxed);
        self.file.set_len(len)?;
        // If another program was quicker to take the blocks, the next write asks again.
        let _ = self.hold();
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn release(&self, range: Range<u64>) {
        self.file.release(range);
    }

    fn prefetch(&self, range: Range<u64>) {
        self.file.prefetch(range);
    }
}
