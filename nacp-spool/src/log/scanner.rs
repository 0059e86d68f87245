//! Walks through the frames of a segment, and finds the next intact one after damage.

use std::io::ErrorKind;
use std::ops::Range;

use super::frame::{HEAD_BYTES, Head};
use super::sectors::{self, PAGE};
use crate::disk::Disk;
use crate::error::StorageError;

/// The first read is of one page, and each further one twice as long, up to this.
const MAX_READ: usize = 256 << 10;

pub(super) struct Scanner<'a> {
    disk: &'a mut dyn Disk,
    name: &'a str,
    salt: u32,
    /// Where the remaining frames are, and the indexes that they can have.
    offsets: Range<u32>,
    indexes: Range<u16>,
    buffer: Vec<u8>,
    buffer_offset: u32,
    read_len: usize,
    has_skipped_data: bool,
    unreadable: Option<StorageError>,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(
        disk: &'a mut dyn Disk,
        name: &'a str,
        salt: u32,
        offsets: Range<u32>,
        indexes: Range<u16>,
    ) -> Self {
        Self {
            disk,
            name,
            salt,
            offsets,
            indexes,
            buffer: Vec::new(),
            buffer_offset: 0,
            read_len: PAGE,
            has_skipped_data: false,
            unreadable: None,
        }
    }

    /// Returns whether anything but zeros has been skipped since the last intact body.
    pub(super) const fn has_skipped_data(&self) -> bool {
        self.has_skipped_data
    }

    /// Returns the error of a page that could not be read. What seems to be missing since then may be intact.
    pub(super) const fn unreadable(&self) -> Option<&StorageError> {
        self.unreadable.as_ref()
    }

    pub(super) fn next_head(&mut self) -> Result<Option<Head>, StorageError> {
        loop {
            let at = self.offsets.start;
            let range = self.fill(at, HEAD_BYTES)?;
            let bytes = &self.buffer[range];
            let Some(raw) = bytes.first_chunk() else {
                self.has_skipped_data |= bytes.iter().any(|byte| *byte != 0);
                return Ok(None);
            };
            let head = Head::decode(raw, self.salt, at, self.offsets.end - at);
            if let Some(head) = head.filter(|head| self.indexes.contains(&head.index)) {
                self.offsets.start = at + head.len;
                self.indexes.start = head.index + 1;
                return Ok(Some(head));
            }
            // A head starts with a length, of which up to three bytes are zero.
            let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
            self.has_skipped_data |= zeros == 0;
            self.offsets.start += zeros.saturating_sub(3).max(1) as u32;
        }
    }

    /// Goes back to the last head.
    pub(super) const fn rewind(&mut self, index: u16, offset: u32) {
        (self.indexes.start, self.offsets.start) = (index, offset);
    }

    /// Returns the body of the last head, if it is intact.
    pub(super) fn body(&mut self, head: &Head) -> Result<Option<&[u8]>, StorageError> {
        let len = head.len as usize - HEAD_BYTES;
        let range = self.fill(head.offset + HEAD_BYTES as u32, len)?;
        let body = self.buffer[range].get(..len);
        let body = body.filter(|body| head.matches(self.salt, body));
        self.has_skipped_data = body.is_none();
        Ok(body)
    }

    /// Returns the part of the buffer that starts at `offset`. It has at least `len` bytes, unless the frames end first.
    fn fill(&mut self, offset: u32, len: usize) -> Result<Range<usize>, StorageError> {
        if let Some(start) = offset.checked_sub(self.buffer_offset)
            && self.buffer.len().saturating_sub(start as usize) >= len
        {
            return Ok(start as usize..self.buffer.len());
        }
        let remaining = self.offsets.end.saturating_sub(offset) as usize;
        self.buffer_offset = offset;
        self.buffer = vec![0; len.max(self.read_len).min(remaining)];
        self.read_len = (2 * self.read_len).min(MAX_READ);
        match sectors::read(self.disk, self.name, offset.into(), &mut self.buffer) {
            Ok(unreadable) => self.unreadable = unreadable.or_else(|| self.unreadable.take()),
            Err(error) if error.is_not_found() => self.buffer.clear(),
            // This concerns one file, and may last. A lack of descriptors or memory would concern the next file too.
            Err(error) if error.is(ErrorKind::PermissionDenied) => {
                self.buffer.clear();
                self.unreadable = Some(error);
            }
            Err(error) => return Err(error),
        }
        Ok(0..self.buffer.len())
    }
}
