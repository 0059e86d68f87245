//! Finds item boundaries in CBOR (RFC 8949) and checks well-formedness.
//!
//! Scanning neither decodes nor allocates, so a forged length costs nothing.

mod head;

use std::borrow::Cow;

pub(crate) use head::{Head, Major, half_to_double};

use head::{INDEFINITE, leaf_len};

/// How deep arrays, maps and tags may nest in a whole message (specification, section 3).
pub(crate) const MAX_DEPTH: usize = 128;

/// The error for bytes that are not exactly one well-formed CBOR item. Offsets are relative to the
/// start of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScanError {
    /// The bytes end before the item does.
    #[error("the item is not complete after {at} bytes")]
    Truncated {
        /// The offset at which more input was expected.
        at: usize,
    },
    /// An item head is not allowed at its position by RFC 8949.
    #[error("invalid initial byte at offset {at}")]
    InvalidHead {
        /// The head's offset.
        at: usize,
    },
    /// Arrays, maps and tags nest deeper than the limit.
    #[error("nested too deep at {at}")]
    TooDeep {
        /// The offset at which the limit is exceeded.
        at: usize,
    },
    /// More bytes follow the item.
    #[error("the item ends at {at} and more bytes follow")]
    TrailingBytes {
        /// Where the item ends.
        at: usize,
    },
}

/// The first byte of a number in double precision.
pub(crate) const DOUBLE: u8 = 0xfb;

/// JavaScript's `undefined`.
pub(crate) const UNDEFINED: u8 = 0xf7;

/// Fewer items of an array are skipped faster one by one.
const MANY_ITEMS: u64 = 64;

/// Whether a byte is a whole item: a small number, a boolean, null or undefined.
#[inline]
const fn is_whole(byte: u8) -> bool {
    matches!(byte, 0x00..=0x17 | 0x20..=0x37 | 0xf4..=0xf7)
}

/// A place in some bytes, from which heads and items are read.
#[derive(Debug, Clone)]
pub(crate) struct Scanner<'a> {
    rest: &'a [u8],
    /// Length of all the bytes.
    len: usize,
}

impl<'a> Scanner<'a> {
    #[inline]
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self {
            rest: bytes,
            len: bytes.len(),
        }
    }

    /// Offset of the next byte.
    pub(crate) const fn at(&self) -> usize {
        self.len - self.rest.len()
    }

    const fn truncated(&self) -> ScanError {
        ScanError::Truncated { at: self.len }
    }

    /// Goes past `expected` if that is what comes next.
    #[inline]
    pub(crate) fn skip_if(&mut self, expected: &[u8]) -> bool {
        let rest = self.rest.strip_prefix(expected);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    #[inline]
    pub(crate) fn take(&mut self, length: u64) -> Result<&'a [u8], ScanError> {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or_else(|| self.truncated())?;
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], ScanError> {
        let (taken, rest) = self
            .rest
            .split_first_chunk()
            .ok_or_else(|| self.truncated())?;
        self.rest = rest;
        Ok(*taken)
    }

    /// The content of a text of less than 256 bytes, if one is next: what nearly all of ours are.
    #[inline]
    pub(crate) fn take_short_text(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = match self.rest {
            [first @ 0x60..=0x77, rest @ ..] => (first - 0x60, rest),
            [0x78, length, rest @ ..] => (*length, rest),
            _ => return None,
        };
        let (text, rest) = rest.split_at_checked(length.into())?;
        self.rest = rest;
        Some(text)
    }

    /// Reads an unsigned integer of 16 or 32 bits, if one is next.
    #[inline]
    pub(crate) fn take_medium_unsigned(&mut self) -> Option<u32> {
        let (value, rest) = match *self.rest {
            [0x19, a, b, ref rest @ ..] => (u16::from_be_bytes([a, b]).into(), rest),
            [0x1a, a, b, c, d, ref rest @ ..] => (u32::from_be_bytes([a, b, c, d]), rest),
            _ => return None,
        };
        self.rest = rest;
        Some(value)
    }

    /// Reads the head of a map of less than 24 entries, if one is next.
    #[inline]
    pub(crate) fn take_small_map(&mut self) -> Option<Head> {
        let [first @ 0xa0..=0xb7, rest @ ..] = self.rest else {
            return None;
        };
        self.rest = rest;
        let info = first - 0xa0;
        Some(Head {
            major: Major::Map,
            info,
            argument: info.into(),
        })
    }

    /// Reads a float of 64 bits, if one is next.
    #[inline]
    pub(crate) fn take_double(&mut self) -> Option<f64> {
        let ([DOUBLE, bytes @ ..], rest) = self.rest.split_first_chunk::<9>()? else {
            return None;
        };
        self.rest = rest;
        Some(f64::from_be_bytes(*bytes))
    }

    /// Reads an unsigned integer of one or two bytes, if one is next. Serde writes bytes as lists of them.
    #[inline]
    pub(crate) fn take_small_unsigned(&mut self) -> Option<u8> {
        let ([value @ 0x00..=0x17, rest @ ..] | [0x18, value, rest @ ..]) = self.rest else {
            return None;
        };
        self.rest = rest;
        Some(*value)
    }

    /// The bytes of one whole item.
    #[inline]
    pub(crate) fn take_item(&mut self, depth: usize) -> Result<&'a [u8], ScanError> {
        let before = self.rest;
        self.skip_item(depth)?;
        Ok(self.since(before))
    }

    /// What lies between an earlier place and this one.
    #[inline]
    pub(crate) fn since(&self, earlier: &'a [u8]) -> &'a [u8] {
        earlier
            .get(..earlier.len() - self.rest.len())
            .unwrap_or_default()
    }

    /// What is still to come.
    pub(crate) const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Reads one head; a break is one too.
    #[inline]
    pub(crate) fn head(&mut self) -> Result<Head, ScanError> {
        let at = self.at();
        let [first] = self.take_array()?;
        let major = match first >> 5 {
            0 => Major::Unsigned,
            1 => Major::Negative,
            2 => Major::Bytes,
            3 => Major::Text,
            4 => Major::Array,
            5 => Major::Map,
            6 => Major::Tag,
            _ => Major::Simple,
        };
        let info = first & 0x1f;
        let argument = match info {
            0..=23 => u64::from(info),
            24 => u64::from(self.take_array::<1>()?[0]),
            25 => u64::from(u16::from_be_bytes(self.take_array()?)),
            26 => u64::from(u32::from_be_bytes(self.take_array()?)),
            27 => u64::from_be_bytes(self.take_array()?),
            INDEFINITE => match major {
                Major::Unsigned | Major::Negative | Major::Tag => {
                    return Err(ScanError::InvalidHead { at });
                }
                Major::Bytes | Major::Text | Major::Array | Major::Map | Major::Simple => 0,
            },
            _ => return Err(ScanError::InvalidHead { at }),
        };
        if matches!(major, Major::Simple) && info == 24 && argument < 32 {
            return Err(ScanError::InvalidHead { at });
        }
        Ok(Head {
            major,
            info,
            argument,
        })
    }

    /// Goes past one whole item in which at most `depth` levels of arrays, maps and tags nest.
    #[inline]
    pub(crate) fn skip_item(&mut self, depth: usize) -> Result<(), ScanError> {
        match self.rest {
            [first, rest @ ..] if is_whole(*first) => self.rest = rest,
            [0x18, _, rest @ ..] | [DOUBLE, _, _, _, _, _, _, _, _, rest @ ..] => self.rest = rest,
            _ => {
                if self.take_short_text().is_none() {
                    return self.skip_any(depth);
                }
            }
        }
        Ok(())
    }

    /// Goes past one whole item of any depth, without recursion. Only indefinite lengths still nest at most [`MAX_DEPTH`] levels.
    pub(crate) fn skip_deep_item(&mut self) -> Result<(), ScanError> {
        let mut left = 1_u64;
        while left > 0 {
            left -= 1;
            let at = self.at();
            let head = self.head()?;
            if head.is(Major::Tag) {
                left += 1;
            } else if (head.is(Major::Array) || head.is(Major::Map)) && !head.is_indefinite() {
                left = left.saturating_add(head.items());
            } else {
                self.skip_content(head, at, MAX_DEPTH)?;
            }
        }
        Ok(())
    }

    #[inline]
    fn skip_any(&mut self, depth: usize) -> Result<(), ScanError> {
        let at = self.at();
        let head = self.head()?;
        self.skip_content(head, at, depth)
    }

    /// Goes past what belongs to a head that was read at `at`.
    #[inline]
    pub(crate) fn skip_content(
        &mut self,
        head: Head,
        at: usize,
        depth: usize,
    ) -> Result<(), ScanError> {
        match head.major {
            Major::Unsigned | Major::Negative => Ok(()),
            Major::Simple if head.is_break() => Err(ScanError::InvalidHead { at }),
            Major::Simple => Ok(()),
            Major::Bytes | Major::Text if head.is_indefinite() => self.skip_chunks(head.major),
            Major::Bytes | Major::Text => self.take(head.argument).map(drop),
            Major::Array | Major::Map | Major::Tag => {
                let depth = depth.checked_sub(1).ok_or(ScanError::TooDeep { at })?;
                self.skip_inner(head, depth)
            }
        }
    }

    fn skip_inner(&mut self, head: Head, depth: usize) -> Result<(), ScanError> {
        if head.is(Major::Tag) {
            return self.skip_item(depth);
        }
        if head.is_indefinite() {
            while !self.skip_break()? {
                if head.is(Major::Map) {
                    self.skip_item(depth)?;
                }
                self.skip_item(depth)?;
            }
            return Ok(());
        }
        let mut left = self.skip_leaves(head.items());
        while left > 0 {
            self.skip_any(depth)?;
            left = self.skip_leaves(left - 1);
        }
        Ok(())
    }

    /// Skips [leaves](leaf_len) among the next `count` items, and returns how many items are left at the first other one.
    #[inline]
    pub(crate) fn skip_leaves(&mut self, mut count: u64) -> u64 {
        if count >= MANY_ITEMS && self.rest.first().is_some_and(|first| is_whole(*first)) {
            count -= self.skip_bytes(count);
        }
        let mut rest = self.rest;
        while count > 0
            && let Some(len @ 1..) = rest.first().map(|first| leaf_len(*first))
            && let Some(after) = rest.get(len..)
        {
            (rest, count) = (after, count - 1);
        }
        self.rest = rest;
        count
    }

    /// Goes past at most `limit` items of one byte each, which in a row are how lists of small
    /// numbers lie; how many there were.
    fn skip_bytes(&mut self, limit: u64) -> u64 {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let row = self.rest.get(..limit).unwrap_or(self.rest);
        let (blocks, _) = row.as_chunks::<16>();
        let are_whole =
            |block: &&[u8; 16]| block.iter().fold(true, |all, byte| all & is_whole(*byte));
        let count = 16 * blocks.iter().take_while(are_whole).count();
        let (_, row) = row.split_at(count);
        let count = count + row.iter().take_while(|byte| is_whole(**byte)).count();
        (_, self.rest) = self.rest.split_at(count);
        count as u64
    }

    /// Returns whether the array or map continues after `done` entries. Consumes a terminating
    /// break.
    #[inline]
    pub(crate) fn more(&mut self, head: Head, done: u64) -> Result<bool, ScanError> {
        if head.is_indefinite() {
            Ok(!self.skip_break()?)
        } else {
            Ok(done < head.argument)
        }
    }

    fn skip_break(&mut self) -> Result<bool, ScanError> {
        let (first, rest) = self.rest.split_first().ok_or_else(|| self.truncated())?;
        let is_break = *first == 0xff;
        if is_break {
            self.rest = rest;
        }
        Ok(is_break)
    }

    fn skip_chunks(&mut self, major: Major) -> Result<(), ScanError> {
        while self.next_chunk(major)?.is_some() {}
        Ok(())
    }

    /// Returns the content of the string that `head` opened, concatenating any chunks.
    #[inline]
    pub(crate) fn string(&mut self, head: Head) -> Result<Cow<'a, [u8]>, ScanError> {
        if !head.is_indefinite() {
            return self.take(head.argument).map(Cow::Borrowed);
        }
        let mut joined = Vec::new();
        while let Some(chunk) = self.next_chunk(head.major)? {
            joined.extend_from_slice(chunk);
        }
        Ok(Cow::Owned(joined))
    }

    /// The next chunk of an indefinite string, `None` behind the last.
    fn next_chunk(&mut self, major: Major) -> Result<Option<&'a [u8]>, ScanError> {
        let at = self.at();
        let head = self.head()?;
        if head.is_break() {
            return Ok(None);
        }
        if head.major != major || head.is_indefinite() {
            return Err(ScanError::InvalidHead { at });
        }
        self.take(head.argument).map(Some)
    }

    /// Demands that nothing is left.
    #[inline]
    pub(crate) fn finish(&self) -> Result<(), ScanError> {
        if self.rest.is_empty() {
            return Ok(());
        }
        Err(ScanError::TrailingBytes { at: self.at() })
    }
}
