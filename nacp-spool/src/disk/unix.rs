//! What the real disk needs of Unix.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

/// Tells a folder from what is at its path after a rename or an unmount.
pub(super) type Identity = (u64, u64);

pub(super) fn identity(path: &Path) -> io::Result<Identity> {
    fs::metadata(path).map(|it| (it.dev(), it.ino()))
}

pub(super) fn private_folder() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

pub(super) fn writable() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}

pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.read_at(buffer, offset)
}

pub(super) fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Identifies a file within its folder.
pub(super) type FileId = u64;

pub(super) fn id_of(file: &File) -> io::Result<FileId> {
    Ok(file.metadata()?.ino())
}

/// Reading a file's times makes Linux give its next write a new timestamp, which each sync would then store too. So this asks for none.
pub(super) fn id_at(path: &Path) -> io::Result<FileId> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
        if let Ok(found) = statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
            return Ok(found.stx_ino);
        }
    }
    Ok(fs::metadata(path)?.ino())
}

/// Returns the folder as something to lock, which unlike the lock file no cleaner deletes.
pub(super) fn lockable(path: &Path) -> Option<File> {
    File::open(path).ok()
}

pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    match File::open(path)?.sync_all() {
        // The file system has no such operation, as with the read-only root above a mounted volume.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}
