//! The head that precedes each record in a segment.

use bytes::{Buf as _, BufMut as _};

pub(super) const HEAD_BYTES: usize = 14;

/// The largest record that a send may store. It keeps a segment's offsets within 32 bits.
pub(crate) const MAX_RECORD_BYTES: u64 = 256 << 20;

/// Returns the bytes that a record takes in a segment, and counts for in the caps.
pub(crate) const fn stored_len(body: &[u8]) -> u64 {
    (HEAD_BYTES + body.len()) as u64
}

/// Returns a CRC-32 that starts from a file's salt, so that neither an argument nor a stale block can pass for that file's own data.
pub(super) fn checksum(salt: u32, parts: &[&[u8]]) -> u32 {
    // A fuzzer could not get past a real checksum.
    if cfg!(fuzzing) {
        return 0;
    }
    let mut hasher = crc32fast::Hasher::new_with_initial(salt);
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Head {
    pub(super) offset: u32,
    pub(super) index: u16,
    /// The length of the head and the body.
    pub(super) len: u32,
    body_checksum: u32,
}

impl Head {
    /// Appends the frame that belongs at `offset`.
    pub(super) fn encode(out: &mut Vec<u8>, salt: u32, offset: u32, index: u16, body: &[u8]) {
        let start = out.len();
        out.put_u32_le(stored_len(body) as u32);
        out.put_u16_le(index);
        out.put_u32_le(checksum(salt, &[body]));
        out.put_u32_le(checksum(salt, &[&offset.to_le_bytes(), &out[start..]]));
        out.put_slice(body);
    }

    /// Decodes the head of a frame that takes at most `room` bytes.
    pub(super) fn decode(
        raw: &[u8; HEAD_BYTES],
        salt: u32,
        offset: u32,
        room: u32,
    ) -> Option<Self> {
        let mut fields = &raw[..];
        let head = Self {
            offset,
            len: fields.get_u32_le(),
            index: fields.get_u16_le(),
            body_checksum: fields.get_u32_le(),
        };
        let covered = [&offset.to_le_bytes(), &raw[..HEAD_BYTES - 4]];
        let fits = head.len as usize > HEAD_BYTES && head.len <= room;
        (fits && fields.get_u32_le() == checksum(salt, &covered)).then_some(head)
    }

    pub(super) fn matches(&self, salt: u32, body: &[u8]) -> bool {
        stored_len(body) == u64::from(self.len) && checksum(salt, &[body]) == self.body_checksum
    }
}
