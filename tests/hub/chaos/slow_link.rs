//! A relay that limits what a worker sends to the hubs.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::sleep;

use super::roles::HUBS;

const BYTES_PER_MS: usize = 200;

pub(super) fn bytes_in(time: Duration) -> usize {
    time.as_millis() as usize * BYTES_PER_MS
}

/// Returns a folder whose sockets lead to those of the hubs in `folder`.
pub(super) fn start(folder: &Path) -> io::Result<PathBuf> {
    let relays = folder.join("slow");
    std::fs::create_dir(&relays)?;
    for hub in HUBS {
        let (listener, target) = (UnixListener::bind(relays.join(hub))?, folder.join(hub));
        tokio::spawn(async move {
            while let Ok((worker, _)) = listener.accept().await {
                tokio::spawn(relay(worker, target.clone()));
            }
        });
    }
    Ok(relays)
}

async fn relay(mut worker: UnixStream, target: PathBuf) -> io::Result<()> {
    let mut hub = UnixStream::connect(target).await?;
    let ((mut from_worker, mut to_worker), (mut from_hub, mut to_hub)) =
        (worker.split(), hub.split());
    let upload = async {
        let mut buffer = [0; 4096];
        while let len @ 1.. = from_worker.read(&mut buffer).await? {
            to_hub.write_all(&buffer[..len]).await?;
            sleep(Duration::from_millis((len / BYTES_PER_MS) as u64)).await;
        }
        Ok(())
    };
    tokio::select! {
        ended = upload => ended,
        ended = tokio::io::copy(&mut from_hub, &mut to_worker) => ended.map(drop),
    }
}
