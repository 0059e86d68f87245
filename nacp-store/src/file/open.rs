//! Creates and locks the store's file.

use std::fs::{self, File, OpenOptions};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;

use redb::StorageBackend as _;
use redb::backends::FileBackend;

use super::disk::Disk;
use super::engine::Engine;
use super::error::Fault;
use super::header::Header;

/// Job arguments and results may be confidential.
#[cfg(unix)]
const MODE: u32 = 0o600;

pub(super) fn open(path: &Path) -> Result<Engine, Fault> {
    let mut disk = lock(options().create(true).open(path)?)?;
    if disk.len()? == 0 {
        // The lock on the empty file excludes other creators, but one may have replaced it before we got the lock.
        if fs::metadata(path)?.len() == 0 {
            create(&fs::canonicalize(path)?)?;
        }
        disk = lock(options().open(path)?)?;
    }
    let format = Header::read(&disk)?.primary().format();
    let engine = Engine::open(disk)?;
    if format == 2 {
        tracing::info!(path = %path.display(), "upgraded the job store to file format 3");
        // Only the owner can change the mode, and a store on a shared volume must still open.
        #[cfg(unix)]
        if let Err(error) = fs::set_permissions(path, fs::Permissions::from_mode(MODE)) {
            tracing::warn!(path = %path.display(), %error, "cannot restrict the job store to mode 0600");
        }
    }
    Ok(engine)
}

/// Builds the store under a temporary name, because a half-written store is indistinguishable from
/// a damaged one.
fn create(path: &Path) -> Result<(), Fault> {
    let temporary = path.with_added_extension("new");
    if let Err(error) = fs::remove_file(&temporary)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error.into());
    }
    Engine::format(lock(options().create_new(true).open(&temporary)?)?)?;
    fs::rename(&temporary, path)?;
    // Other systems cannot open a directory.
    if cfg!(unix)
        && let Some(directory) = path.parent()
    {
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}

fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    #[cfg(unix)]
    options.mode(MODE);
    options
}

fn lock(file: File) -> Result<Disk, Fault> {
    if !file.metadata()?.is_file() {
        return Err(Fault::NotAStore);
    }
    Ok(Disk(Arc::new(FileBackend::new(file)?)))
}
