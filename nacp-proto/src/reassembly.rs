use std::collections::HashMap;
use std::time::{Duration, Instant};

use bytes::buf::Limit;
use bytes::{BufMut, Bytes, BytesMut};

use crate::{FrameError, FrameHeader, MsgId};

use self::partial::Partial;
use self::spare::Spare;

mod abridged;
mod limits;
mod partial;
mod spare;

pub(crate) use self::abridged::Abridged;
pub use self::limits::ReassemblyLimits;

/// Reassembles one connection's frames into messages (specification, section 2).
///
/// Frames may arrive in any order, and messages may be interleaved. The reassembler does no I/O and
/// reads no clock: call [`handle_timeout`](Self::handle_timeout) when
/// [`poll_timeout`](Self::poll_timeout) is due. After an error it frees its buffers and returns
/// that error from every call.
///
/// Buffers grow with the bytes received, never with the sizes that headers declare.
///
/// ```
/// use std::time::Instant;
/// use bytes::Bytes;
/// use nacp_proto::{FrameHeader, MsgId, Reassembler, ReassemblyLimits};
///
/// let now = Instant::now();
/// let mut reassembler = Reassembler::new(ReassemblyLimits::default());
/// let second = FrameHeader::new(MsgId([7; 16]), 3, 6, 3)?;
/// let first = FrameHeader::new(MsgId([7; 16]), 0, 6, 3)?;
/// assert_eq!(reassembler.handle_frame(now, &second, Bytes::from_static(b"def"))?, None);
/// let message = reassembler.handle_frame(now, &first, Bytes::from_static(b"abc"))?;
/// assert_eq!(message.as_deref(), Some(&b"abcdef"[..]));
/// # Ok::<_, nacp_proto::FrameError>(())
/// ```
#[derive(Debug)]
pub struct Reassembler {
    limits: ReassemblyLimits,
    registered: bool,
    /// The size above which a message is abridged. Without one, a message that is too large is an error.
    abridges_above: Option<u64>,
    /// Messages between two of their frames.
    parked: HashMap<MsgId, Partial>,
    /// What the parked ones hold.
    parked_bytes: usize,
    /// The message whose frame is coming in.
    open: Option<OpenFrame>,
    spare: Option<Spare>,
    fresh: u64,
    fault: Option<FrameError>,
}

/// A frame of which the header has come, and a part of the body.
#[derive(Debug)]
struct OpenFrame {
    header: FrameHeader,
    message: Partial,
    /// Length of the message's buffer when its bytes were last counted.
    counted: usize,
    missing: usize,
}

impl Reassembler {
    /// Creates an empty reassembler for an unregistered peer.
    pub fn new(limits: ReassemblyLimits) -> Self {
        Self {
            limits,
            registered: false,
            abridges_above: None,
            parked: HashMap::new(),
            parked_bytes: 0,
            open: None,
            spare: None,
            fresh: 0,
            fault: None,
        }
    }

    /// Lifts the limit on bytes received before a register.
    pub const fn handle_registered(&mut self) {
        self.registered = true;
    }

    pub(crate) fn abridge_above(&mut self, bytes: Option<u64>) {
        self.abridges_above = bytes.map(|bytes| bytes.min(self.limits.max_message_bytes));
    }

    fn abridges(&self, header: &FrameHeader) -> bool {
        (self.abridges_above).is_some_and(|limit| u64::from(header.total_size) > limit)
    }

    /// Adds a complete frame, and returns the message if it is now complete.
    ///
    /// A single-frame message is returned without copying.
    ///
    /// # Errors
    ///
    /// A permanent [`FrameError`], such as [`FrameError::SizeMismatch`] if the body's length
    /// differs from the header's.
    pub fn handle_frame(
        &mut self,
        now: Instant,
        header: &FrameHeader,
        body: Bytes,
    ) -> Result<Option<Bytes>, FrameError> {
        self.check()?;
        if body.len() != header.body_len as usize {
            let (declared, actual) = (header.body_len, body.len());
            return self.fail(FrameError::SizeMismatch { declared, actual });
        }
        if self.is_alone(header) {
            self.check_sizes(header, body.len())?;
            return Ok(Some(body));
        }
        self.start_frame(now, header)?;
        self.handle_body(now, &body)?;
        Ok(self.finish_frame())
    }

    /// When [`handle_timeout`](Self::handle_timeout) must be called; `None` if never.
    #[must_use]
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let spare = self.spare.as_ref().map(|spare| spare.until);
        if self.is_idle() {
            return spare;
        }
        self.overdue().into_iter().chain(spare).min()
    }

    /// When the oldest unfinished message has been without progress for too long.
    fn overdue(&self) -> Option<Instant> {
        let oldest = self.unfinished().map(|message| message.progress_at).min()?;
        oldest.checked_add(self.limits.timeout)
    }

    /// Fails with [`FrameError::ReassemblyTimeout`] if a partial message has stalled. Also frees
    /// the spare buffer after 1 s without a large message.
    ///
    /// # Errors
    ///
    /// A permanent [`FrameError`], from this call or an earlier one.
    #[inline]
    pub fn handle_timeout(&mut self, now: Instant) -> Result<(), FrameError> {
        self.check()?;
        self.spare.take_if(|spare| spare.until <= now);
        if self.is_idle() {
            return Ok(());
        }
        match self.overdue() {
            Some(due) if due <= now => self.fail(FrameError::ReassemblyTimeout),
            _ => Ok(()),
        }
    }

    /// Extends every timeout, to discount time during which the caller was not reading.
    #[doc(hidden)]
    pub fn postpone(&mut self, by: Duration) {
        for message in self.unfinished_mut() {
            message.progress_at = message
                .progress_at
                .checked_add(by)
                .unwrap_or(message.progress_at);
        }
    }

    /// Returns the number of partial messages.
    #[doc(hidden)]
    #[must_use]
    pub fn unfinished_messages(&self) -> usize {
        self.parked.len() + usize::from(self.open.is_some())
    }

    /// Returns the bytes held for partial messages, including the index of out-of-order frames and
    /// the spare buffer.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let spare = self.spare.as_ref().map_or(0, Spare::held);
        self.unfinished_bytes() + spare
    }

    fn unfinished_bytes(&self) -> usize {
        self.parked_bytes + self.open.as_ref().map_or(0, |open| open.message.held())
    }

    /// Also counts what abridging has discarded.
    fn received_bytes(&self) -> usize {
        self.unfinished_bytes() + self.unfinished().map(Partial::discarded).sum::<usize>()
    }

    /// Lets go of the buffer of the last large message, which is kept for up to 1 s for the next one.
    pub(crate) fn drop_spare(&mut self) {
        self.spare = None;
    }

    /// Returns the body bytes received since the last call for messages that are still incomplete.
    #[inline]
    pub fn take_progress(&mut self) -> u64 {
        let fresh = std::mem::take(&mut self.fresh);
        if fresh > 0 {
            self.unfinished_mut().for_each(|message| message.fresh = 0);
        }
        fresh
    }

    /// Whether it has neither a partial message nor a fault.
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_none() && self.parked.is_empty() && self.fault.is_none()
    }

    /// Whether a whole message of this size needs no further check.
    pub(crate) fn admits(&self, len: usize) -> bool {
        self.registered && len as u64 <= self.limits.max_message_bytes
    }

    /// Whether the frame is the whole of a message of which nothing has come.
    pub(crate) fn is_alone(&self, header: &FrameHeader) -> bool {
        header.is_whole()
            && (self.parked.is_empty() || !self.parked.contains_key(&header.msg_id))
            && !self.abridges(header)
    }

    /// Checks the size limits, counting `more` bytes in addition to those already held.
    pub(crate) fn check_sizes(
        &mut self,
        header: &FrameHeader,
        more: usize,
    ) -> Result<(), FrameError> {
        if u64::from(header.total_size) > self.limits.max_message_bytes && !self.abridges(header) {
            let limit = self.limits.max_message_bytes;
            return self.fail(FrameError::MessageTooLarge { limit });
        }
        if !self.registered
            && (self.received_bytes() + more) as u64 > self.limits.max_unregistered_bytes
        {
            let limit = self.limits.max_unregistered_bytes;
            return self.fail(FrameError::MessageTooLarge { limit });
        }
        Ok(())
    }

    /// Makes ready for the body that belongs to `header`. The frame before must be finished.
    pub(crate) fn start_frame(
        &mut self,
        now: Instant,
        header: &FrameHeader,
    ) -> Result<(), FrameError> {
        self.check_sizes(header, 0)?;
        let mut message = match self.parked.remove(&header.msg_id) {
            Some(message) => {
                self.parked_bytes -= message.held();
                message
            }
            None if header.is_whole() || self.parked.len() < self.limits.max_messages => {
                let spare = self.spare.take_if(|spare| spare.suits(header.total_size));
                Partial::new(header.total_size, now, spare)
            }
            None => {
                let limit = self.limits.max_messages;
                return self.fail(FrameError::TooManyMessages { limit });
            }
        };
        if message.total_size() != header.total_size {
            let (was, now) = (message.total_size(), header.total_size);
            return self.fail(FrameError::TotalSizeChanged { was, now });
        }
        if let Some(at) = message.overlap(header.offset, header.body_len) {
            return self.fail(FrameError::Overlapping { at });
        }
        // Early bytes cannot be discarded, since only the order shows which are the last.
        if let Some(limit) = self.abridges_above
            && self.abridges(header)
            && !message.continues(header.offset)
        {
            return self.fail(FrameError::MessageTooLarge { limit });
        }
        let counted = message.buffer(header.offset).len();
        let missing = header.body_len as usize;
        self.open = Some(OpenFrame {
            header: *header,
            message,
            counted,
            missing,
        });
        Ok(())
    }

    /// How many bytes the body of the open frame lacks; `None` if none is open.
    pub(crate) fn missing(&self) -> Option<usize> {
        self.open.as_ref().map(|open| open.missing)
    }

    /// Room for the next bytes of the open body, if it lacks `least` bytes or more.
    pub(crate) fn body_buf(&mut self, least: usize) -> Option<Limit<&mut BytesMut>> {
        let open = self.open.as_mut().filter(|open| open.missing >= least)?;
        let buffer = open.message.room(open.header.offset, open.missing);
        let room = open.missing.min(buffer.capacity() - buffer.len());
        Some(buffer.limit(room))
    }

    /// Takes as much of `bytes` as the open body lacks, and returns how much that was.
    pub(crate) fn handle_body(&mut self, now: Instant, bytes: &[u8]) -> Result<usize, FrameError> {
        let Some(open) = self.open.as_mut() else {
            return Ok(0);
        };
        let taken = bytes.len().min(open.missing);
        open.message
            .buffer(open.header.offset)
            .extend_from_slice(&bytes[..taken]);
        self.count_body(now)?;
        Ok(taken)
    }

    /// Counts what has come into the open body since the last time.
    pub(crate) fn count_body(&mut self, now: Instant) -> Result<(), FrameError> {
        let abridges = (self.open.as_ref()).is_some_and(|open| self.abridges(&open.header));
        let Some(open) = self.open.as_mut() else {
            return Ok(());
        };
        let len = open.message.buffer(open.header.offset).len();
        let came = len - open.counted;
        if came == 0 {
            return Ok(());
        }
        if abridges {
            open.message.abridge();
        }
        open.counted = open.message.buffer(open.header.offset).len();
        open.missing -= came;
        open.message.progress_at = now;
        open.message.fresh += came as u64;
        self.fresh += came as u64;
        let header = open.header;
        self.check_sizes(&header, 0)
    }

    /// Closes the open frame if its body has come, and returns the message if that completes it.
    pub(crate) fn finish_frame(&mut self) -> Option<Bytes> {
        let OpenFrame {
            header,
            mut message,
            ..
        } = self.open.take_if(|open| open.missing == 0)?;
        message.finish_frame(header.offset, header.body_len);
        if message.is_complete() {
            self.fresh -= message.fresh;
            let (held, at) = (message.held(), message.progress_at);
            let bytes = message.into_bytes();
            self.spare = Spare::of(&bytes, held, at).or_else(|| self.spare.take());
            return Some(bytes);
        }
        self.parked_bytes += message.held();
        self.parked.insert(header.msg_id, message);
        None
    }

    #[inline]
    pub(crate) const fn check(&self) -> Result<(), FrameError> {
        match self.fault {
            Some(fault) => Err(fault),
            None => Ok(()),
        }
    }

    /// Lets go of everything, and answers with this fault from now on.
    pub(crate) fn fail<T>(&mut self, fault: FrameError) -> Result<T, FrameError> {
        self.parked = HashMap::new();
        self.parked_bytes = 0;
        self.open = None;
        self.spare = None;
        self.fresh = 0;
        self.fault = Some(fault);
        Err(fault)
    }

    #[inline]
    fn unfinished(&self) -> impl Iterator<Item = &Partial> {
        self.parked
            .values()
            .chain(self.open.iter().map(|open| &open.message))
    }

    fn unfinished_mut(&mut self) -> impl Iterator<Item = &mut Partial> {
        self.parked
            .values_mut()
            .chain(self.open.iter_mut().map(|open| &mut open.message))
    }
}
