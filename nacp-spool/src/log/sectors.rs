//! Reads around bad sectors, so that they do not hide what is beside them.

use crate::disk::Disk;
use crate::error::StorageError;

pub(super) const PAGE: usize = 4096;

/// Fills `buffer`, which holds zeros, and cuts it off at the end of the file.
///
/// Pages that cannot be read stay zeros, and the error of one is returned as `Ok(Some(_))`. A file that cannot be opened is an error.
pub(super) fn read(
    disk: &mut dyn Disk,
    name: &str,
    mut offset: u64,
    buffer: &mut Vec<u8>,
) -> Result<Option<StorageError>, StorageError> {
    if let Ok(count) = disk.read(name, offset, buffer) {
        buffer.truncate(count);
        return Ok(None);
    }
    disk.read(name, 0, &mut []).map_err(StorageError::of)?;
    let first = (PAGE - (offset % PAGE as u64) as usize).min(buffer.len());
    let ((first, rest), mut unreadable) = (buffer.split_at_mut(first), None);
    for page in [first].into_iter().chain(rest.chunks_mut(PAGE)) {
        if let Err(error) = disk.read(name, offset, page) {
            unreadable = Some(StorageError::of(error));
        }
        offset += page.len() as u64;
    }
    Ok(unreadable)
}
