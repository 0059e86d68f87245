//! Migrates redb's file format 2, which the workers of nacp 0.2.0 wrote. redb 2.6 is the last series that reads it.

use std::io;

use super::disk::Disk;
use super::error::Fault;
use super::header::{Header, PAGE_SIZE};
use super::table::CACHE_BYTES;

const REGION_HEADER_PAGES: u64 = 130;
const REGION_DATA_PAGES: u64 = 1 << 20;

/// Verifies the commit of a [pinned](Header::pinned) header, and converts the file to format 3.
pub(super) fn upgrade(disk: &Disk, header: &Header) -> Result<(), Fault> {
    check_layout(header, disk.len()?)?;
    let mut database = redb2::Database::builder()
        .set_cache_size(CACHE_BYTES)
        .create_with_backend(disk.clone())
        .map_err(fault)?;
    database.upgrade().map_err(fault)?;
    Ok(())
}

/// redb 2 panics on these faults.
fn check_layout(header: &Header, len: u64) -> Result<(), Fault> {
    if header.geometry() != [PAGE_SIZE, REGION_HEADER_PAGES, REGION_DATA_PAGES] {
        return Err(Fault::Damaged("invalid header".into()));
    }
    let trailing = (len / PAGE_SIZE - 1) % (REGION_HEADER_PAGES + REGION_DATA_PAGES);
    if !len.is_multiple_of(PAGE_SIZE) || (1..=REGION_HEADER_PAGES).contains(&trailing) {
        return Err(Fault::Damaged(format!("invalid length of {len} bytes")));
    }
    Ok(())
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most variants concern redb features that the store does not use"
)]
fn fault(error: impl Into<redb2::Error>) -> Fault {
    match error.into() {
        redb2::Error::Corrupted(detail) => Fault::Damaged(detail),
        redb2::Error::Io(error) => error.into(),
        other => Fault::Other(other.to_string()),
    }
}

impl redb2::StorageBackend for Disk {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        // redb 2 follows a damaged page number before it has checked it, and `len` may be terabytes.
        if len as u64 > self.0.len()? {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut bytes = vec![0; len];
        self.0.read(offset, &mut bytes)?;
        Ok(bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let grows = len > self.0.len()?;
        self.0.set_len(len)?;
        // The next header declares this length. If only the header survived a power failure, the file would look truncated.
        if grows {
            self.0.sync()?;
        }
        Ok(())
    }

    fn sync_data(&self, _eventual: bool) -> io::Result<()> {
        self.0.sync()
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write(offset, bytes)
    }
}
