//! The real disk.

use std::collections::HashMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use super::Disk;
use super::platform::{
    FileId, Identity, id_at, id_of, identity, lockable, private_folder, read_at, sync_directory,
    writable, write_all_at,
};
use crate::error::{OpenErrorKind, StorageError};

/// The file whose lock excludes other writers, in every format. It is empty, because Windows does not let others read a locked file.
pub(crate) const LOCK: &str = "lock";

/// A busy destination uses two files at a time.
const OPEN_FILES: usize = 16;

/// Files with unsynced writes stay open up to this number, since the system may report a failed write only to their descriptor.
const UNSYNCED_FILES: usize = 64;

struct Open {
    name: String,
    file: File,
    id: FileId,
    is_unsynced: bool,
}

pub(crate) struct Folder {
    /// Absolute, because the working directory may change.
    path: PathBuf,
    identity: Identity,
    /// The most recently used file is last.
    files: Vec<Open>,
    /// The errors of the syncs that have preceded a close. The file's next sync returns its error.
    failed: HashMap<String, io::Error>,
    /// Without it, the folder is only read.
    lock: Option<(File, Option<File>)>,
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
            failed: HashMap::new(),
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
        let folder = lockable(&self.path);
        // Some network file systems cannot lock a folder. The lock file remains for them.
        if let Some(Err(TryLockError::WouldBlock)) = folder.as_ref().map(File::try_lock) {
            return Err(OpenErrorKind::Locked);
        }
        let file = writable().create(true).open(self.path.join(LOCK));
        let file = file.map_err(StorageError::of)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => OpenErrorKind::Locked,
            TryLockError::Error(error) => StorageError::of(error).into(),
        })?;
        self.lock = Some((file, folder));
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

    fn file(&mut self, name: &str) -> io::Result<&mut Open> {
        let open = match self.take(name) {
            Some(open) => open,
            None => {
                let open = self.open_file(name)?;
                self.make_room();
                open
            }
        };
        Ok(self.files.push_mut(open))
    }

    fn make_room(&mut self) {
        while self.files.len() >= OPEN_FILES
            && let Some(at) = self.files.iter().position(|it| !it.is_unsynced)
        {
            self.files.remove(at);
        }
        if self.files.len() >= UNSYNCED_FILES {
            let oldest = self.files.remove(0);
            if let Err(error) = oldest.file.sync_data() {
                self.failed.insert(oldest.name, error);
            }
        }
    }

    fn open_file(&self, name: &str) -> io::Result<Open> {
        let path = self.path_of(name)?;
        let file = match self.lock {
            Some(_) => writable().open(path)?,
            None => File::open(path)?,
        };
        Ok(Open {
            name: name.to_owned(),
            id: id_of(&file)?,
            file,
            is_unsynced: false,
        })
    }

    fn take(&mut self, name: &str) -> Option<Open> {
        let at = self.files.iter().rposition(|open| open.name == name)?;
        Some(self.files.remove(at))
    }

    fn forget(&mut self, name: &str) {
        self.take(name);
        self.failed.remove(name);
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
        self.forget(name);
        let path = self.path_of(name)?;
        writable().create(true).truncate(true).open(path).map(drop)
    }

    fn read(&mut self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        match self.file(name) {
            Ok(open) => Self::read_from(&open.file, offset, buffer),
            // Records are still delivered from a disk that has become read-only.
            Err(_) => Self::read_from(&File::open(self.path_of(name)?)?, offset, buffer),
        }
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let open = self.file(name)?;
        open.is_unsynced = true;
        write_all_at(&open.file, bytes, offset)
    }

    fn truncate(&mut self, name: &str, len: u64) -> io::Result<()> {
        self.file(name)?.file.set_len(len)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.failed.remove(name).map_or(Ok(()), Err)?;
        let open = self.file(name)?;
        open.is_unsynced = false;
        open.file.sync_data()?;
        self.check_name(name)
    }

    /// Writes to a file that has been deleted, renamed or replaced succeed, but no later process would find them.
    fn check_name(&mut self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        let open = self.file(name)?;
        match id_at(&path) {
            // On some file systems, such as FAT on macOS, a file gets another id with its first bytes.
            Ok(found) if found == open.id || found == id_of(&open.file)? => return Ok(()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(_) | Err(_) => {}
        }
        self.path_of(name)?;
        let message = format!("the file `{name}` has been deleted, renamed or replaced");
        Err(io::Error::new(io::ErrorKind::NotFound, message))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.forget(name);
        fs::remove_file(self.path_of(name)?)
    }

    fn rename(&mut self, name: &str, new: &str) -> io::Result<()> {
        self.forget(name);
        fs::rename(self.path_of(name)?, self.path.join(new))
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        sync_directory(&self.path)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_closed_before_its_sync_keeps_its_error() {
        for others in [OPEN_FILES, UNSYNCED_FILES] {
            let temporary = tempfile::tempdir().unwrap();
            let (mut folder, path) = (
                Folder::open(temporary.path()).unwrap(),
                temporary.path().join("first"),
            );
            folder.lock().unwrap();
            // This takes every write, and fails every sync.
            std::os::unix::fs::symlink("/dev/null", &path).unwrap();
            folder.write("first", 0, b"record").unwrap();
            for name in (0..others).map(|it| it.to_string()) {
                folder.create(&name).unwrap();
                folder.write(&name, 0, b"record").unwrap();
            }
            assert_eq!(folder.files.len(), UNSYNCED_FILES.min(others + 1));
            fs::remove_file(&path).unwrap();
            fs::write(&path, "").unwrap();
            assert_eq!(
                folder.sync("first").unwrap_err().kind(),
                io::ErrorKind::InvalidInput
            );
        }
    }
}
