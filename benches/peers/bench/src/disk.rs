//! The block device and the page cache under a folder.

use std::{
    fs::{self, File},
    io,
    os::{fd::AsRawFd, unix::fs::MetadataExt},
    path::Path,
};

use anyhow::{Context, Result, ensure};

/// Syncs the file system of `folder`, and returns the bytes that its device has written since it was attached.
///
/// That includes metadata and the journal, and also what other processes write there.
pub fn written_bytes(folder: &Path) -> Result<u64> {
    /// The position of the sectors written, which have 512 bytes on every device.
    const SECTORS: usize = 6;
    let folder = File::open(folder)?;
    // SAFETY: syncfs touches no memory of ours.
    let rc = unsafe { libc::syncfs(folder.as_raw_fd()) };
    ensure!(rc == 0, "syncfs: {}", io::Error::last_os_error());
    let device = folder.metadata()?.dev();
    let (major, minor) = (libc::major(device), libc::minor(device));
    let stat = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat"))
        .context("TMPDIR must be directly on a block device")?;
    let sectors = stat.split_whitespace().nth(SECTORS);
    Ok(sectors.context("no count of sectors")?.parse::<u64>()? * 512)
}

/// Drops the contents of every file under `folder` from the page cache. Inodes and directories stay cached.
pub fn evict(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            evict(&path)?;
            continue;
        }
        let file = File::open(path)?;
        // Dirty pages would stay.
        file.sync_all()?;
        // SAFETY: posix_fadvise touches no memory of ours.
        let rc = unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
        ensure!(rc == 0, "fadvise: {}", io::Error::from_raw_os_error(rc));
    }
    Ok(())
}
