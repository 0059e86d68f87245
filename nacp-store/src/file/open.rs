//! Opens or creates the store's file.

use std::path::Path;
use std::sync::Arc;

use redb::StorageBackend as _;
use redb::backends::InMemoryBackend;

use super::disk::Disk;
use super::engine::{Engine, contain_panic};
use super::error::Fault;
use super::header::{HEADER_LEN, Header, UNUSED};
use super::locked::{LockedFile, sync_directory};
use super::overlay::Overlay;
use super::verify::latest_commit;

/// Stands in for the header until a new store is complete, so that an interrupted creation cannot be taken for damage.
const INCOMPLETE: &[u8] = b"nacp: incomplete job store\n";

/// A new store is written in pieces of this size, except for those that are all zeros.
const COPY_BYTES: usize = 128 << 10;

pub(super) fn open(path: &Path) -> Result<(Engine, Arc<LockedFile>), Fault> {
    let existed = path.exists();
    let file = LockedFile::open(path, LockedFile::options().create(true))?;
    let disk = Disk(file.clone());
    if is_blank(&disk)? {
        file.restrict();
        create(&disk)?;
        let synced = sync_directory(path);
        if existed {
            // The directory of a bind-mounted file may be inaccessible.
            tracing::warn!(path = %path.display(), "created a new job store in an empty file");
        } else {
            synced?;
            tracing::info!(path = %path.display(), "created a new job store");
        }
    }
    let format = Header::read(&disk)?.primary().format();
    let engine = Engine::open(disk)?;
    if format == 2 {
        tracing::info!(path = %path.display(), "upgraded the job store to file format 3");
        file.restrict();
    }
    Ok((engine, file))
}

pub(super) fn verify(path: &Path) -> Result<(), Fault> {
    // A store that cannot be written would not open.
    let disk = Disk(LockedFile::open(path, &LockedFile::options())?);
    if is_blank(&disk)? {
        return Ok(());
    }
    contain_panic(|| latest_commit(&disk).map(drop))
}

pub(super) fn open_read_only(path: &Path) -> Result<Engine, Fault> {
    let file = Disk(LockedFile::open(path, &LockedFile::options())?);
    let disk = Disk(Arc::new(Overlay::new(file)?));
    if is_blank(&disk)? {
        create(&disk)?;
    }
    Engine::open_uncompacted(disk)
}

pub(super) fn is_blank(disk: &Disk) -> Result<bool, Fault> {
    let start = disk.read(0, disk.len()?.min(INCOMPLETE.len() as u64) as usize)?;
    Ok(start.is_empty() || start == INCOMPLETE)
}

/// Writes an empty store in place. A rename would change the file's owner, and cannot replace a bind mount.
pub(super) fn create(disk: &Disk) -> Result<(), Fault> {
    let image = Disk(Arc::new(InMemoryBackend::new()));
    Engine::format(image.clone())?;
    disk.write(0, INCOMPLETE)?;
    disk.set_len(INCOMPLETE.len() as u64)?;
    disk.sync_data(false)?;
    let len = image.len()?;
    disk.set_len(len)?;
    let zeros = vec![0; COPY_BYTES];
    for offset in (UNUSED.end..len).step_by(COPY_BYTES) {
        let bytes = image.read(offset, COPY_BYTES.min((len - offset) as usize))?;
        if !zeros.starts_with(&bytes) {
            disk.write(offset, &bytes)?;
        }
    }
    disk.sync_data(false)?;
    disk.write(0, &image.read(0, HEADER_LEN)?)?;
    Ok(disk.sync_data(false)?)
}
