use std::io;

use nacp_transport_tcp::Address;
use thiserror::Error;

/// An error from configuring or using a [`Proxy`](crate::Proxy).
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ProxyError {
    /// The proxy's URL is invalid, or its scheme is not `http`.
    #[error("cannot use {}: {why}", variable.unwrap_or("the proxy's URL"))]
    #[non_exhaustive]
    Invalid {
        /// The environment variable that holds the URL, if one does.
        variable: Option<&'static str>,
        /// What is wrong with it.
        why: &'static str,
    },
    /// The proxy is on another machine, and its credentials would be sent there unencrypted.
    #[error(
        "refusing to send the password of the proxy {proxy} unencrypted: allow that with `expose_auth`"
    )]
    #[non_exhaustive]
    Exposed {
        /// The proxy's address.
        proxy: Address,
    },
    /// The proxy could not be reached, or did not respond in HTTP.
    #[error("the proxy {proxy} failed: {error}")]
    #[non_exhaustive]
    Failed {
        /// The proxy's address.
        proxy: Address,
        /// The cause.
        error: io::Error,
    },
    /// The proxy refused the tunnel, or could not reach the host.
    #[error("the proxy {proxy} refused the tunnel with HTTP status {status}")]
    #[non_exhaustive]
    Refused {
        /// The proxy's address.
        proxy: Address,
        /// The status code, such as 407 for missing or wrong credentials.
        status: u16,
        /// Whether the request had credentials.
        has_credentials: bool,
    },
}
