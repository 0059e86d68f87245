//! The real disk.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use super::Disk;
use super::platform::{
    Identity, identity, is_deleted, private_folder, read_at, sync_directory, writable, write_all_at,
};
use crate::error::{OpenErrorKind, StorageError};

/// The file whose lock excludes other writers, in every format. It is empty, because Windows does not let others read a locked file.
pub(crate) const LOCK: &str = "lock";

/// A busy destination uses two files at a time.
const OPEN_FILES: usize = 16;

pub(crate) struct Folder {
    /// Absolute, because the working directory may change.
    path: PathBuf,
    identity: Identity,
    /// The most recently used file is last.
    files: Vec<(String, File)>,
    /// Without it, the folder is only read.
    lock: Option<File>,
}

impl Folder {
    /// Opens a folder for reading.
    pub(crate) fn open(path: &Path) -> Result<Self, OpenErrorKind> {
        if !fs::metadata(path).map_err(StorageError::of)?.is_dir() {
            return Err(OpenErrorKind::NotASpool);
        }
        Ok(Self {
            path: fs::canonicalize(path).map_err(StorageError::of)?,
            identity: identity(path).map_err(StorageError::of)?,
            files: Vec::new(),
            lock: None,
        })
    }

    /// Creates the folder unless something has its name. A missing parent is an error, since it may be a volume that is not mounted.
    pub(crate) fn create(path: &Path) -> Result<(), StorageError> {
        match private_folder().create(path) {
            Err(_) if path.exists() => Ok(()),
            created => created.map_err(StorageError::of),
        }
    }

    /// Becomes the only writer, until this value is dropped or the process ends.
    pub(crate) fn lock(&mut self) -> Result<(), OpenErrorKind> {
        let file = writable().create(true).open(self.path.join(LOCK));
        let file = file.map_err(StorageError::of)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => OpenErrorKind::Locked,
            TryLockError::Error(error) => StorageError::of(error).into(),
        })?;
        self.lock = Some(file);
        // An earlier process may have created the folder, and been killed before it synced the parent.
        match self.path.parent().map_or(Ok(()), sync_directory) {
            // A parent that this user may not read belongs to whoever installed the folder.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            synced => Ok(synced.map_err(StorageError::of_sync)?),
        }
    }

    /// Fails if the folder is not at its path. Its files may still exist, so that must not be reported as their absence.
    fn path_of(&self, name: &str) -> io::Result<PathBuf> {
        match identity(&self.path) {
            Ok(found) if found == self.identity => Ok(self.path.join(name)),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(_) | Err(_) => Err(io::Error::other(
                "the spool's folder has been deleted, moved or unmounted",
            )),
        }
    }

    fn file(&mut self, name: &str) -> io::Result<&File> {
        let entry = match self.take(name) {
            Some(entry) => entry,
            None => (name.to_owned(), self.open_file(name)?),
        };
        if self.files.len() == OPEN_FILES {
            self.files.remove(0);
        }
        Ok(&self.files.push_mut(entry).1)
    }

    fn open_file(&self, name: &str) -> io::Result<File> {
        let path = self.path_of(name)?;
        match self.lock {
            Some(_) => writable().open(path),
            None => File::open(path),
        }
    }

    fn take(&mut self, name: &str) -> Option<(String, File)> {
        let at = self.files.iter().rposition(|(open, _)| open == name)?;
        Some(self.files.remove(at))
    }

    fn read_from(file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match read_at(file, &mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }
}

impl Disk for Folder {
    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            // On Windows, the entry's own metadata can be out of date.
            let len = match fs::metadata(entry.path()) {
                Ok(metadata) => metadata.len(),
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(_) if entry.file_type()?.is_symlink() => continue,
                Err(error) => return Err(error),
            };
            files.push((entry.file_name().to_string_lossy().into_owned(), len));
        }
        Ok(files)
    }

    fn create(&mut self, name: &str) -> io::Result<()> {
        self.take(name);
        let path = self.path_of(name)?;
        writable().create(true).truncate(true).open(path).map(drop)
    }

    fn read(&mut self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        match self.file(name) {
            Ok(file) => Self::read_from(file, offset, buffer),
            // Records are still delivered from a disk that has become read-only.
            Err(_) => Self::read_from(&File::open(self.path_of(name)?)?, offset, buffer),
        }
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        write_all_at(self.file(name)?, bytes, offset)
    }

    fn truncate(&mut self, name: &str, len: u64) -> io::Result<()> {
        self.file(name)?.set_len(len)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        let file = self.file(name)?;
        file.sync_data()?;
        // Writes to a deleted file succeed, but no later process would find them.
        if is_deleted(file, &path)? {
            let message = format!("the file `{name}` has been deleted");
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.take(name);
        fs::remove_file(self.path_of(name)?)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        sync_directory(&self.path)
    }
}
