//! What a driver is started with.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use nacp_net::{Channel, Listener, Transport};
use nacp_proto::Payload;
use nacp_store::JobStorage;

use super::fabric::Fabric;
use crate::dialler::reconnect::Reconnect;
use crate::dialler::supplier::Supplier;
use crate::policy::RegisterPolicy;
use crate::policy::exposure::Exposure;

/// The dependencies and settings of a [`Driver`](crate::Driver).
#[non_exhaustive]
pub struct Options {
    /// Makes outgoing connections.
    pub transport: Arc<dyn Transport>,
    /// Decides on registrations, if the node is configured to ask.
    pub policy: Option<Arc<dyn RegisterPolicy>>,
    /// Amends each accepted connection before its source is determined, as with the client's address behind a proxy.
    pub on_accept: Option<Box<dyn Fn(Channel) -> Channel + Send + Sync>>,
    /// A value of the layer above, which [`Driver::extension`](crate::Driver::extension) returns.
    pub extension: Option<Box<dyn Any + Send + Sync>>,
    /// Connects a gateway to other gateways.
    pub fabric: Option<Arc<dyn Fabric>>,
    /// Stores keyed jobs, once its contents have been passed to [`Driver::restore`](crate::Driver::restore).
    pub storage: Option<Arc<dyn JobStorage>>,
    /// Makes the app a hub, once [`Driver::start_hub`](crate::Driver::start_hub) has been called.
    #[cfg(feature = "hub")]
    pub hub: Option<crate::hub::Hub>,
    /// The default reconnect policy.
    pub reconnect: Reconnect,
    /// The default credential.
    pub auth: Option<Payload>,
    /// Replaces `auth` before each attempt.
    pub auth_with: Option<Supplier<Payload>>,
    /// Whether credentials may be sent over connections that others can read.
    pub exposes_auth: bool,
    /// The items that a stream buffers for its reader. Default 1024.
    pub stream_capacity: usize,
    /// A value that is dropped once the driver has terminated, such as a file lock.
    pub guard: Option<Box<dyn Any + Send + Sync>>,
    /// Runs around every handler and its own middleware, the outermost first.
    pub middleware: Vec<Middleware>,
    /// Internal to this workspace, and not covered by semantic versioning.
    #[doc(hidden)]
    pub exposure: Exposure,
    pub(crate) listening: Vec<(String, Option<SocketAddr>)>,
}

impl Options {
    /// Creates the default options. `listeners` are those that will be passed to [`Driver::accept_from`](crate::Driver::accept_from).
    pub fn new(transport: Arc<dyn Transport>, listeners: &[Box<dyn Listener>]) -> Self {
        let mut options = Self {
            transport,
            policy: None,
            on_accept: None,
            extension: None,
            fabric: None,
            storage: None,
            #[cfg(feature = "hub")]
            hub: None,
            reconnect: Reconnect::default(),
            auth: None,
            auth_with: None,
            exposes_auth: false,
            stream_capacity: 1024,
            guard: None,
            middleware: Vec::new(),
            exposure: Exposure::default(),
            listening: Vec::new(),
        };
        options.set_listeners(listeners);
        options
    }

    /// Replaces the listeners that were given to [`new`](Self::new).
    #[doc(hidden)]
    pub fn set_listeners(&mut self, listeners: &[Box<dyn Listener>]) {
        let addresses = listeners
            .iter()
            .map(|it| (it.local_address(), it.local_addr()));
        self.listening = addresses.collect();
    }

    /// Returns whether the app serves only clients on this machine.
    pub const fn is_local_only(&self) -> bool {
        self.policy.is_none() && !self.exposure.admits_everybody
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("listening", &self.listening)
            .finish_non_exhaustive()
    }
}

/// A function that runs in place of a handler, and may [proceed](crate::Incoming::proceed) to it.
// The driver only keeps it for the handlers that are added later. Their registration recovers its type.
#[derive(Debug, Clone)]
pub struct Middleware(pub(crate) Arc<dyn Any + Send + Sync>);
