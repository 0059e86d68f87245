//! Hands a response's body to the HTTP server piece by piece (specification, 21.1.5 and 21.5).

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::link::charged;
use super::seat::Seat;
use super::{CHUNK, Visit};

impl Visit {
    /// Returns the pieces of a whole body, which stays charged to the link until the client has read it. The stream fails if the client
    /// stalls, or the link is dropped to free memory.
    pub fn deliver(self, body: Vec<u8>) -> impl Stream<Item = io::Result<Bytes>> + use<> {
        let body = charged(body.into(), &self.seat.link.account);
        let starts = (0..body.len()).step_by(CHUNK);
        // A slice would keep the whole body in the HTTP server's buffer.
        let pieces = starts.map(move |at| body[at..].chunks(CHUNK).next().map(<[u8]>::to_vec));
        relay(Arc::clone(&self.seat), stream::iter(pieces), self.patience)
    }

    /// Returns a body whose pieces `produce` makes from this visit, where `None` cuts it off. As with a page, its reader may be as
    /// slow as it likes.
    pub fn stream<S, F>(self, produce: F) -> impl Stream<Item = io::Result<Bytes>> + use<S, F>
    where
        F: FnOnce(Self) -> S,
        S: Stream<Item = Option<Vec<u8>>> + Send + 'static,
    {
        relay(Arc::clone(&self.seat), produce(self), Duration::MAX)
    }
}

/// The HTTP server stops polling a body that is not read, so a task has to notice when to give it up.
fn relay<S: Stream<Item = Option<Vec<u8>>> + Send + 'static>(
    seat: Arc<Seat>,
    pieces: S,
    patience: Duration,
) -> impl Stream<Item = io::Result<Bytes>> + use<S> {
    let ((sender, receiver), (complete, completion)) = (mpsc::channel(1), oneshot::channel());
    tokio::spawn(async move {
        let mut pieces = pin!(pieces);
        loop {
            let piece = tokio::select! {
                piece = pieces.next() => piece,
                () = sender.closed() => return None,
            };
            let Some(piece) = piece else {
                return complete.send(()).ok();
            };
            let piece = Bytes::from(piece?);
            // Not beyond this wait, since no eviction could free what the HTTP server holds.
            let _charge = seat.link.account.charge(piece.len() as u64);
            tokio::select! {
                biased;
                room = timeout(patience, sender.reserve()) => room.ok()?.ok()?.send(piece),
                () = seat.evicted() => return None,
            }
        }
    });
    stream::try_unfold(
        (receiver, completion),
        async |(mut receiver, completion)| match receiver.recv().await {
            Some(piece) => Ok(Some((piece, (receiver, completion)))),
            None => {
                (completion.await.map(|()| None)).or(Err(io::ErrorKind::ConnectionAborted.into()))
            }
        },
    )
}
