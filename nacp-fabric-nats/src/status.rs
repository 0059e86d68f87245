//! Tracks and logs the state of the connection.

use std::future::ready;

use async_nats::{ClientError, ConnectErrorKind, ConnectOptions, Event, ServerError};
use tokio::sync::watch;

/// The state of the connection to NATS, from [`Nats::status`](crate::Nats::status).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// Whether a server has accepted the current connection.
    pub is_connected: bool,
    /// The number of connections that servers have accepted so far.
    pub connections: u64,
    /// Why there is no connection, or what the server has rejected on this one, such as a subject.
    pub error: Option<String>,
}

/// Installs the callbacks that maintain `status`.
pub(crate) fn observe(options: ConnectOptions, status: watch::Sender<Status>) -> ConnectOptions {
    let attempts = status.clone();
    options
        .event_callback(move |event| {
            status.send_modify(|status| status.apply(event));
            ready(())
        })
        // Events reduce most causes to "IO error"; the server pool has the details.
        .reconnect_to_server_callback(move |servers, _| {
            let errors = servers
                .iter()
                .filter_map(|server| Some(format!("{server}: {}", server.last_error.as_ref()?)));
            let errors = errors.collect::<Vec<_>>().join("; ");
            if !errors.is_empty() {
                attempts.send_modify(|status| status.fail(errors));
            }
            ready(None)
        })
}

impl Status {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Connected => {
                self.is_connected = true;
                self.connections += 1;
                if self.error.take().is_some() {
                    // At the level of the failure, so that a log does not end with a fault that is over.
                    tracing::warn!("the connection to NATS has recovered");
                }
            }
            Event::Disconnected => {
                self.is_connected = false;
                self.fail("the connection was lost".to_owned());
            }
            Event::SlowConsumer(_) | Event::ServerError(ServerError::SlowConsumer(_)) => {
                tracing::warn!("dropped a message from NATS: this gateway is overloaded");
            }
            // A denied subject is reported again for every message.
            Event::ServerError(error) if self.error.is_none() => self.fail(error.to_string()),
            // The only cause that the server pool does not record.
            Event::ClientError(ClientError::Other(error))
                if error == ConnectErrorKind::Dns.to_string() =>
            {
                self.fail("cannot resolve a server's host name".to_owned());
            }
            Event::ServerError(_)
            | Event::ClientError(_)
            | Event::LameDuckMode
            | Event::Draining
            | Event::Closed => {}
        }
    }

    fn fail(&mut self, error: String) {
        if self.error.as_ref() != Some(&error) {
            tracing::warn!(%error, "cannot use NATS; apps at other gateways are unreachable");
            self.error = Some(error);
        }
    }
}
