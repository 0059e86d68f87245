//! Standard input and output for the MCP server. Tokio's own fail if the client has made them non-blocking.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::stream;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::StreamReader;

use crate::ui::stdio;

pub(super) fn reader() -> impl AsyncRead + Send + Unpin {
    let chunks = stream::try_unfold((), |()| async {
        let chunk = stdio::read().await?;
        io::Result::Ok((!chunk.is_empty()).then_some((chunk, ())))
    });
    StreamReader::new(Box::pin(chunks))
}

pub(super) fn writer() -> impl AsyncWrite + Send + Unpin {
    Writer(None)
}

/// Holds the write that is under way.
struct Writer(Option<BoxFuture<'static, io::Result<()>>>);

impl AsyncWrite for Writer {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.as_mut().poll_flush(cx))?;
        self.0 = Some(Box::pin(stdio::write(bytes.to_vec())));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(write) = &mut self.0 else {
            return Poll::Ready(Ok(()));
        };
        let written = ready!(write.as_mut().poll(cx));
        self.0 = None;
        Poll::Ready(written)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(cx)
    }
}
