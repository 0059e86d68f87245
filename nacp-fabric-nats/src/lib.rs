#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod arriving;
mod error;
mod login;
mod schedule;
mod sending;
mod servers;
mod status;
mod subjects;
mod tls;
mod window;

use std::fmt;
use std::time::Duration;

use async_nats::Client;
use nacp::connection::{Arrivals, Fabric};
use nacp::proto::{Encoded, Instance};
use tokio::sync::watch;

pub use error::NatsError;
use schedule::SubjectPair;
use sending::Publisher;
pub use servers::Servers;
pub use status::Status;
use subjects::Subjects;

/// A NATS connection that joins a gateway to a network. It closes after the gateway has terminated.
pub struct Nats {
    client: Client,
    subjects: Subjects,
    publisher: Publisher,
    status: watch::Receiver<Status>,
}

/// The client fails over after about three silent intervals.
const PING_INTERVAL: Duration = Duration::from_secs(1);

/// Outgoing frames that the client buffers.
const SEND_CAPACITY: usize = 64;

/// Incoming frames that each subscription buffers. Further frames are dropped.
const RECEIVE_CAPACITY: usize = 4096;

impl Nats {
    /// Starts connecting to one of the servers, and returns without waiting. Failed attempts and lost connections are
    /// logged, reported in [`status`](Self::status), and retried indefinitely.
    ///
    /// Gateways with the same `network` share their apps. It is a subject prefix, and any NATS client that may publish
    /// under it can impersonate any app.
    ///
    /// # Errors
    ///
    /// Fails if [`check`](Self::check) does, or a URL's scheme is unsupported.
    pub async fn connect(servers: Servers, network: &str) -> Result<Self, NatsError> {
        let subjects = Subjects::new(network)?;
        let (updates, status) = watch::channel(Status::default());
        let connecting = status::observe(servers.options()?, updates)
            .name("nacp")
            .no_echo()
            .ping_interval(PING_INTERVAL)
            .client_capacity(SEND_CAPACITY)
            .subscription_capacity(RECEIVE_CAPACITY)
            .retry_on_initial_connect()
            .connect(servers.addresses);
        let client = connecting.await.map_err(NatsError::new)?;
        Ok(Self {
            publisher: Publisher::spawn(client.clone()),
            client,
            subjects,
            status,
        })
    }

    /// Validates a configuration without connecting. Blocks while it reads the files.
    ///
    /// # Errors
    ///
    /// Fails if a file is missing or malformed, the login would be sent unencrypted to another machine, or `network` is not a NATS subject without wildcards.
    pub fn check(servers: &Servers, network: &str) -> Result<(), NatsError> {
        Subjects::new(network)?;
        servers.options().map(drop)
    }

    /// Returns a receiver for the state of the connection, for use in health checks and metrics.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }
}

impl Fabric for Nats {
    fn join(&self, gateway: Instance, arrivals: Arrivals) {
        let reader = arriving::Reader::new(arrivals, self.publisher.clone());
        tokio::spawn(reader.run(self.client.clone(), self.subjects.clone(), gateway));
    }

    fn send(&self, from: Instance, to: Option<Instance>, message: Encoded) -> bool {
        let route = SubjectPair {
            from: self.subjects.of(Some(from)),
            to: self.subjects.of(to),
        };
        self.publisher
            .update(|schedule, now| schedule.push(now, &route, to.is_none(), message))
    }
}

impl fmt::Debug for Nats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Nats")
            .field("subjects", &self.subjects)
            .finish_non_exhaustive()
    }
}
