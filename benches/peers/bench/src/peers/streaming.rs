//! What a peer with streams is asked to do.

use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures::{future::BoxFuture, stream::BoxStream};
use tokio::time::sleep;

use super::{Kind, Peer};
use crate::tally::TALLY;

/// nacp's default, which tonic gets too.
pub const WINDOW: u32 = 8 << 20;
pub const SMALL: usize = 64;
pub const CHUNK: usize = 256 << 10;
pub const DOWNLOAD_CHUNK: usize = 64 << 10;

/// A peer whose `publish` is an upload, which returns when the server has read it.
pub trait StreamPeer: Peer {
    /// Opens another echoing stream on the same connection.
    fn sibling(&self) -> impl Future<Output = Result<Self>> + Send;

    /// Has the server stream `count` items of `len` bytes.
    fn download(
        &mut self,
        count: usize,
        len: usize,
    ) -> impl Future<Output = Result<BoxStream<'static, Result<Bytes>>>> + Send;

    /// Makes a plain call on the same connection.
    fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>>;
}

/// What a server does with each item of an upload.
pub async fn consume(item: &[u8]) {
    TALLY.add(1);
    if item.first() == Some(&(Kind::SlowlyRead as u8)) && TALLY.read().count.is_multiple_of(4) {
        sleep(Duration::from_micros(1)).await;
    }
}
