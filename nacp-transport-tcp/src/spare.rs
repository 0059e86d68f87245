//! Buffers that the connections of one thread share, because most connections are idle most of the time.

use std::cell::Cell;

use nacp_proto::{FrameDecoder, Inbound};

type ReadBuffer = Box<[u8; FrameDecoder::SMALL_READ]>;

/// A list with room for more messages is freed.
const MAX_KEPT: usize = 128;

// Access fails only while the thread exits, and the buffers are then allocated and freed instead.
thread_local! {
    static READ_BUFFER: Cell<Option<ReadBuffer>> = const { Cell::new(None) };
    static MESSAGES: Cell<Vec<Inbound>> = const { Cell::new(Vec::new()) };
}

/// Lends the buffer for small reads. A stream that is layered over another connection may call this again meanwhile.
#[inline]
pub(crate) fn with_read_buffer<T>(read: impl FnOnce(&mut [u8]) -> T) -> T {
    let spare = READ_BUFFER.try_with(Cell::take).ok().flatten();
    let mut buffer = spare.unwrap_or_else(|| Box::new([0; FrameDecoder::SMALL_READ]));
    let output = read(buffer.as_mut_slice());
    let _ = READ_BUFFER.try_with(|spare| spare.set(Some(buffer)));
    output
}

pub(crate) fn take_messages() -> Vec<Inbound> {
    MESSAGES.try_with(Cell::take).unwrap_or_default()
}

/// Keeps an empty list for the next batch of any connection.
#[inline]
pub(crate) fn keep_messages(messages: Vec<Inbound>) {
    if (1..=MAX_KEPT).contains(&messages.capacity()) {
        let _ = MESSAGES.try_with(|spare| spare.set(messages));
    }
}
