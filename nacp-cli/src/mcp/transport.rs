//! Standard input and output for the MCP server. Tokio's own fail if the client has made them non-blocking.

use std::io::{self, Cursor};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::stream;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite};
use tokio_util::io::StreamReader;

use crate::ui::stdio;
use crate::value::{self, Json};

/// The fewest digits of an integer beyond 64 bits.
const WIDE_DIGITS: usize = 19;

/// The only field of arguments that have been replaced by the reason why they cannot be sent.
pub(super) const REFUSED: &str = "\0refused";

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    params: Params<'a>,
}

#[derive(Deserialize)]
struct Params<'a> {
    #[serde(borrow)]
    arguments: &'a RawValue,
}

pub(super) fn reader() -> impl AsyncRead + Send + Unpin {
    let chunks = stream::try_unfold((), |()| async {
        let chunk = stdio::read().await?;
        io::Result::Ok((!chunk.is_empty()).then_some((chunk, ())))
    });
    let lines = StreamReader::new(Box::pin(chunks)).split(b'\n');
    let lines = stream::try_unfold(lines, async |mut lines| {
        let line = lines.next_segment().await?.map(|line| {
            let mut line = with_exact_arguments(&line).unwrap_or(line);
            line.push(b'\n');
            (Cursor::new(line), lines)
        });
        io::Result::Ok(line)
    });
    StreamReader::new(Box::pin(lines))
}

/// Rewrites the arguments that the server's parser would change: a wide integer becomes `$bigint`, and any other loss [`REFUSED`].
/// Returns `None` if the message can stay as it is.
fn with_exact_arguments(line: &[u8]) -> Option<Vec<u8>> {
    let message: Message<'_> = serde_json::from_slice(line).ok()?;
    let written = message.params.arguments.get();
    let mut digits = written.split(|it: char| !it.is_ascii_digit());
    let exact = match value::payload(written) {
        Ok(arguments) if digits.any(|it| it.len() >= WIDE_DIGITS) => {
            serde_json::to_vec(&Json::printed(&arguments))
        }
        Err(error) if error.is_loss() => serde_json::to_vec(&json!({REFUSED: error.to_string()})),
        Ok(_) | Err(_) => return None,
    };
    let start = written.as_ptr().addr() - line.as_ptr().addr();
    Some([&line[..start], &exact.ok()?, &line[start + written.len()..]].concat())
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
