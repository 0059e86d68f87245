//! The file as the store and redb see it.

use std::fmt::Debug;
use std::io;
use std::ops::{Deref, Range};
use std::sync::Arc;

use redb::BackendError;

/// A file, or a layer around one. The defaults suit a file whose blocks cannot be allocated or freed.
pub(super) trait Device: Debug + Send + Sync + 'static {
    fn len(&self) -> io::Result<u64>;

    /// Fails with `UnexpectedEof` beyond the end.
    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()>;

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Unless the file grows, this also frees all blocks beyond its end.
    fn set_len(&self, len: u64) -> io::Result<()>;

    fn sync(&self) -> io::Result<()>;

    /// Returns the blocks of `range`, within the file, to the file system if possible. Their contents are lost.
    fn release(&self, _range: Range<u64>) {}

    /// Allocates the blocks of `range` if possible, without changing the file's length. Fails only if the volume is full.
    fn allocate(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }

    /// Starts to read `range` into the page cache, if possible. Blocks only while the disk's queue is full.
    fn prefetch(&self, _range: Range<u64>) {}
}

/// A shared handle to a device. It outlives each `Database`, and offers redb no locks, so reopening never releases the file.
#[derive(Debug, Clone)]
pub(super) struct Disk(pub(super) Arc<dyn Device>);

impl Disk {
    /// Returns `len` bytes from the start, or all of a shorter file.
    pub(super) fn head(&self, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.0.len()?.min(len as u64) as usize];
        self.0.read(0, &mut bytes)?;
        Ok(bytes)
    }
}

impl Deref for Disk {
    type Target = dyn Device;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl redb::StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.len()?)
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read(offset, bytes)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync()?)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write(offset, bytes)?)
    }
}
