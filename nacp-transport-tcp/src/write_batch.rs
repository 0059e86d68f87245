use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};
use nacp_proto::{Accepted, Frame, Lane};

use crate::reuse::Reuse;

/// Frames that go out in one vectored write, or in as few as the stream makes of it.
///
/// Headers and small bodies lie joined in one buffer, larger bodies stay where they are.
#[derive(Debug, Default)]
pub(crate) struct WriteBatch {
    joined: Vec<u8>,
    /// How much of `joined` has been written.
    joined_at: usize,
    /// The larger bodies, each with the offset in `joined` at which it belongs.
    apart: VecDeque<(usize, Bytes)>,
    /// Where messages end: after how many bytes, and in which lane.
    ends: VecDeque<(u64, Lane)>,
    /// How many messages have ended in the batch.
    messages: usize,
    filled: u64,
    written: u64,
}

impl WriteBatch {
    /// How many parts there are at most.
    pub(crate) const MAX_PARTS: usize = 64;

    /// How many bytes make a batch full. Control messages wait for the batch before them, so it is
    /// no larger than a chunk.
    const FULL: u64 = 128 << 10;

    /// Bodies below this are joined: a copy of that many bytes costs what a slice of its own does.
    const JOINED: usize = 2048;

    /// What `joined` keeps allocated in any case.
    const KEPT: usize = 4 << 10;

    pub(crate) const fn is_empty(&self) -> bool {
        self.filled == self.written
    }

    pub(crate) fn is_full(&self) -> bool {
        self.filled - self.written >= Self::FULL || self.parts() + 6 > Self::MAX_PARTS
    }

    /// How many slices a write has at most.
    pub(crate) fn parts(&self) -> usize {
        2 * self.apart.len() + 1
    }

    /// How many bytes have been written since the connection began.
    pub(crate) const fn written(&self) -> u64 {
        self.written
    }

    pub(crate) fn push_control(&mut self, frames: &[u8], ends: &[usize]) {
        self.messages += ends.len();
        self.ends.extend(
            ends.iter()
                .map(|&end| (self.filled + end as u64, Lane::Control)),
        );
        self.join(frames);
    }

    /// Adds a frame of the bulk lane, the last of its message or not.
    #[inline]
    pub(crate) fn push_frame(&mut self, frame: Frame, is_last: bool) {
        self.join(&frame.header.to_bytes());
        for piece in frame.body.pieces() {
            if piece.len() < Self::JOINED {
                self.join(piece);
            } else {
                self.filled += piece.len() as u64;
                self.apart.push_back((self.joined.len(), piece.clone()));
            }
        }
        if is_last {
            self.messages += 1;
            self.ends.push_back((self.filled, Lane::Bulk));
        }
    }

    fn join(&mut self, bytes: &[u8]) {
        self.joined.extend_from_slice(bytes);
        self.filled += bytes.len() as u64;
    }

    /// Returns what is left to be written, if all of it is joined.
    #[inline]
    pub(crate) fn as_slice(&self) -> Option<&[u8]> {
        self.apart
            .is_empty()
            .then(|| &self.joined[self.joined_at..])
    }

    /// Lays out what is left to be written, as far as there are slices, and returns how many it took.
    pub(crate) fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let (mut start, mut count) = (self.joined_at, 0);
        let mut push = |part: &'a [u8]| {
            if let Some(slice) = slices.get_mut(count).filter(|_| !part.is_empty()) {
                *slice = IoSlice::new(part);
                count += 1;
            }
        };
        for (offset, body) in &self.apart {
            push(&self.joined[start..*offset]);
            push(body);
            start = *offset;
        }
        push(&self.joined[start..]);
        count
    }

    /// Takes note that the next `count` bytes have been written.
    #[inline]
    pub(crate) fn advance(&mut self, count: usize, accepted: &mut Accepted) {
        self.written += count as u64;
        self.joined_at += count;
        // What reaches beyond a body's offset was taken from that body first.
        while let Some((offset, body)) = self.apart.front_mut() {
            let taken = self.joined_at.saturating_sub(*offset).min(body.len());
            self.joined_at -= taken;
            body.advance(taken);
            if !body.is_empty() {
                break;
            }
            self.apart.pop_front();
        }
        while let Some(&(_, lane)) = self.ends.front().filter(|(end, _)| *end <= self.written) {
            accepted.count(lane);
            self.ends.pop_front();
        }
        if self.is_empty() {
            self.recycle();
        }
    }

    #[inline]
    fn recycle(&mut self) {
        let joined = self.joined.len();
        self.joined.clear();
        self.joined_at = 0;
        self.joined.relax(joined.max(Self::KEPT / 8));
        self.ends.relax(self.messages);
        self.messages = 0;
    }
}

#[cfg(test)]
mod tests {
    use nacp_proto::{ChunkSize, Chunker, Encoded, MsgId};

    use super::*;

    #[test]
    fn partial_writes_of_any_size_give_the_same_bytes() {
        let piece = |len: usize| Bytes::from_iter((0..len).map(|n| (n % 251) as u8));
        let large = WriteBatch::JOINED;
        for step in [1, 31, 32, 33, large, large + 32, 3 * large, usize::MAX] {
            let (mut batch, mut expected) = (WriteBatch::default(), Vec::new());
            for lens in [
                [0, large, 0],
                [3, 0, 0],
                [large, large + 1, 5],
                [7, 0, large],
            ] {
                let [head, payload, tail] = lens.map(piece);
                let message = Encoded::from_pieces(head, payload, tail);
                let mut chunker = Chunker::new(message, MsgId([7; 16])).unwrap();
                let frame = chunker.next_frame(ChunkSize::NATIVE).unwrap();
                expected.extend(frame.header.to_bytes());
                expected.extend(frame.body.to_bytes());
                batch.push_frame(frame, true);
            }
            let (mut written, mut accepted) = (Vec::<u8>::new(), Accepted::default());
            while !batch.is_empty() {
                let mut slices = [IoSlice::new(&[]); WriteBatch::MAX_PARTS];
                let (count, before) = (batch.slices(&mut slices), written.len());
                written.extend(
                    slices[..count]
                        .iter()
                        .flat_map(|slice| slice.iter())
                        .take(step),
                );
                batch.advance(written.len() - before, &mut accepted);
            }
            assert_eq!((written, accepted.bulk), (expected, 4), "step {step}");
        }
    }
}
