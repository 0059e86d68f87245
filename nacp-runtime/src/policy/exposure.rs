//! The settings that a way into the app needs, if it is opened after the start.

use nacp_net::Sockets;

/// How an app may be reached, and what protects it there.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Exposure {
    /// The options of its sockets, which also apply on a web server's route.
    pub sockets: Sockets,
    /// Whether its transport is not `sockets`.
    pub has_custom_transport: bool,
    /// The headers of an HTTP request that its handler receives, in lower case.
    pub forwarded_headers: Vec<String>,
    /// Whether it may be exposed without a policy.
    pub admits_everybody: bool,
}
