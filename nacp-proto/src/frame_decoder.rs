use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::buf::Limit;
use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::account::{charged, charged_copy};
use crate::{Account, Charge, FrameError, FrameHeader, Framing, Reassembler, ReassemblyLimits};

/// Decodes a connection's byte stream into frames and reassembles them into messages
/// (specification, section 2).
///
/// Read into [`read_buf`](Self::read_buf), then call [`poll_message`](Self::poll_message) until it
/// returns `None`. A message contained in one read is a slice of the read buffer; a larger one is
/// read directly into its final buffer. Errors are permanent: every later call returns the same
/// one.
///
/// All memory is charged to an [`Account`]. A message stays charged until its last slice is
/// dropped.
///
/// ```
/// use std::time::Instant;
/// use bytes::BufMut;
/// use nacp_proto::{FrameDecoder, FrameHeader, MsgId, ReassemblyLimits};
///
/// let mut decoder = FrameDecoder::new(ReassemblyLimits::default());
/// let mut buf = decoder.read_buf();
/// buf.put_slice(&FrameHeader::new(MsgId([7; 16]), 0, 5, 5)?.to_bytes());
/// buf.put_slice(b"hello");
///
/// let now = Instant::now();
/// assert_eq!(decoder.poll_message(now)?.as_deref(), Some(&b"hello"[..]));
/// assert_eq!(decoder.poll_message(now)?, None);
/// # Ok::<_, nacp_proto::FrameError>(())
/// ```
#[derive(Debug)]
pub struct FrameDecoder {
    /// What the next read goes into, behind what is left of the last.
    buf: BytesMut,
    /// The memory of `buf`, which the messages of several reads may share.
    buf_charge: Arc<Charge>,
    /// Read and not yet looked at. Empty while `buf` is not.
    read: Bytes,
    reassembler: Reassembler,
    unfinished: Charge,
    sizing: Sizing,
    stops_at_mark: bool,
}

impl FrameDecoder {
    /// The size in bytes of a read while the decoder [is resting](Self::is_resting).
    pub const SMALL_READ: usize = Sizing::MIN;

    /// Creates a decoder for an unregistered peer, without allocating a read buffer.
    pub fn new(limits: ReassemblyLimits) -> Self {
        let account = Account::default();
        Self {
            buf: BytesMut::new(),
            buf_charge: Arc::new(account.charge(0)),
            read: Bytes::new(),
            reassembler: Reassembler::new(limits),
            unfinished: account.charge(0),
            sizing: Sizing::default(),
            stops_at_mark: false,
        }
    }

    /// Makes the decoder stop at the first mark of compression instead of failing. The caller must then call
    /// [`take_after_mark`](Self::take_after_mark) whenever [`poll_message`](Self::poll_message) returns `None`.
    #[doc(hidden)]
    #[must_use]
    pub const fn stopping_at_mark(mut self) -> Self {
        self.stops_at_mark = true;
        self
    }

    /// If the decoder has stopped at the mark, returns an inflater with what has been read behind it.
    #[cfg(feature = "deflate")]
    #[doc(hidden)]
    #[inline]
    pub fn take_after_mark(&mut self) -> Option<crate::Inflater> {
        if !self.is_at_mark() {
            return None;
        }
        self.stops_at_mark = false;
        let read = std::mem::take(&mut self.read);
        let units = &read[Framing::MARK.len()..];
        Some(crate::Inflater::new(units, self.account()))
    }

    #[inline]
    fn is_at_mark(&self) -> bool {
        self.stops_at_mark && self.read.starts_with(&Framing::MARK)
    }

    /// Charges current and future buffers to `account`.
    pub fn charge_to(&mut self, account: &Account) {
        self.unfinished = account.charge(self.reassembler.held_bytes() as u64);
    }

    /// Returns the buffer for the next read, with space for at least one byte.
    ///
    /// Its size adapts to recent reads, from 4 KiB to 64 KiB. For a large body, the buffer doubles
    /// as data arrives, and jumps from 4 KiB to 64 KiB and then to 1 MiB.
    pub fn read_buf(&mut self) -> Limit<&mut BytesMut> {
        if self.reassembler.missing() < Some(DIRECT) {
            self.make_room(self.sizing.room, self.sizing.room / 4);
        }
        match self.reassembler.body_buf(DIRECT) {
            Some(room) => room,
            None => {
                let room = self.buf.capacity() - self.buf.len();
                self.sizing.before_read(self.buf.len(), room);
                (&mut self.buf).limit(room)
            }
        }
    }

    /// Returns whether the decoder holds no read buffer and no part of a frame, and recent reads were small.
    ///
    /// It is then cheaper to read [`SMALL_READ`](Self::SMALL_READ) bytes into a shared buffer, and to call
    /// [`handle_read`](Self::handle_read).
    #[inline]
    #[must_use]
    pub fn is_resting(&self) -> bool {
        self.buf_charge.bytes() == 0
            && self.read.is_empty()
            && self.reassembler.missing().is_none()
            && self.sizing.room == Sizing::MIN
    }

    /// Copies bytes that were read elsewhere, in place of a read into [`read_buf`](Self::read_buf).
    #[inline]
    pub fn handle_read(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        if self.is_resting() {
            self.sizing.before_read(0, Self::SMALL_READ);
            self.sizing.after_read(bytes.len());
            self.read = charged_copy(bytes, self.account());
        } else {
            self.make_room(self.sizing.room.max(bytes.len()), bytes.len());
            self.buf.extend_from_slice(bytes);
        }
    }

    /// Frees the read buffer if it is empty. Call it when the connection becomes idle.
    #[doc(alias = "shrink")]
    #[inline]
    pub fn rest(&mut self) {
        self.count_unfinished();
        if self.buf.is_empty() && self.read.is_empty() && self.buf_charge.bytes() > 0 {
            self.renew(0);
        }
    }

    /// Returns the next complete message, or `None` if more input is needed.
    ///
    /// # Errors
    ///
    /// A permanent [`FrameError`], after all preceding messages have been returned.
    #[inline]
    pub fn poll_message(&mut self, now: Instant) -> Result<Option<Bytes>, FrameError> {
        if self.buf.is_empty() && self.reassembler.is_idle() {
            if self.read.is_empty() {
                return Ok(None);
            }
            if let Some(len) = self.whole_len() {
                self.read.advance(FrameHeader::LEN);
                return Ok(Some(if len == self.read.len() {
                    std::mem::take(&mut self.read)
                } else {
                    self.read.split_to(len)
                }));
            }
        }
        self.reassemble(now)
    }

    /// Returns the length of the next frame's body, if it has come and is a valid message on its own.
    #[inline]
    fn whole_len(&self) -> Option<usize> {
        let (header, rest) = self.read.split_first_chunk()?;
        let header = FrameHeader::parse(header).ok()?;
        let len = header.body_len() as usize;
        (header.is_whole() && len <= rest.len() && self.reassembler.admits(len)).then_some(len)
    }

    fn reassemble(&mut self, now: Instant) -> Result<Option<Bytes>, FrameError> {
        let message = self.next_message(now);
        if self.read.is_empty() {
            // An empty slice would hold the buffer, too.
            self.read = Bytes::new();
        }
        self.count_unfinished();
        message
    }

    const fn account(&self) -> &Account {
        self.unfinished.account()
    }

    #[inline]
    fn count_unfinished(&mut self) {
        let held = self.reassembler.held_bytes() as u64;
        if held != self.unfinished.bytes() {
            self.unfinished.resize(held);
            if self.account().free() < held {
                self.reassembler.drop_spare();
                self.unfinished.resize(self.reassembler.held_bytes() as u64);
            }
        }
    }

    fn next_message(&mut self, now: Instant) -> Result<Option<Bytes>, FrameError> {
        self.reassembler.check()?;
        self.reassembler.count_body(now)?;
        if !self.buf.is_empty() {
            self.sizing.after_read(self.buf.len());
            self.read = charged(self.buf.split().freeze(), &self.buf_charge);
        }
        loop {
            if self.reassembler.missing().is_some() {
                let taken = self.reassembler.handle_body(now, &self.read)?;
                self.read.advance(taken);
                if let Some(message) = self.reassembler.finish_frame() {
                    return Ok(Some(self.account().charge_message(message)));
                }
                if let Some(missing) = self.reassembler.missing() {
                    self.sizing.before_body(missing);
                    return Ok(None);
                }
            }
            let Some(bytes) = self.read.first_chunk::<{ FrameHeader::LEN }>() else {
                return Ok(None);
            };
            let header = match FrameHeader::parse(bytes) {
                Ok(header) => header,
                Err(_) if self.is_at_mark() => return Ok(None),
                Err(fault) => return self.reassembler.fail(fault),
            };
            self.read.advance(FrameHeader::LEN);
            if let Some(message) = self.take_whole(&header)? {
                return Ok(Some(message));
            }
            self.reassembler.start_frame(now, &header)?;
        }
    }

    /// Reports the end of the stream.
    ///
    /// # Errors
    ///
    /// A permanent [`FrameError::Truncated`] if the stream ended inside a frame. Ending between
    /// frames is not an error, even if a message is incomplete.
    pub fn handle_end(&mut self) -> Result<(), FrameError> {
        self.reassembler.check()?;
        let is_between = self.buf.is_empty() && self.read.is_empty();
        if is_between && self.reassembler.missing().is_none() {
            return Ok(());
        }
        self.reassembler.fail(FrameError::Truncated)
    }

    /// Lifts the limit on bytes received before a register.
    pub const fn handle_registered(&mut self) {
        self.reassembler.handle_registered();
    }

    /// From now on, keeps only both ends of a message above this size or the maximum, for
    /// [`Message::decode_abridged`](crate::Message::decode_abridged). With `None`, a message above the maximum is an error again.
    #[doc(hidden)]
    pub fn abridge_above(&mut self, bytes: Option<u64>) {
        self.reassembler.abridge_above(bytes);
    }

    /// As [`Reassembler::poll_timeout`].
    #[must_use]
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.reassembler.poll_timeout()
    }

    /// As [`Reassembler::handle_timeout`]. Feed it what has been read first.
    ///
    /// # Errors
    ///
    /// A permanent [`FrameError`], from this call or an earlier one.
    #[inline]
    pub fn handle_timeout(&mut self, now: Instant) -> Result<(), FrameError> {
        let result = self.reassembler.handle_timeout(now);
        self.count_unfinished();
        result
    }

    /// As [`Reassembler::postpone`].
    #[doc(hidden)]
    pub fn postpone(&mut self, by: Duration) {
        self.reassembler.postpone(by);
    }

    /// As [`Reassembler::take_progress`].
    pub fn take_progress(&mut self) -> u64 {
        self.reassembler.take_progress()
    }

    /// As [`Reassembler::unfinished_messages`].
    #[doc(hidden)]
    #[must_use]
    pub fn unfinished_messages(&self) -> usize {
        self.reassembler.unfinished_messages()
    }

    /// See [`Reassembler::held_bytes`]. Excludes the read buffer.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.reassembler.held_bytes()
    }

    /// The body behind `header`, if it is a whole message and has come.
    fn take_whole(&mut self, header: &FrameHeader) -> Result<Option<Bytes>, FrameError> {
        let len = header.body_len() as usize;
        if self.read.len() < len || !self.reassembler.is_alone(header) {
            return Ok(None);
        }
        self.reassembler.check_sizes(header, len)?;
        Ok(Some(self.read.split_to(len)))
    }

    /// Frees at least `least` bytes behind what is held, or `room` if that takes another buffer.
    fn make_room(&mut self, room: usize, least: usize) {
        let held = std::mem::take(&mut self.read);
        let is_large = self.buf.is_empty() && self.buf.capacity() > 2 * room;
        let has_room = self.buf.capacity() - self.buf.len() >= held.len() + least;
        if is_large || !(has_room || self.buf.try_reclaim(held.len() + room)) {
            let before = self.renew(held.len() + self.buf.len() + room);
            self.buf.extend_from_slice(&before);
        }
        self.buf.extend_from_slice(&held);
    }

    /// Another buffer, and what was in the last.
    fn renew(&mut self, capacity: usize) -> BytesMut {
        let before = std::mem::replace(&mut self.buf, BytesMut::with_capacity(capacity));
        self.buf_charge = Arc::new(self.account().charge(self.buf.capacity() as u64));
        before
    }
}

/// From how many missing bytes on a body is read straight into its message.
const DIRECT: usize = 16 << 10;

/// How much room a read gets.
///
/// Twice as much after a read that filled it, half as much after [`Sizing::PATIENCE`] reads in a
/// row that needed less than a quarter: a busy connection reads 64 KiB at a time.
#[derive(Debug)]
struct Sizing {
    room: usize,
    small_reads: u8,
    /// Length held, and room offered, before the read that has not been looked at yet.
    offered: Option<(usize, usize)>,
}

impl Sizing {
    const MIN: usize = 4 << 10;
    const MAX: usize = 64 << 10;
    const PATIENCE: u8 = 8;

    const fn before_read(&mut self, held: usize, room: usize) {
        self.offered = Some((held, room));
    }

    /// What is read together with the header of a large body has to be copied: the next read for a header brings
    /// little more.
    const fn before_body(&mut self, missing: usize) {
        if missing >= DIRECT {
            self.room = Self::MIN;
        }
    }

    #[inline]
    fn after_read(&mut self, held: usize) {
        let Some((before, offered)) = self.offered.take() else {
            return;
        };
        let came = held.saturating_sub(before);
        if came == 0 {
            return;
        }
        if came == offered {
            self.small_reads = 0;
            self.room = (self.room * 2).min(Self::MAX);
        } else if came >= self.room / 4 {
            self.small_reads = 0;
        } else if self.small_reads < Self::PATIENCE {
            self.small_reads += 1;
        } else {
            self.small_reads = 0;
            self.room = (self.room / 2).max(Self::MIN);
        }
    }
}

impl Default for Sizing {
    fn default() -> Self {
        Self {
            room: Self::MIN,
            small_reads: 0,
            offered: None,
        }
    }
}
