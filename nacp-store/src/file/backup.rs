//! Writes a backup under a temporary name, and renames it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::Disk;
use super::engine::contain_panic;
use super::error::Fault;
use super::locked::{LockedFile, sync_directory};
use super::open::is_blank;
use super::table::{apply, builder};
use super::verify::identify;
use crate::storage::Change;

/// Committing in steps bounds memory, and avoids one large `fsync` behind which the store's own would wait.
const COMMIT_BYTES: usize = 8 << 20;
const CHANGE_OVERHEAD: usize = 64;

/// As many links as Linux follows.
const MAX_LINKS: usize = 40;

/// Replaces the file at `path` with a store of the changes that `next_chunk` returns until its first `None`.
pub(super) fn write(
    path: &Path,
    next_chunk: impl FnMut() -> Result<Option<Vec<Change>>, Fault>,
) -> Result<(), Fault> {
    let path = follow_links(path);
    check_replaceable(&path)?;
    // The name is fixed, so that killed processes leave at most one such file.
    let partial = path.with_added_extension("partial");
    if let Some(_locked) = lock_existing(&partial)? {
        fs::remove_file(&partial)?;
    }
    let file = LockedFile::open(&partial, LockedFile::options().create_new(true))?;
    let result = contain_panic(|| fill(Disk(file.clone()), next_chunk));
    // Another process may have removed it before it was locked.
    file.check_path()?;
    let result = result.and_then(|()| Ok(fs::rename(&partial, &path)?));
    if result.is_err() {
        let _ = fs::remove_file(&partial);
    }
    result?;
    Ok(sync_directory(&path)?)
}

/// Unlike `canonicalize`, this also follows a link to a file that does not exist yet.
fn follow_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(target) = fs::read_link(&path) else {
            break;
        };
        path.pop();
        path.push(target);
    }
    path
}

/// Only an earlier backup may be replaced, even a damaged one. The lock reveals an open store under any of its names.
fn check_replaceable(path: &Path) -> Result<(), Fault> {
    let Some(file) = lock_existing(path)? else {
        return Ok(());
    };
    let disk = Disk(file);
    if is_blank(&disk)? {
        return Ok(());
    }
    match contain_panic(|| identify(&disk)) {
        Err(Fault::Damaged(_)) => Ok(()),
        result => result,
    }
}

fn lock_existing(path: &Path) -> Result<Option<Arc<LockedFile>>, Fault> {
    match LockedFile::open(path, &LockedFile::options()) {
        Err(Fault::Io(error)) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(Fault::Io(error)) => {
            let message = format!("cannot open {}: {error}", path.display());
            Err(io::Error::new(error.kind(), message).into())
        }
        Err(Fault::Locked) => Err(Fault::InUse(path.to_owned())),
        result => result.map(Some),
    }
}

fn fill(
    disk: Disk,
    mut next_chunk: impl FnMut() -> Result<Option<Vec<Change>>, Fault>,
) -> Result<(), Fault> {
    let database = builder().create_with_backend(disk)?;
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while let Some(chunk) = next_chunk()? {
        for (key, value) in &chunk {
            bytes += key.len() + value.as_ref().map_or(0, Vec::len) + CHANGE_OVERHEAD;
        }
        batch.extend(chunk);
        if bytes >= COMMIT_BYTES {
            apply(&database, &std::mem::take(&mut batch))?;
            bytes = 0;
        }
    }
    apply(&database, &batch)?;
    // In a file that is not closed, damage to the last commit could pass for a torn write, and yield half a copy.
    Ok(database.close()?)
}
