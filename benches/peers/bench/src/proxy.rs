//! A TCP proxy that delays what it forwards.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::Result;
use bytes::BytesMut;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::tcp::{OwnedReadHalf, OwnedWriteHalf},
    sync::mpsc,
    time::sleep_until,
};

use crate::peers::{dial, listen};

const BUFFER: usize = 256 << 10;

/// Returns the address of a proxy that adds `round_trip`, and limits nothing.
pub async fn delayed(server: SocketAddr, round_trip: Duration) -> Result<SocketAddr> {
    let by = round_trip / 2;
    listen(move |near| async move {
        let (near, far) = (near.into_split(), dial(server).await?.into_split());
        // It ends with an error when the server is killed.
        let _ = tokio::try_join!(delay(near.0, far.1, by), delay(far.0, near.1, by));
        Ok(())
    })
    .await
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, by: Duration) -> Result<()> {
    let (queue, mut queued) = mpsc::unbounded_channel();
    let reading = async move {
        let mut buffer = BytesMut::with_capacity(BUFFER);
        while from.read_buf(&mut buffer).await? > 0 {
            queue.send((Instant::now() + by, buffer.split()))?;
            buffer.reserve(BUFFER / 4);
        }
        Ok(())
    };
    let writing = async {
        while let Some((due, bytes)) = queued.recv().await {
            sleep_until(due.into()).await;
            to.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::try_join!(reading, writing).map(drop)
}
