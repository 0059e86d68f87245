//! Bytes over TCP without framing: what a proxy or a path allows a stream.
//!
//! A connection's first byte says what it is for.

use std::net::SocketAddr;

use anyhow::Result;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_util::codec::{BytesCodec, FramedRead};

use super::streaming::{CHUNK, DOWNLOAD_CHUNK, WINDOW};
use super::{dial, listen};

/// The server sends a byte back, and another for each chunk that it has read.
const UPLOAD: u8 = 0;
/// The server sends without end. This byte leaves with the handshake's last ACK, so it costs no time.
const DOWNLOAD: u8 = 1;

pub async fn serve() -> Result<SocketAddr> {
    listen(|mut stream| async move {
        let mut chunk = vec![0; CHUNK];
        if stream.read_u8().await? == DOWNLOAD {
            while stream.write_all(&chunk).await.is_ok() {}
            return Ok(());
        }
        stream.write_u8(0).await?;
        while stream.read_exact(&mut chunk).await.is_ok() {
            stream.write_u8(0).await?;
        }
        Ok(())
    })
    .await
}

pub async fn download(addr: SocketAddr) -> Result<BoxStream<'static, Result<Bytes>>> {
    let mut stream = dial(addr).await?;
    stream.write_u8(DOWNLOAD).await?;
    let reads = FramedRead::with_capacity(stream, BytesCodec::new(), DOWNLOAD_CHUNK);
    Ok(reads.map_ok(Bytes::from).err_into().boxed())
}

/// An upload with the window of the other streams, and credit for each chunk.
pub struct Upload(TcpStream);

impl Upload {
    pub async fn open(addr: SocketAddr) -> Result<Self> {
        let mut stream = dial(addr).await?;
        stream.write_u8(UPLOAD).await?;
        stream.read_u8().await?;
        Ok(Upload(stream))
    }

    /// Returns when the server has read all chunks.
    pub async fn send(&mut self, chunks: u64) -> Result<()> {
        let (chunk, window) = (vec![0x5a; CHUNK], u64::from(WINDOW) / CHUNK as u64);
        for sent in 0..chunks {
            if sent >= window {
                self.0.read_u8().await?;
            }
            self.0.write_all(&chunk).await?;
        }
        for _ in 0..window.min(chunks) {
            self.0.read_u8().await?;
        }
        Ok(())
    }
}
