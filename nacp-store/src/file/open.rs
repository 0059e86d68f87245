//! Opens or creates the store's file.

use std::path::Path;
use std::sync::Arc;

use super::disk::Disk;
use super::engine::{Engine, contain_panic};
use super::error::Fault;
use super::header::{HEADER_LEN, Header};
use super::locked::{LockedFile, sync_directory};
use super::overlay::Overlay;
use super::table::{apply, builder};
use super::verify::Verified;

/// Stands in for the header until a new store is complete, so that an interrupted creation cannot be taken for damage.
const INCOMPLETE: &[u8] = b"nacp: incomplete job store\n";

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
    contain_panic(|| Verified::latest(&disk).map(drop))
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
    let start = disk.head(INCOMPLETE.len())?;
    Ok(start.is_empty() || start == INCOMPLETE)
}

/// Writes an empty store in place. A rename would change the file's owner, and cannot replace a bind mount.
pub(super) fn create(disk: &Disk) -> Result<(), Fault> {
    let draft = Disk(Arc::new(Overlay::new(disk.clone())?));
    draft.set_len(0)?;
    let database = builder().create_with_backend(draft.clone())?;
    apply(&database, &[])?;
    database.close()?;
    let image = draft.head(usize::MAX)?;
    let (header, rest) = image.split_at(HEADER_LEN);

    disk.write(0, INCOMPLETE)?;
    disk.set_len(INCOMPLETE.len() as u64)?;
    disk.sync()?;
    disk.write(HEADER_LEN as u64, rest)?;
    disk.sync()?;
    disk.write(0, header)?;
    Ok(disk.sync()?)
}
