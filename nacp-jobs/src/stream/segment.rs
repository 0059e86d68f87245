//! The wire format of a segment (specification, 17.2).

use bytes::Buf as _;

use crate::wire::MAX_NUMBER;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Side {
    Caller,
    Worker,
}

impl Side {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Caller => Self::Worker,
            Self::Worker => Self::Caller,
        }
    }
}

/// How a stream ends. Only an input is reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Complete,
    Reset,
}

/// What precedes the data of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) from: Side,
    pub(super) end: Option<End>,
    pub(super) stops: bool,
    pub(super) cancels: bool,
    pub(super) is_starting: bool,
    pub(super) is_blocked: bool,
    pub(super) id: u64,
    pub(super) credit: u64,
    pub(super) offset: u64,
}

const WORKER: u8 = 1;
const END: u8 = 2;
const RESET: u8 = 4;
const STOP: u8 = 8;
const CANCEL: u8 = 16;
const STARTING: u8 = 32;
const BLOCKED: u8 = 64;

impl Header {
    pub(super) const LEN: usize = 25;

    pub(super) const fn cancel(id: u64) -> Self {
        Self {
            from: Side::Caller,
            end: None,
            stops: false,
            cancels: true,
            is_starting: false,
            is_blocked: false,
            id,
            credit: 0,
            offset: 0,
        }
    }

    pub(super) fn to_bytes(self) -> [u8; Self::LEN] {
        let flag = |flag, is_set| if is_set { flag } else { 0 };
        let mut bytes = [0; Self::LEN];
        bytes[0] = flag(WORKER, self.from == Side::Worker)
            | flag(END, self.end == Some(End::Complete))
            | flag(RESET, self.end == Some(End::Reset))
            | flag(STOP, self.stops)
            | flag(CANCEL, self.cancels)
            | flag(STARTING, self.is_starting)
            | flag(BLOCKED, self.is_blocked);
        bytes[1..].copy_from_slice(
            [self.id, self.credit, self.offset]
                .map(u64::to_be_bytes)
                .as_flattened(),
        );
        bytes
    }

    /// Splits a segment into its header and its data.
    pub(super) fn read(mut segment: &[u8]) -> Option<(Self, &[u8])> {
        let flags = segment.try_get_u8().ok()?;
        let has = |flag| flags & flag != 0;
        let mut number = || segment.try_get_u64().ok().filter(|it| *it < MAX_NUMBER);
        let end = if has(RESET) {
            Some(End::Reset)
        } else {
            has(END).then_some(End::Complete)
        };
        let header = Self {
            from: if has(WORKER) {
                Side::Worker
            } else {
                Side::Caller
            },
            end: end.filter(|end| *end == End::Complete || !has(WORKER)),
            stops: has(STOP),
            cancels: has(CANCEL) && !has(WORKER),
            is_starting: has(STARTING) && has(WORKER),
            is_blocked: has(BLOCKED),
            id: number()?,
            credit: number()?,
            offset: number()?,
        };
        Some((header, segment))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_specification_is_read_and_written() {
        let text = "02 0000000000000007 0000000000010000 0000000000000000 00000001 05";
        let bytes = hex::decode(text.replace(' ', "")).unwrap();
        let (header, data) = Header::read(&bytes).unwrap();
        assert_eq!(
            (header.from, header.end),
            (Side::Caller, Some(End::Complete))
        );
        assert_eq!((header.id, header.credit, header.offset), (7, 65_536, 0));
        assert_eq!(data, [0, 0, 0, 1, 5]);
        assert_eq!(header.to_bytes(), bytes[..Header::LEN]);
        assert_eq!(Header::read(&bytes[..Header::LEN - 1]), None);
        assert_eq!(Header::read(&[0xff; Header::LEN]), None);
    }
}
