use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::SinkExt as _;
use tokio::io::AsyncWrite;

use super::sender::Sender;
use crate::error::stream::StreamError;

/// The size of a stream's first window.
const MAX_CHUNK: usize = 64 << 10;
/// The longest CBOR head of a chunk, which counts towards the receiver's limit.
const HEAD: u64 = 5;

/// A [`Sender`] of bytes as an [`AsyncWrite`], returned by [`Sender::into_writer`].
///
/// Each write sends one item of at most 64 KiB, or less if the receiver's limit is lower. `shutdown` [closes](Sender::close) the
/// stream. Flushing and dropping it work as for the sender, and each error wraps a [`StreamError`].
///
/// # Cancel safety
///
/// A write that is pending has sent nothing.
#[derive(Debug)]
pub struct ByteWriter {
    sender: Sender<Bytes>,
    max_chunk: usize,
}

impl Sender<Bytes> {
    /// Converts it into an [`AsyncWrite`], which splits large writes into items that the receiver accepts.
    #[doc(alias("AsyncWrite", "SinkWriter"))]
    pub const fn into_writer(self) -> ByteWriter {
        ByteWriter {
            sender: self,
            max_chunk: MAX_CHUNK,
        }
    }
}

impl AsyncWrite for ByteWriter {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        while let Some(chunk) = data.chunks(self.max_chunk).next() {
            ready!(self.sender.poll_ready_unpin(cx))?;
            match self.sender.start_send_unpin(Bytes::copy_from_slice(chunk)) {
                Ok(()) => return Poll::Ready(Ok(chunk.len())),
                Err(StreamError::TooLarge { limit, .. }) if limit > HEAD => {
                    self.max_chunk = (limit - HEAD) as usize;
                }
                Err(error) => return Poll::Ready(Err(error.into())),
            }
        }
        Poll::Ready(Ok(0))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.sender.poll_flush_unpin(cx).map_err(Into::into)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.sender.poll_close_unpin(cx).map_err(Into::into)
    }
}
