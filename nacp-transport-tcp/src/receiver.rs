use std::fmt;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use nacp_proto::{
    Account, Body, Compact, Decoded, FrameDecoder, FrameError, Inbound, Message, Payload,
    ReassemblyLimits, Response,
};
use tokio::io::ReadBuf;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::deadline::{LATE, READING};
use crate::gauge::Gauge;
use crate::io::Source;
use crate::reuse::Activity;
use crate::shared::Shared;
use crate::{Fault, Options, spare};

/// The receiving side of a connection.
///
/// It reads only during [`recv`](Self::recv), so not calling that applies backpressure to the peer.
/// It holds one read, any partial messages, and one spare buffer: that of the last message of at
/// least 1 MiB. The next large message reuses that buffer if it is free; otherwise it is released
/// after 1 s.
pub struct Receiver {
    shared: Arc<Shared>,
    gauge: Arc<Gauge>,
    decoder: FrameDecoder,
    batch: Batch,
    /// An earlier message, whose names need not be validated again in the first one of a batch.
    hint: Option<Box<Decoded>>,
    /// Whether the decoder may have more messages than the last batch had room for.
    has_more: bool,
    /// What comes behind the messages that were handed on.
    end: Option<End>,
    timer: Option<Pin<Box<Sleep>>>,
    /// When the last call returned, if a message was unfinished then.
    away_since: Option<Instant>,
    /// When bytes last arrived.
    read_at: Option<std::time::Instant>,
    is_registered: bool,
    /// Whether TCP acknowledges each read at once.
    quickack: bool,
    activity: Activity,
    /// Whether a late timer has been deferred since the last read.
    was_late: bool,
}

/// How the peer's stream ended.
enum End {
    Clean,
    Fault(Fault),
}

/// The result of one [`Receiver::recv`].
#[derive(Debug, Default)]
pub struct Batch {
    /// Complete messages, in order of completion. The next call discards any that are left here.
    pub messages: Vec<Inbound>,
    /// The body bytes received for messages that are still incomplete, and those of a TLS record or compressed unit that is.
    pub progress: u64,
}

/// How many messages one batch has at most: as many as a node can handle under one lock without
/// others waiting for a millisecond.
const MAX_BATCH: usize = 256;

/// How many reads one wake-up makes that bring no message: a peer that sends empty frames does not
/// keep others from running.
const MAX_READS: usize = 32;

/// After how many bytes of unfinished messages a batch is handed on although it has no message.
const MAX_PROGRESS: u64 = 1 << 20;

/// The size of the largest message that serves as a hint, whose memory is not charged.
const MAX_HINT: usize = 1024;

impl Receiver {
    pub(crate) fn new(shared: Arc<Shared>, gauge: Arc<Gauge>, options: &Options) -> Self {
        let decoder = FrameDecoder::new(options.limits);
        #[cfg(feature = "deflate")]
        let decoder = decoder.stopping_at_mark();
        Self {
            shared,
            gauge,
            decoder,
            batch: Batch::default(),
            hint: None,
            has_more: false,
            end: None,
            timer: None,
            away_since: None,
            read_at: None,
            is_registered: false,
            quickack: false,
            was_late: false,
            activity: Activity::default(),
        }
    }

    /// Waits for complete messages or for progress on a large one, and returns them as a batch.
    ///
    /// Returns `None` if the peer closed between frames, or after a local
    /// [`Close::Refuse`](crate::Close::Refuse) or [`Close::Abort`](crate::Close::Abort).
    ///
    /// # Errors
    ///
    /// Returns a [`Fault`] once, after all preceding messages, and `None` from then on. The caller
    /// should close the connection.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: data already read is kept for the next call.
    pub async fn recv(&mut self) -> Result<Option<&mut Batch>, Fault> {
        self.come_back();
        let received = poll_fn(|cx| self.poll_recv(cx)).await?;
        if !received {
            tokio::task::coop::consume_budget().await;
        }
        if self.decoder.unfinished_messages() > 0 {
            self.away_since = Some(Instant::now());
        }
        Ok(received.then_some(&mut self.batch))
    }

    /// Charges the connection's memory to `account`: received messages until their last slice is
    /// dropped, and control messages until they are written.
    pub fn charge_to(&mut self, account: &Account) {
        self.decoder.charge_to(account);
        self.shared.lanes().charge_to(account);
        #[cfg(feature = "deflate")]
        if let Some(Source::Compressed(layer)) = &mut self.shared.reader().source {
            layer.charge_to(account);
        }
    }

    /// Lifts the limit on bytes received before a register. Call it when the peer's app is bound,
    /// or at once for a trusted peer. Until then, a message above 1 MiB by default ends the connection. A smaller one above the
    /// maximum does so only if it is the first, and is otherwise [skipped](Self::skip_messages_above), since the peer may be foreign.
    pub fn registered(&mut self) {
        self.is_registered = true;
        self.decoder.handle_registered();
        self.decoder.abridge_above(None);
    }

    /// Receives a message above this size in bytes, or above the maximum, as [`Decoded::Malformed`] and without buffering it, so that
    /// the connection stays open. Call it after [`registered`](Self::registered) for a foreign peer, which knows no limit and would
    /// replay the message for ever.
    pub fn skip_messages_above(&mut self, bytes: u64) {
        self.decoder.abridge_above(Some(bytes));
    }

    /// Disables delayed TCP acknowledgements (`TCP_QUICKACK`; specification, section 14).
    ///
    /// Foreign peers write a message in two parts and hold the second until the first is
    /// acknowledged, which Linux delays by 40 ms. Has no effect on other streams or systems.
    pub const fn enable_quickack(&mut self) {
        self.quickack = true;
    }

    /// The time between two calls is ours, not the peer's.
    #[inline]
    fn come_back(&mut self) {
        self.batch.messages.clear();
        self.batch.progress = 0;
        if let Some(since) = self.away_since.take() {
            self.decoder.postpone(since.elapsed());
        }
    }

    /// Ready with whether the batch has something in it.
    #[inline]
    fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, Fault>> {
        if self.has_more {
            self.decode();
        }
        for _ in 0..MAX_READS {
            if let Some(outcome) = self.take_outcome() {
                return Poll::Ready(outcome);
            }
            if self.poll_read(cx).is_pending() {
                self.count_incomplete();
                if self.batch.progress > 0 {
                    return Poll::Ready(Ok(true));
                }
                self.rest();
                ready!(self.poll_timeout(cx));
            }
        }
        match self.take_outcome() {
            Some(outcome) => Poll::Ready(outcome),
            None if self.batch.progress > 0 => Poll::Ready(Ok(true)),
            None => {
                cx.waker().wake_by_ref();
                Poll::Pending
            }
        }
    }

    /// Counts a growing TLS record or compressed unit as progress of every unfinished message, since it may belong to any of them.
    #[inline]
    fn count_incomplete(&mut self) {
        let bytes = self.gauge.take_incomplete();
        if bytes > 0 {
            let now = Instant::now().into_std();
            let before = self.read_at.replace(now).unwrap_or(now);
            self.decoder.postpone(now.saturating_duration_since(before));
            self.batch.progress += bytes;
        }
    }

    /// Lets go of what is empty: most connections are idle most of the time.
    #[inline]
    fn rest(&mut self) {
        if self.activity.busy_until().is_some() && self.decoder.poll_timeout().is_none() {
            return;
        }
        self.decoder.rest();
        spare::keep_messages(std::mem::take(&mut self.batch.messages));
    }

    /// What can be handed on now, if it is worth it.
    #[inline]
    fn take_outcome(&mut self) -> Option<Result<bool, Fault>> {
        self.batch.progress += self.decoder.take_progress();
        if !self.batch.messages.is_empty() || self.batch.progress >= MAX_PROGRESS {
            return Some(Ok(true));
        }
        self.end.take().map(|end| self.stop(end))
    }

    /// Reads once, and decodes what came.
    #[inline]
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut reader = self.shared.reader();
        let stopped = reader.stopped;
        let Some(source) = reader.source.as_mut().filter(|_| !stopped) else {
            drop(reader);
            self.end = Some(End::Clean);
            return Poll::Ready(());
        };
        let Poll::Ready(result) = poll_fill(&mut self.decoder, source, cx) else {
            if !reader
                .receiver
                .as_ref()
                .is_some_and(|waker| waker.will_wake(cx.waker()))
            {
                reader.receiver = Some(cx.waker().clone());
            }
            return Poll::Pending;
        };
        if self.quickack {
            source.acknowledge();
        }
        reader.ended = matches!(result, Ok(0) | Err(_));
        drop(reader);
        match result {
            Ok(0) => {
                self.end = Some(
                    self.decoder
                        .handle_end()
                        .map_or_else(End::from, |()| End::Clean),
                )
            }
            Ok(_) => self.decode(),
            Err(error) => self.end = Some(End::Fault(Fault::of_stream(error))),
        }
        Poll::Ready(())
    }

    /// Decodes what has been read, up to a full batch, and looks at the clock behind it: a peer
    /// that always has something to read must not hide a message that stays unfinished.
    #[inline]
    fn decode(&mut self) {
        let now = Instant::now().into_std();
        if self.batch.messages.capacity() == 0 {
            self.batch.messages = spare::take_messages();
        }
        (self.has_more, self.was_late, self.read_at) = (false, false, Some(now));
        while self.end.is_none() && !self.has_more {
            match self.decoder.poll_message(now) {
                Ok(Some(bytes)) => self.take_in(bytes),
                Ok(None) => break,
                Err(fault) => self.end = Some(fault.into()),
            }
            self.has_more = self.batch.messages.len() == MAX_BATCH;
        }
        if self.end.is_none() && !self.has_more {
            self.check_timeout(now);
            #[cfg(feature = "deflate")]
            if let Some(inflater) = self.decoder.take_after_mark() {
                self.start_inflating(inflater);
            }
        }
        if self.hint.is_none() {
            self.hint = self.batch.messages.last().and_then(hint_of);
        }
        if !self.decoder.is_resting() {
            self.activity.note_read(now);
        }
    }

    /// Handles the peer's mark, which is an invalid header unless it is expected.
    #[cfg(feature = "deflate")]
    #[cold]
    fn start_inflating(&mut self, inflater: nacp_proto::Inflater) {
        let Some(saved) = self.shared.lanes().compression.counter() else {
            self.end = nacp_proto::FrameHeader::parse(&nacp_proto::Framing::MARK)
                .err()
                .map(End::from);
            return;
        };
        let mut reader = self.shared.reader();
        reader.source = reader.source.take().map(|source| {
            let layer = crate::io::Inflating::new(source, inflater, Arc::clone(&self.gauge), saved);
            Source::Compressed(Box::new(layer))
        });
    }

    #[inline]
    fn check_timeout(&mut self, now: std::time::Instant) {
        if let Err(fault) = self.decoder.handle_timeout(now) {
            self.end = Some(fault.into());
        }
    }

    #[inline]
    fn take_in(&mut self, bytes: Bytes) {
        let previous = self.batch.messages.last().map(|last| &last.decoded);
        let decoded = Message::decode_after(&bytes, previous.or(self.hint.as_deref()));
        if !self.is_registered {
            // A foreign peer's replay can begin in the same read as its handshake.
            self.skip_messages_above(u64::MAX);
        }
        match decoded.or_else(|error| Message::decode_abridged(&bytes).ok_or(error)) {
            Ok(decoded) => self.batch.messages.push(Inbound { bytes, decoded }),
            Err(error) => self.end = Some(End::Fault(Fault::Decode(error))),
        }
    }

    /// Waits until a message has been unfinished for too long, or a buffer was kept for nothing.
    #[inline]
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let due = self
            .decoder
            .poll_timeout()
            .or_else(|| self.activity.busy_until());
        let Some(due) = due.map(Instant::from_std) else {
            self.timer = None;
            return Poll::Pending;
        };
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(due)));
        loop {
            if timer.deadline() > due {
                timer.as_mut().reset(due);
            }
            ready!(timer.as_mut().poll(cx));
            if timer.deadline() >= due {
                break;
            }
            timer.as_mut().reset(due);
        }
        self.activity = Activity::default();
        if due.elapsed() >= LATE && !std::mem::replace(&mut self.was_late, true) {
            self.decoder.postpone(due.elapsed() + READING);
        }
        self.check_timeout(Instant::now().into_std());
        Poll::Ready(())
    }

    /// Lets go of everything, and says how it ended.
    fn stop(&mut self, end: End) -> Result<bool, Fault> {
        self.shared.stop_reading();
        self.decoder = FrameDecoder::new(ReassemblyLimits::default());
        self.timer = None;
        match end {
            End::Clean => Ok(false),
            End::Fault(fault) => Err(fault),
        }
    }
}

/// Reads once. Copying a small read costs less than allocating a buffer with room for a larger one.
#[inline]
fn poll_fill(
    decoder: &mut FrameDecoder,
    source: &mut Source,
    cx: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    if !decoder.is_resting() {
        return source.poll_read(cx, || decoder.read_buf());
    }
    spare::with_read_buffer(|buffer| {
        let mut buffer = ReadBuf::new(buffer);
        ready!(source.poll_read_into(cx, &mut buffer))?;
        decoder.handle_read(buffer.filled());
        Poll::Ready(Ok(buffer.filled().len()))
    })
}

/// Returns a small compact request or response without its payload, which would keep a read buffer alive.
fn hint_of(inbound: &Inbound) -> Option<Box<Decoded>> {
    if inbound.bytes.len() > MAX_HINT || !Compact::matches(&inbound.bytes) {
        return None;
    }
    let mut message = inbound.decoded.clone().into_message()?;
    let (Body::Request { payload, .. } | Body::Response(Response { payload, .. })) =
        &mut message.body
    else {
        return None;
    };
    *payload = Payload::empty();
    Some(Box::new(Decoded::Message(message)))
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.shared.stop_reading();
    }
}

impl fmt::Debug for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receiver")
            .field("decoder", &self.decoder)
            .finish_non_exhaustive()
    }
}

impl From<FrameError> for End {
    fn from(error: FrameError) -> Self {
        Self::Fault(Fault::Frame(error))
    }
}
