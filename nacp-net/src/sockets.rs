use async_trait::async_trait;
use nacp_transport_tcp::Options;

use crate::tcp::TcpTransport;
use crate::{Channel, Listener, Stages, Target, Transport, TransportError};

/// The transport of an app that was given no other. The form of an address says what is to be done:
///
/// | address | | feature |
/// | --- | --- | --- |
/// | `HOST:PORT` | TCP | |
/// | `unix:PATH` | a Unix socket | |
/// | `tls://HOST:PORT` | TLS | `tls` |
/// | `ws://HOST:PORT/PATH` | WebSocket; port and path may be left out | `ws` |
/// | `wss://HOST:PORT/PATH` | the same over TLS | `tls`, `ws` |
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Sockets {
    options: Options,
    #[cfg(feature = "tls")]
    encryption: crate::tls::Encryption,
    #[cfg(feature = "ws")]
    origins: crate::ws::Origins,
    /// Whether everybody may knock at Unix sockets, since a policy decides who comes in.
    #[cfg(unix)]
    is_open: bool,
}

impl Sockets {
    /// Sockets with these options.
    pub fn new(options: Options) -> Self {
        Self {
            options,
            ..Self::default()
        }
    }

    /// Changes the options.
    pub fn options(mut self, set: impl FnOnce(Options) -> Options) -> Self {
        self.options = set(self.options);
        self
    }

    /// Who we are at `tls://` and `wss://`, and whom we trust there.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, tls: crate::Tls) -> Self {
        self.encryption = crate::tls::Encryption::new(tls);
        self
    }

    /// Lets pages of these origins connect over WebSocket, such as `https://example.org`; `*` is every page. By default only
    /// those may that this machine has served.
    #[cfg(feature = "ws")]
    pub fn origins<O: Into<String>>(mut self, origins: impl IntoIterator<Item = O>) -> Self {
        self.origins = crate::ws::Origins::new(origins);
        self
    }

    /// Whether a policy decides who comes in.
    #[cfg_attr(not(unix), expect(unused_mut, reason = "only Unix sockets ask for it"))]
    pub const fn unix_world_accessible(mut self, is_open: bool) -> Self {
        #[cfg(unix)]
        {
            self.is_open = is_open;
        }
        #[cfg(not(unix))]
        let _ = is_open;
        self
    }

    /// What an address asks for.
    fn transport(&self, address: &str) -> Result<Box<dyn Transport>, TransportError> {
        let tcp = TcpTransport::new(self.options.clone());
        Ok(match scheme(address) {
            "" => Box::new(tcp),
            #[cfg(unix)]
            "unix:" => Box::new(crate::unix::UnixTransport {
                options: self.options.clone(),
                is_open: self.is_open,
            }),
            #[cfg(feature = "tls")]
            "tls://" => Box::new(crate::tls::TlsTransport {
                tcp,
                encryption: self.encryption.clone(),
            }),
            #[cfg(feature = "ws")]
            "ws://" => Box::new(crate::ws::WebTransport {
                tcp,
                origins: self.origins.clone(),
                #[cfg(feature = "tls")]
                encryption: None,
            }),
            #[cfg(all(feature = "ws", feature = "tls"))]
            "wss://" => Box::new(crate::ws::WebTransport {
                tcp,
                origins: self.origins.clone(),
                encryption: Some(self.encryption.clone()),
            }),
            other => {
                let what = format!("`{other}` is not known here: it may take a feature of `nacp`");
                return Err(std::io::Error::new(std::io::ErrorKind::Unsupported, what).into());
            }
        })
    }
}

/// What an address begins with that is not to be reached by TCP alone.
fn scheme(address: &str) -> &str {
    let end = match address.find("://") {
        Some(at) => at + 3,
        None if address.starts_with("unix:") => 5,
        None => 0,
    };
    &address[..end]
}

#[async_trait]
impl Transport for Sockets {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        let transport = self.transport(target.address())?;
        transport.dial(target, stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.transport(address)?.listen(address).await
    }
}
