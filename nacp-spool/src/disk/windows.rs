//! What the real disk needs of Windows.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::os::windows::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

/// `FILE_SHARE_READ | FILE_SHARE_WRITE`. So nobody can delete a file that is open here, or rename its folder.
const SHARED_EXCEPT_DELETION: u32 = 3;

/// Whether there is a folder at the path.
pub(super) type Identity = bool;

pub(super) fn identity(path: &Path) -> io::Result<Identity> {
    fs::metadata(path).map(|it| it.is_dir())
}

/// The folder inherits its parent's access list.
pub(super) fn private_folder() -> DirBuilder {
    DirBuilder::new()
}

pub(super) fn writable() -> OpenOptions {
    let mut options = OpenOptions::new();
    options
        .read(true)
        .write(true)
        .share_mode(SHARED_EXCEPT_DELETION);
    options
}

pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.seek_read(buffer, offset)
}

pub(super) fn write_all_at(mut file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.seek(SeekFrom::Start(offset))?;
    file.write_all(bytes)
}

/// An open file cannot lose its name, so all have the same id.
pub(super) type FileId = u8;

pub(super) const fn id_of(_: &File) -> io::Result<FileId> {
    Ok(0)
}

pub(super) const fn id_at(_: &Path) -> io::Result<FileId> {
    Ok(0)
}

/// The lock file is enough, since nobody can delete it.
pub(super) const fn lockable(_: &Path) -> Option<File> {
    None
}

/// A directory cannot be synced. NTFS logs its changes, and a file's sync writes that log.
pub(super) const fn sync_directory(_: &Path) -> io::Result<()> {
    Ok(())
}
