use std::io;
use std::ops::Range;
use std::sync::Arc;

use redb::StorageBackend;

/// Asking for the file's length would double the system calls of a read of at most so many bytes.
const SHORT_READ: usize = 64 << 10;

/// A file whose blocks can be allocated and freed without changing its length. The defaults suit one that cannot.
pub(super) trait Device: StorageBackend {
    /// Returns the blocks of `range` to the file system, if possible. Their contents are lost.
    fn release(&self, _range: Range<u64>) {}

    /// Allocates the blocks of `range`, if possible. Fails only if the volume is full.
    fn reserve(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }

    /// Starts to read `range` into the page cache, if possible. Blocks only while the disk's queue is full.
    fn prefetch(&self, _range: Range<u64>) {}
}

impl Device for redb::backends::InMemoryBackend {}

/// A shared handle to the locked file. It outlives each `Database`, so reopening never releases the lock.
#[derive(Debug, Clone)]
pub(super) struct Disk(pub(super) Arc<dyn Device>);

impl StorageBackend for Disk {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let check = || match offset.saturating_add(len as u64) > self.len()? {
            true => Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
            false => Ok(()),
        };
        // redb allocates `len` bytes before reading, and on Windows it loops forever at the end of the file.
        if len > SHORT_READ || !cfg!(unix) {
            check()?;
        }
        let read = self.0.read(offset, len);
        read.or_else(|error| check().and(Err(error)))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let grows = len > self.len()?;
        self.0.set_len(len)?;
        // The next header declares this length. If only the header survived a power failure, the file would look truncated.
        if grows {
            self.0.sync_data(false)?;
        }
        Ok(())
    }

    fn sync_data(&self, eventual: bool) -> io::Result<()> {
        self.0.sync_data(eventual)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write(offset, data)
    }
}
