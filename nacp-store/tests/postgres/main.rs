//! `PostgresStore` against servers that the tests start.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

mod connecting;
mod failover;
mod log;
mod maintenance;
mod pooling;
mod relay;
mod rewinding;
mod takeover;
mod writing;

use std::time::Duration;

use nacp_store::{HubStorage as _, JobStorage as _, PostgresStore, WriteError};

async fn connect(url: &str) -> PostgresStore {
    PostgresStore::connect(url).await.unwrap()
}

async fn within<T>(seconds: u64, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(seconds), future)
        .await
        .unwrap()
}

/// Moves the clock of a single-threaded runtime forward. Unlike a paused clock, it does not run ahead of real sockets afterwards.
async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

/// Writes the one key that most tests use. An ordinary failure is `Err(None)`.
async fn put(store: &PostgresStore, value: &str) -> Result<(), Option<WriteError>> {
    let written = within(15, store.write(vec![(b"key".to_vec(), Some(value.into()))])).await;
    written.map_err(|error| error.downcast_ref().copied())
}

async fn get(store: &PostgresStore) -> String {
    let mut values = within(15, store.get(vec![b"key".to_vec()])).await.unwrap();
    String::from_utf8(values.remove(0).unwrap()).unwrap()
}

/// Opens a session that is not a store's.
async fn client(url: &str) -> tokio_postgres::Client {
    let connected = tokio_postgres::connect(url, tokio_postgres::NoTls).await;
    let (client, connection) = connected.unwrap();
    tokio::spawn(connection);
    client
}
