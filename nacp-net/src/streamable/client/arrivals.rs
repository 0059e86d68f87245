//! Follows the frames of the GET, to tell whether the server still holds part of a large message.

use nacp_proto::FrameHeader;

/// A smaller message fills no buffer.
const LARGE: u32 = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Arrivals {
    /// The start of the next frame.
    header: Vec<u8>,
    /// The bytes of the present frame that have not arrived.
    rest: usize,
    /// That frame, unless the stream has been invalid. The connection's decoder reports that.
    frame: Option<FrameHeader>,
}

impl Arrivals {
    /// Returns whether the bytes end within a large message.
    pub(super) fn advance(&mut self, mut bytes: &[u8]) -> bool {
        loop {
            let skipped = self.rest.min(bytes.len());
            (self.rest, bytes) = (self.rest - skipped, &bytes[skipped..]);
            let (start, after) =
                bytes.split_at((FrameHeader::LEN - self.header.len()).min(bytes.len()));
            self.header.extend(start);
            let Some(header) = self.header.first_chunk() else {
                break;
            };
            self.frame = FrameHeader::parse(header).ok();
            self.rest = self.frame.map_or(usize::MAX, |it| it.body_len() as usize);
            self.header.clear();
            bytes = after;
        }
        self.frame.is_some_and(|frame| {
            let is_last = frame.offset().saturating_add(frame.body_len()) == frame.total_size();
            frame.total_size() >= LARGE && (self.rest > 0 || !is_last)
        })
    }
}

#[cfg(test)]
mod tests {
    use nacp_proto::MsgId;

    use super::*;

    fn frame(offset: u32, size: u32, total: u32) -> Vec<u8> {
        let header = FrameHeader::new(MsgId([0; 16]), offset, total, size).unwrap();
        [&header.to_bytes()[..], &vec![0; size as usize]].concat()
    }

    #[test]
    fn only_a_large_message_counts_from_its_first_header_to_its_last_byte() {
        let stream = [
            frame(0, 8, 8),
            frame(0, 40_000, 70_000),
            frame(40_000, 30_000, 70_000),
            frame(0, 8, 8),
        ]
        .concat();
        for piece in [1, 33, 70_103, 70_104] {
            let (mut arrivals, mut at) = (Arrivals::default(), 0);
            for bytes in stream.chunks(piece) {
                at += bytes.len();
                assert_eq!(arrivals.advance(bytes), (72..70_104).contains(&at), "{at}");
            }
        }
        assert!(!Arrivals::default().advance(&[0xFF; 100]));
    }
}
