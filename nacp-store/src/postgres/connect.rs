//! Finds the server that accepts writes, among the hosts of the URL.

use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_postgres::{CancelToken, Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::Fault;
use super::settings::Settings;

/// A connection to a server that accepted writes when it was opened.
pub(super) struct Connection {
    pub(super) client: Client,
    /// Drives the connection. Abort it to close the connection without waiting for outstanding responses.
    pub(super) task: AbortHandle,
    #[expect(dead_code, reason = "sessions do not cancel their queries yet")]
    pub(super) canceller: Canceller,
}

/// Cancels the running query of one connection, at the address and with the TLS settings of that connection.
#[derive(Clone)]
pub(super) struct Canceller {
    token: CancelToken,
    tls: MakeRustlsConnect,
    timeout: std::time::Duration,
}

impl Canceller {
    /// Sends the request, within the connection timeout. The server does not report whether it had an effect.
    #[expect(dead_code, reason = "sessions do not cancel their queries yet")]
    pub(super) async fn cancel(self) -> Result<(), Fault> {
        Ok(timeout(self.timeout, self.token.cancel_query(self.tls)).await??)
    }
}

/// Tries the hosts in order, each with its own timeout, and skips those that are read-only.
pub(super) async fn connect(settings: &Settings) -> Result<Connection, Fault> {
    let tls = settings.tls.connector().await?;
    let mut failures = Vec::new();
    for (name, config) in settings.hosts() {
        match attempt(settings, &config, &tls).await {
            Ok(connection) => return Ok(connection),
            Err(fault) => failures.push((name, fault)),
        }
    }
    Err(Fault::of_hosts(failures))
}

async fn attempt(
    settings: &Settings,
    config: &Config,
    tls: &MakeRustlsConnect,
) -> Result<Connection, Fault> {
    let limit = settings.connect_timeout();
    let (client, connection) = timeout(limit, config.connect(tls.clone())).await??;
    let major = connection
        .parameter("server_version")
        .and_then(|version| version.split('.').next()?.parse::<u32>().ok());
    if major.is_some_and(|major| major < 14) {
        return Err(Fault::OldServer);
    }
    Ok(Connection {
        task: tokio::spawn(connection).abort_handle(),
        canceller: Canceller {
            token: client.cancel_token(),
            tls: tls.clone(),
            timeout: limit,
        },
        client,
    })
}
