//! A file that is locked against other processes.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
#[cfg(target_os = "linux")]
use std::ops::{Bound, Range};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redb::StorageBackend as _;
use redb::backends::FileBackend;
#[cfg(target_os = "linux")]
use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate};

use super::disk::Device;
use super::error::Fault;

/// Job arguments and results may be confidential.
#[cfg(unix)]
const MODE: u32 = 0o600;

#[derive(Debug)]
pub(super) struct LockedFile {
    backend: FileBackend,
    file: File,
    /// Absolute, because the working directory may change.
    path: PathBuf,
}

impl LockedFile {
    pub(super) fn options() -> OpenOptions {
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        #[cfg(unix)]
        options.mode(MODE);
        options
    }

    pub(super) fn open(path: &Path, options: &OpenOptions) -> Result<Arc<Self>, Fault> {
        let file = options.open(path)?;
        if !file.metadata()?.is_file() {
            return Err(Fault::NotAStore);
        }
        let (backend, path) = (
            FileBackend::new(file.try_clone()?),
            std::path::absolute(path)?,
        );
        // The kind of lock that every release takes.
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Fault::Locked,
            TryLockError::Error(error) => error.into(),
        })?;
        let locked = Self {
            backend,
            file,
            path,
        };
        // A program that opens the file with redb 5 locks ranges of it, which on Linux are independent of that lock.
        #[cfg(target_os = "linux")]
        if let Ok(false) = (locked.backend).try_lock_range(Bound::Unbounded, Bound::Unbounded) {
            return Err(Fault::Locked);
        }
        Ok(Arc::new(locked))
    }

    /// Fails if the path no longer leads to this file.
    pub(super) fn check_path(&self) -> Result<(), Fault> {
        match self.is_at_path() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Fault::Unlinked),
            is_same => is_same?.then_some(()).ok_or(Fault::Unlinked),
        }
    }

    #[cfg(unix)]
    fn is_at_path(&self) -> io::Result<bool> {
        let (found, own) = (fs::metadata(&self.path)?, self.file.metadata()?);
        // A bind mount still leads to a file that has been deleted outside it.
        Ok((own.dev(), own.ino()) == (found.dev(), found.ino()) && own.nlink() > 0)
    }

    /// Creation times would not do: NTFS gives a new file that of the one whose name it has just taken.
    #[cfg(not(unix))]
    fn is_at_path(&self) -> io::Result<bool> {
        use same_file::Handle;
        Ok(Handle::from_path(&self.path)? == Handle::from_file(self.file.try_clone()?)?)
    }

    /// Only the owner can change the mode, and a store on a shared volume must still open.
    pub(super) fn restrict(&self) {
        #[cfg(unix)]
        if let Err(error) = self.file.set_permissions(fs::Permissions::from_mode(MODE)) {
            tracing::warn!(path = %self.path.display(), %error, "cannot restrict the job store to mode 0600");
        }
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Closing alone would leave the locks to a child process that has been forked, and has not yet started its program.
        let _ = self.backend.close();
        let _ = self.file.unlock();
    }
}

/// Makes the creation or renaming of a file durable.
pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    // Other systems cannot open a directory.
    if cfg!(unix)
        && let Some(directory) = fs::canonicalize(path)?.parent()
    {
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}

impl Device for LockedFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.backend.len()?)
    }

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        Ok(self.backend.read(offset, bytes)?)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        Ok(self.backend.write(offset, bytes)?)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn release(&self, range: Range<u64>) {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        // The blocks remain usable by the store.
        let _ = fallocate(&self.file, flags, range.start, range.end - range.start);
    }

    #[cfg(target_os = "linux")]
    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        use rustix::io::Errno;
        use rustix::process::{Resource, getrlimit};
        // tmpfs would answer a range beyond this limit with a fatal signal.
        let limit = getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX);
        let len = range.end.min(limit).saturating_sub(range.start);
        match fallocate(&self.file, FallocateFlags::KEEP_SIZE, range.start, len) {
            Err(error @ (Errno::NOSPC | Errno::DQUOT)) => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, range: Range<u64>) {
        let len = (range.end - range.start).try_into().ok();
        // The reads that follow report any error that matters.
        let _ = fadvise(&self.file, range.start, len, Advice::WillNeed);
    }
}
