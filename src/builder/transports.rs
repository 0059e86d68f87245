//! The builder's options for sockets, reconnects and poor links.

use std::sync::Arc;
use std::time::Duration;

use nacp_transport_tcp::Options;

use super::Builder;
use crate::connection::{Reconnect, Sockets, Transport};

/// # Transports
impl Builder {
    fn with_sockets(mut self, change: impl FnOnce(Sockets) -> Sockets) -> Self {
        self.options.exposure.sockets = change(self.options.exposure.sockets);
        self
    }

    /// Modifies the socket options. Has no effect with a custom [`transport`](Self::transport).
    pub fn tcp(self, set: impl FnOnce(Options) -> Options) -> Self {
        self.with_sockets(|sockets| sockets.options(set))
    }

    /// Sets the TLS identity and trust roots for `tls://`, `wss://` and `https://` addresses. With either, the app dials another
    /// machine in plain text only if the address has a scheme, such as `tcp://`.
    #[cfg(feature = "tls")]
    pub fn tls(self, tls: crate::connection::Tls) -> Self {
        self.with_sockets(|sockets| sockets.tls(tls))
    }

    /// Allows WebSocket connections from pages with these origins, such as `https://example.org`,
    /// or `*` for any. By default only loopback origins are allowed, because browsers let any page
    /// connect to any host that the user can reach.
    #[cfg(feature = "ws")]
    pub fn origins<O: Into<String>>(self, origins: impl IntoIterator<Item = O>) -> Self {
        self.with_sockets(|sockets| sockets.origins(origins))
    }

    /// Takes a WebSocket client's address from `X-Forwarded-For` if the connection comes from one of these reverse proxies.
    /// Policies, per-source limits and refusal logs then use that address. By default no proxy is trusted.
    ///
    /// This also covers [`NApp::accept`](crate::NApp::accept) and a custom transport, if the channel has its address and headers.
    #[cfg(feature = "ws")]
    pub fn trusted_proxies(mut self, proxies: impl IntoIterator<Item = nacp_net::IpRange>) -> Self {
        self.trusted_proxies = proxies.into_iter().collect();
        let trusted = self.trusted_proxies.clone();
        self.with_sockets(|sockets| sockets.trusted_proxies(trusted))
    }

    /// Passes these headers of a request to [`axum::http`](crate::axum::http) on to its middleware and handler, with their names in
    /// lower case. By default they get none. A keyed job stores its headers, so list no credential; the policy sees them all.
    #[cfg(feature = "http")]
    pub fn forward_headers<N: AsRef<str>>(mut self, names: impl IntoIterator<Item = N>) -> Self {
        let names = names.into_iter().map(|it| it.as_ref().to_ascii_lowercase());
        self.options.exposure.forwarded_headers = names.collect();
        self
    }

    /// Dials `ws://`, `wss://`, `http://` and `https://` addresses through an HTTP proxy. Has no effect with a custom
    /// [`transport`](Self::transport).
    #[cfg(feature = "ws")]
    pub fn proxy(self, proxy: crate::connection::Proxy) -> Self {
        self.with_sockets(|sockets| sockets.proxy(proxy))
    }

    /// Replaces the default [`Sockets`] transport.
    pub fn transport(mut self, transport: impl Transport) -> Self {
        self.options.transport = Arc::new(transport);
        self.options.exposure.has_custom_transport = true;
        self
    }

    /// Sets the reconnect policy for outbound connections. Reconnecting is enabled by default.
    pub fn reconnect(mut self, reconnect: Reconnect) -> Self {
        self.options.reconnect = reconnect;
        self
    }

    /// Chooses the timeouts for a link that is slow, unreliable or paid by the byte. Set it on both sides, and on any gateway.
    ///
    /// | Option | Value |
    /// | --- | --- |
    /// | [`heartbeat_interval`](Self::heartbeat_interval) | 10 min |
    /// | the ACK, connect, handshake and response timeouts, and those of [sockets](Self::tcp) and reassembly | 1 min |
    /// | [`Reconnect::longest`] | 2 min |
    /// | [`reconnect_grace`](Self::reconnect_grace) | 15 min |
    ///
    /// Later calls override these. If a NAT or a proxy forgets an idle connection within ten minutes, shorten the heartbeat.
    /// A custom [`transport`](Self::transport) needs [`Options::metered`] too.
    ///
    /// ```
    /// let heartbeat = std::time::Duration::from_secs(240);
    /// let builder = nacp::NApp::builder("agent").metered().heartbeat_interval(Some(heartbeat));
    /// ```
    #[doc(alias("cellular", "satellite", "slow"))]
    pub fn metered(mut self) -> Self {
        const MINUTE: Duration = Duration::from_secs(60);
        self.options.reconnect = self.options.reconnect.longest(2 * MINUTE);
        self.heartbeat_interval(Some(10 * MINUTE))
            // An idle peer needs a heartbeat, its timeout, a backoff and a connect to return.
            .reconnect_grace(15 * MINUTE)
            .ack_timeout(MINUTE)
            .handshake_timeout(MINUTE)
            .response_timeout(MINUTE)
            .config(|config| config.connect_timeout(MINUTE))
            .tcp(Options::metered)
    }

    /// Compresses each connection whose other end has this option too, such as that to a gateway. Others stay as they are. It needs the
    /// feature `deflate`, and suits links that are slow or paid by the byte, since it costs CPU time.
    /// [`LinkInfo::bytes_saved`](crate::monitor::LinkInfo::bytes_saved) shows its effect.
    ///
    /// TLS does not hide sizes. So someone who watches them, and who can put text of their choice into your messages, can guess a secret
    /// that travels on the same connection, such as a token in a header. The credential of [`auth`](Self::auth) is never compressed.
    ///
    /// ```
    /// let builder = nacp::NApp::builder("agent").metered().compress();
    /// ```
    #[cfg(feature = "deflate")]
    #[doc(alias("compression", "deflate", "gzip", "zlib"))]
    pub fn compress(self) -> Self {
        self.config(nacp_link::Config::compress)
    }
}
