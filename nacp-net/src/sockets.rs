use std::io;

use async_trait::async_trait;
use nacp_transport_tcp::Options;
use tokio::task::coop::consume_budget;

use crate::channel::Channel;
use crate::error::TransportError;
#[cfg(feature = "ws")]
use crate::ip_range::IpRange;
#[cfg(feature = "ws")]
use crate::proxy::Proxy;
use crate::stages::Stages;
#[cfg(feature = "streamable-http")]
use crate::streamable::{self, History};
use crate::target::{Target, check_encryption};
use crate::tcp;
#[cfg(feature = "tls")]
use crate::tls::{Encryption, Tls};
use crate::transport::{Listener, Transport};
#[cfg(unix)]
use crate::unix;
use crate::url::{Scheme, SocketUrl};
#[cfg(feature = "ws")]
use crate::ws::{Origins, SharedPort, WebEndpoint};

/// The default transport. The scheme of an address selects the protocol:
///
/// | address | protocol | feature |
/// | --- | --- | --- |
/// | `HOST:PORT`, `tcp://HOST:PORT` | TCP | |
/// | `unix:PATH` | Unix socket; at most 107 bytes on Linux and 103 elsewhere | |
/// | `tls://HOST:PORT` | TLS | `tls` |
/// | `ws://HOST[:PORT][/PATH]` | WebSocket | `ws` |
/// | `wss://HOST[:PORT][/PATH]` | WebSocket over TLS | `tls`, `ws` |
/// | `http://HOST[:PORT][/PATH]` | Streamable HTTP; only for dialling | `streamable-http` |
/// | `https://HOST[:PORT][/PATH]` | Streamable HTTP over TLS; only for dialling | `tls`, `streamable-http` |
///
/// Schemes are case-insensitive, and a network address may end with a slash. Of a host name's addresses, one that has failed
/// is tried last.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Sockets {
    tcp: tcp::Dialler,
    #[cfg(feature = "tls")]
    encryption: Encryption,
    #[cfg(feature = "ws")]
    origins: Origins,
    #[cfg(feature = "ws")]
    trusted_proxies: Vec<IpRange>,
    #[cfg(feature = "ws")]
    proxy: Option<Proxy>,
    #[cfg(feature = "streamable-http")]
    history: History,
    unix_world_accessible: bool,
}

impl Sockets {
    /// Creates a transport with these socket options.
    pub fn new(options: Options) -> Self {
        Self::default().options(|_| options)
    }

    /// Changes the socket options.
    pub fn options(mut self, set: impl FnOnce(Options) -> Options) -> Self {
        self.tcp.options = set(self.tcp.options);
        self
    }

    /// Sets the certificate and the trusted CAs for `tls://`, `wss://` and `https://`. With either, an address on another machine is
    /// dialled in plain text only if it has a scheme, such as `tcp://`.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.encryption = Encryption::new(tls);
        self
    }

    /// Names the app that presents the certificate of [`tls`](Self::tls), so that no reload replaces it with another app's.
    /// `nacp::Builder` does this, except for a custom transport.
    #[cfg(feature = "tls")]
    pub fn certified_as(self, app: nacp_proto::AppId) -> Self {
        self.encryption.set_app(app);
        self
    }

    /// Replaces the TLS configuration of this transport, its clones and its listeners. Blocks while it reads the files.
    /// Existing connections stay open.
    ///
    /// # Errors
    ///
    /// Fails if the files are unusable, or the certificate would be removed or be [another app's](Self::certified_as). The previous
    /// configuration then stays in use.
    #[cfg(feature = "tls")]
    pub fn reload_tls(&self, tls: Tls) -> Result<(), crate::error::TlsError> {
        self.encryption.replace(tls)
    }

    /// Allows WebSocket connections from pages with these origins, such as `https://example.org`, or `*` for any.
    /// Loopback origins, and clients that send no `Origin` header, are always allowed.
    #[cfg(feature = "ws")]
    pub fn origins<O: Into<String>>(mut self, origins: impl IntoIterator<Item = O>) -> Self {
        self.origins = Origins::new(origins);
        self
    }

    /// Takes a WebSocket client's address from `X-Forwarded-For` if the connection comes from one of these reverse proxies.
    /// Policies, per-source limits and refusal logs then use that address. By default no proxy is trusted.
    #[cfg(feature = "ws")]
    pub fn trusted_proxies(mut self, proxies: impl IntoIterator<Item = IpRange>) -> Self {
        self.trusted_proxies = proxies.into_iter().collect();
        self
    }

    /// Dials `ws://`, `wss://`, `http://` and `https://` addresses through an HTTP proxy. By default, and for other schemes, hosts
    /// are dialled directly.
    #[cfg(feature = "ws")]
    pub fn proxy(mut self, proxy: Proxy) -> Self {
        self.proxy = Some(proxy);
        self
    }

    /// Creates Unix sockets with mode 0666 instead of 0600. Enable it only if peers are authenticated.
    pub const fn unix_world_accessible(mut self, enabled: bool) -> Self {
        self.unix_world_accessible = enabled;
        self
    }

    /// Returns the origins and socket options for the WebSockets that an HTTP server accepts.
    #[cfg(feature = "ws")]
    pub fn shared_port(&self) -> SharedPort {
        SharedPort {
            origins: self.origins.clone(),
            options: self.tcp.options.clone(),
        }
    }

    /// Refuses a connection that is plain text only because its address lacks a scheme.
    #[cfg(feature = "tls")]
    fn check_plain(&self, address: &str, channel: &Channel) -> Result<(), TransportError> {
        if self.encryption.has_keys() && Scheme::split(address).is_none() && !channel.is_private() {
            return Err(crate::target::TargetError::UnusedKeys(address.to_owned()).into());
        }
        Ok(())
    }

    #[cfg(feature = "ws")]
    fn web(&self, url: &SocketUrl) -> WebEndpoint {
        WebEndpoint {
            url: url.clone(),
            proxy: self.proxy.clone(),
            origins: self.origins.clone(),
            trusted_proxies: self.trusted_proxies.clone(),
            #[cfg(feature = "tls")]
            encryption: url.is_encrypted().then(|| self.encryption.clone()),
        }
    }
}

#[async_trait]
impl Transport for Sockets {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        consume_budget().await;
        check_encryption(target.addresses())?;
        let url: SocketUrl = target.address().parse()?;
        let tcp = &self.tcp;
        match (url.scheme(), url.host()) {
            (Scheme::Tcp, Some(host)) => {
                let channel = tcp.connect(host, stages).await?.into();
                #[cfg(feature = "tls")]
                self.check_plain(target.address(), &channel)?;
                Ok(channel)
            }
            #[cfg(unix)]
            (Scheme::Unix, _) => unix::dial(url.path(), &tcp.options).await,
            #[cfg(feature = "tls")]
            (Scheme::Tls, Some(host)) => {
                self.encryption.dial(host, target.app(), tcp, stages).await
            }
            #[cfg(feature = "ws")]
            (Scheme::Ws | Scheme::Wss, Some(host))
                if cfg!(feature = "tls") || !url.is_encrypted() =>
            {
                self.web(&url).dial(host, target, tcp, stages).await
            }
            #[cfg(feature = "streamable-http")]
            (Scheme::Http | Scheme::Https, Some(host))
                if cfg!(feature = "tls") || !url.is_encrypted() =>
            {
                streamable::dial(self.web(&url), host, target, tcp, &self.history, stages).await
            }
            (scheme, _) => Err(unavailable(scheme)),
        }
    }

    fn check_address(&self, address: &str) -> Result<(), TransportError> {
        let scheme = address.parse::<SocketUrl>()?.scheme();
        let support = [
            (Scheme::Unix, cfg!(unix)),
            (Scheme::Tls, cfg!(feature = "tls")),
            (Scheme::Ws, cfg!(feature = "ws")),
            (Scheme::Wss, cfg!(all(feature = "tls", feature = "ws"))),
            (Scheme::Http, cfg!(feature = "streamable-http")),
            (
                Scheme::Https,
                cfg!(all(feature = "tls", feature = "streamable-http")),
            ),
        ];
        if support.contains(&(scheme, false)) {
            return Err(unavailable(scheme));
        }
        Ok(())
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        consume_budget().await;
        let url = SocketUrl::to_listen_on(address)?;
        let options = self.tcp.options.clone();
        match (url.scheme(), url.host()) {
            (Scheme::Tcp, Some(host)) => tcp::listen(host, options).await,
            #[cfg(unix)]
            (Scheme::Unix, _) => {
                unix::listen(url.path(), options, self.unix_world_accessible).await
            }
            #[cfg(feature = "tls")]
            (Scheme::Tls, Some(host)) => self.encryption.listen(host, options).await,
            #[cfg(feature = "ws")]
            (Scheme::Ws | Scheme::Wss, Some(host))
                if cfg!(feature = "tls") || !url.is_encrypted() =>
            {
                self.web(&url).listen(host, options).await
            }
            (Scheme::Http | Scheme::Https, _) => {
                let message = "Streamable HTTP has no listener: serve it with `nacp::axum::route`, or listen on ws://";
                Err(io::Error::new(io::ErrorKind::Unsupported, message).into())
            }
            (scheme, _) => Err(unavailable(scheme)),
        }
    }
}

fn unavailable(scheme: Scheme) -> TransportError {
    let requirement = match scheme {
        Scheme::Tcp => "a host",
        Scheme::Tls => "the `tls` feature",
        Scheme::Ws => "the `ws` feature",
        Scheme::Wss => "the `tls` and `ws` features",
        Scheme::Unix => "a Unix system",
        Scheme::Http => "the `streamable-http` feature",
        Scheme::Https => "the `tls` and `streamable-http` features",
    };
    let message = format!("`{}` requires {requirement}", scheme.prefix());
    io::Error::new(io::ErrorKind::Unsupported, message).into()
}

#[cfg(test)]
#[cfg(feature = "tls")]
mod tests {
    use super::*;

    #[test]
    fn with_keys_a_readable_connection_needs_a_scheme() {
        let readable = || Channel::from_io(tokio::io::duplex(1).0, &Options::default());
        let refusal = |tls: Tls, address, channel| {
            let checked = Sockets::default().tls(tls).check_plain(address, &channel);
            checked.err().map(|error| error.to_string())
        };
        for tls in [Tls::new().authorities("ca"), Tls::new().identity("c", "k")] {
            assert_eq!(
                refusal(tls.clone(), "h:1", readable()).unwrap(),
                "`h:1` would not be encrypted, although TLS keys are set: prefix it with tls:// or tcp://"
            );
            assert_eq!(refusal(tls.clone(), "tcp://h:1", readable()), None);
            assert_eq!(refusal(tls, "h:1", readable().private()), None);
        }
        assert_eq!(refusal(Tls::new(), "h:1", readable()), None);
    }
}
