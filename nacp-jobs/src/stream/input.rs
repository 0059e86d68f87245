//! Sends the input of a job over a link in memory, which loses nothing (specification, 21.5.2).

use bytes::{BufMut as _, BytesMut};
use nacp_proto::Payload;

use super::segment::{End, Header};

/// The most data in one segment (specification, 17.4.4).
const MAX_DATA: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Input {
    id: u64,
    /// The most bytes of the body in one item.
    piece: usize,
    /// `None` until the handler has started.
    credit: Option<u64>,
    offset: u64,
    unsent: BytesMut,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It asks for a write once nothing is unsent.
    Sending,
    AwaitingWrite,
    Ending,
    Ended,
}

impl Input {
    pub(crate) fn new(id: u64, max_item_bytes: u64) -> Self {
        Self {
            id,
            piece: (max_item_bytes / 2).clamp(1, MAX_DATA as u64 / 2) as usize,
            credit: None,
            offset: 0,
            unsent: BytesMut::new(),
            stage: Stage::Sending,
        }
    }

    /// Returns the id of the pair that a segment belongs to.
    pub(crate) fn id_of(segment: &[u8]) -> Option<u64> {
        Some(Header::read(segment)?.0.id)
    }

    pub(crate) fn handle_segment(&mut self, segment: &[u8]) {
        if let Some((header, _)) = Header::read(segment) {
            self.credit = self.credit.max(Some(header.credit));
            if header.stops {
                (self.unsent, self.stage) = (BytesMut::new(), Stage::Ended);
            }
        }
    }

    /// Returns `true` once for each write that it can take.
    pub(crate) fn take_room(&mut self) -> bool {
        let has_room = self.stage == Stage::Sending && self.unsent.is_empty();
        let has_room = has_room && self.credit.is_some();
        if has_room {
            self.stage = Stage::AwaitingWrite;
        }
        has_room
    }

    /// Queues bytes as items, or else the end.
    pub(crate) fn write(&mut self, bytes: Option<&[u8]>) {
        if self.stage != Stage::AwaitingWrite {
            return;
        }
        self.stage = bytes.map_or(Stage::Ending, |_| Stage::Sending);
        for piece in bytes.unwrap_or_default().chunks(self.piece) {
            let item = Payload::byte_string(piece.to_vec());
            self.unsent.put_u32(item.len() as u32);
            self.unsent.put_slice(item.as_cbor());
        }
    }

    /// Returns the next segment that the credit allows.
    pub(crate) fn next_segment(&mut self) -> Option<Payload> {
        let credit = self.credit?.saturating_sub(self.offset);
        let len = credit.min(self.unsent.len().min(MAX_DATA) as u64);
        let data = self.unsent.split_to(len as usize).freeze();
        let is_last = self.stage == Stage::Ending && self.unsent.is_empty();
        if len == 0 && !is_last {
            return None;
        }
        let header = Header {
            end: is_last.then_some(End::Complete),
            cancels: false,
            is_blocked: len == credit && !is_last,
            offset: self.offset,
            ..Header::cancel(self.id)
        };
        self.offset += len;
        if is_last {
            self.stage = Stage::Ended;
        }
        Some(Payload::prefixed_byte_string(&header.to_bytes(), data))
    }
}
