//! Dials a web server, directly or through an HTTP proxy.

use std::error::Error as _;
use std::io;
use std::sync::Once;

use nacp_transport_tcp::deadline::timeout;
use nacp_transport_tcp::{Address, Connection, LayeredStream};
use nacp_transport_ws::{RequestHeaders, WebSocket};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{CloseOnDrop, WebEndpoint, into_io};
use crate::channel::{Channel, is_loopback};
use crate::error::{ProxyError, TransportError};
use crate::proxy::{Proxy, Server, add_hint, unused_hint};
use crate::stages::{ConnectStage, Stages};
use crate::target::Target;
use crate::tcp::Dialler;

/// The streams between which a [`Protocol`] stands.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for S {}

/// What is spoken above the tunnel and TLS.
pub(super) trait Protocol: Sync {
    type Over<S: Stream>: Stream;

    fn over<S: Stream>(&self, stream: S) -> impl Future<Output = io::Result<Self::Over<S>>> + Send;
}

/// The opening handshake for a URL.
struct Upgrading<'a>(String, &'a RequestHeaders);

impl Protocol for Upgrading<'_> {
    type Over<S: Stream> = CloseOnDrop<S>;

    async fn over<S: Stream>(&self, stream: S) -> io::Result<CloseOnDrop<S>> {
        let upgraded = WebSocket::connect_with_headers(stream, &self.0, self.1).await;
        upgraded.map(CloseOnDrop).map_err(into_io)
    }
}

impl WebEndpoint {
    pub(crate) async fn dial(
        &self,
        host: &Address,
        target: &Target,
        tcp: &Dialler,
        stages: &Stages,
    ) -> Result<Channel, TransportError> {
        let route = self.path_to(host, tcp, stages)?;
        let upgrading = Upgrading(self.url.to_string(), &target.http_headers);
        self.open(&route, route.connect(), target, &upgrading).await
    }

    pub(super) fn path_to<'a>(
        &self,
        host: &'a Address,
        tcp: &'a Dialler,
        stages: &'a Stages,
    ) -> Result<HostPath<'a>, ProxyError> {
        let (proxy, unused_variable) = match &self.proxy {
            Some(proxy) => (proxy.server_for(&self.url)?, None),
            None => (None, Proxy::variable_for(&self.url)),
        };
        Ok(HostPath {
            host,
            proxy,
            unused_variable,
            tcp,
            stages,
        })
    }

    /// Connects, checks that no secret would be readable, and layers the tunnel, TLS and `protocol`.
    pub(super) async fn open(
        &self,
        route: &HostPath<'_>,
        connecting: impl Future<Output = Result<Connection, TransportError>>,
        target: &Target,
        protocol: &impl Protocol,
    ) -> Result<Channel, TransportError> {
        #[cfg(feature = "tls")]
        if let Some(encryption) = &self.encryption {
            let encrypt = encryption.client(route.host, target.app()).await?;
            let connection = connecting.await?;
            route.check_password(&connection, target)?;
            let layered = connection.layer(async |stream| {
                protocol
                    .over(encrypt(route.tunnel(stream).await?).await?)
                    .await
            });
            return Ok(route.channel(layered.await)?.private());
        }
        let connection = connecting.await?;
        route.check_privacy(&connection, target)?;
        route.check_password(&connection, target)?;
        let layered =
            connection.layer(async |stream| protocol.over(route.tunnel(stream).await?).await);
        route.channel(layered.await)
    }
}

/// The way to a host, below TLS.
pub(super) struct HostPath<'a> {
    pub(super) host: &'a Address,
    pub(super) proxy: Option<Server>,
    /// The variable that names a proxy for this host, if the option is off.
    pub(super) unused_variable: Option<&'static str>,
    pub(super) tcp: &'a Dialler,
    pub(super) stages: &'a Stages,
}

impl HostPath<'_> {
    pub(super) async fn connect(&self) -> Result<Connection, TransportError> {
        let Some(proxy) = &self.proxy else {
            return self.connect_directly().await;
        };
        self.stages.tell(|| ConnectStage::Proxied {
            proxy: proxy.address.clone(),
        });
        self.tcp
            .connect(&proxy.address, self.stages)
            .await
            .map_err(|error| {
                let cause = error
                    .source()
                    .map(|cause| format!(": {cause}"))
                    .unwrap_or_default();
                proxy
                    .failed(io::Error::other(format!("{error}{cause}")))
                    .into()
            })
    }

    async fn connect_directly(&self) -> Result<Connection, TransportError> {
        static WARNING: Once = Once::new();
        let Some(variable) = self.unused_variable else {
            return Ok(self.tcp.connect(self.host, self.stages).await?);
        };
        // An OS error cannot carry the hint, nor can an attempt that times out behind a firewall.
        self.stages
            .on_failure(|| WARNING.call_once(|| tracing::warn!("{}", unused_hint(variable))));
        self.tcp
            .connect(self.host, self.stages)
            .await
            .map_err(|mut error| {
                add_hint(&mut error, &unused_hint(variable));
                error.into()
            })
    }

    async fn tunnel(&self, mut stream: LayeredStream) -> io::Result<LayeredStream> {
        if let Some(proxy) = &self.proxy {
            let opened = timeout(
                self.tcp.options.get_connect_timeout(),
                proxy.tunnel(&mut stream, self.host),
            )
            .await;
            opened
                .unwrap_or_else(|elapsed| Err(proxy.failed(elapsed.into())))
                .map_err(io::Error::other)?;
            self.stages.tell(|| ConnectStage::Tunnelled);
        }
        Ok(stream)
    }

    /// Decides by the connected address, because a name can resolve to any machine. A local proxy also leads to any.
    fn is_local(&self, connection: &Connection) -> bool {
        self.proxy.is_none() && is_loopback(connection)
    }

    fn check_privacy(
        &self,
        connection: &Connection,
        target: &Target,
    ) -> Result<(), TransportError> {
        // No name tells a token from another parameter, so a query counts like any header.
        let has_secrets = !target.http_headers.is_empty() || target.address().contains('?');
        if has_secrets && !target.exposes_http_headers && !self.is_local(connection) {
            return Err(TransportError::Exposed);
        }
        Ok(())
    }

    /// A proxy's password precedes the tunnel, so even `wss://` does not encrypt it.
    fn check_password(&self, connection: &Connection, target: &Target) -> Result<(), ProxyError> {
        let is_allowed = target.exposes_http_headers || is_loopback(connection);
        match &self.proxy {
            Some(proxy) if proxy.has_credentials() && !is_allowed => Err(ProxyError::Exposed {
                proxy: proxy.address.clone(),
            }),
            _ => Ok(()),
        }
    }

    fn channel(&self, layered: io::Result<Connection>) -> Result<Channel, TransportError> {
        let connection = layered.map_err(|error| {
            error
                .downcast()
                .map_or_else(TransportError::from, TransportError::Proxy)
        })?;
        let is_local = self.is_local(&connection);
        let mut channel = Channel::from(connection);
        (channel.is_private, channel.is_local) = (is_local, is_local);
        if self.proxy.is_some() {
            // A policy must not take the peer for a process on the proxy's machine.
            channel.remote = Some(self.host.to_string());
        }
        Ok(channel)
    }
}

#[cfg(test)]
mod tests {
    use nacp_transport_tcp::Options;
    use tokio::io::duplex;

    use super::*;

    #[test]
    fn headers_and_a_query_cross_a_readable_connection_only_if_that_is_allowed() {
        let route = HostPath {
            host: &"localhost:80".parse().unwrap(),
            proxy: None,
            unused_variable: None,
            tcp: &Dialler::default(),
            stages: &Stages::default(),
        };
        let connection = Connection::from_io(duplex(1).0, &Options::default());
        let headers = RequestHeaders::new().with("X-Key", "sesame").unwrap();
        let plain = Target::at("ws://localhost");
        let secret = plain.clone().http_headers(headers);
        let is_sent = |target| route.check_privacy(&connection, &target).is_ok();
        for secret in [secret, Target::at("ws://localhost/?token=sesame")] {
            let targets = [secret.clone(), secret.expose_http_headers()];
            assert_eq!(targets.map(is_sent), [false, true]);
        }
        assert!(is_sent(plain));
    }

    #[test]
    fn the_password_of_a_proxy_crosses_a_readable_connection_only_if_that_is_allowed() {
        let connection = Connection::from_io(duplex(1).0, &Options::default());
        let refusal = |proxy, target: &Target| {
            let route = HostPath {
                host: &"localhost:443".parse().unwrap(),
                proxy: Some(Server::parse(proxy, None).unwrap()),
                unused_variable: None,
                tcp: &Dialler::default(),
                stages: &Stages::default(),
            };
            let checked = route.check_password(&connection, target);
            checked.err().map(|error| error.to_string())
        };
        let target = Target::at("wss://localhost");
        assert_eq!(
            refusal("u:sesame@p:3128", &target).unwrap(),
            "refusing to send the password of the proxy p:3128 unencrypted: allow that with `expose_auth`"
        );
        assert_eq!(refusal("p:3128", &target), None);
        assert_eq!(
            refusal("u:sesame@p:3128", &target.expose_http_headers()),
            None
        );
    }
}
