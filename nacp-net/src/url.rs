use std::str::FromStr;
use std::{fmt, io};

use nacp_transport_tcp::{Address, AddressError};

use crate::error::TransportError;

/// A parsed address of [`Sockets`](crate::Sockets), which lists the accepted forms.
///
/// Parsing does not depend on the enabled features. What [`Display`](fmt::Display) prints parses to an equal value.
/// `Debug` omits the query.
///
/// ```
/// use nacp_net::{Scheme, SocketUrl};
///
/// let url: SocketUrl = "TLS://example.org:7420/".parse()?;
/// assert_eq!(url.scheme(), Scheme::Tls);
/// assert_eq!(url.to_string(), "tls://example.org:7420");
/// # Ok::<(), nacp_net::TransportError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct SocketUrl {
    scheme: Scheme,
    host: Option<Address>,
    /// The host and port as written, which is what a reverse proxy expects in the `Host` header.
    authority: String,
    path: String,
}

type ParseHost = fn(&str) -> Result<Address, AddressError>;

/// The size of `sun_path`, less the terminating zero.
pub(crate) const MAX_SOCKET_PATH: usize = if cfg!(any(target_os = "linux", target_os = "android")) {
    107
} else {
    103
};

impl SocketUrl {
    /// Parses an address to listen on. Unlike [`FromStr`], it accepts port 0, which selects a free port.
    ///
    /// # Errors
    ///
    /// Fails if the scheme is unknown, the host or port is invalid, or a socket path is empty or too long.
    pub fn to_listen_on(text: &str) -> Result<Self, TransportError> {
        Self::parse(text, Address::to_listen_on)
    }

    /// Returns the protocol.
    pub const fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// Returns the host and port, or `None` for a Unix socket.
    pub const fn host(&self) -> Option<&Address> {
        self.host.as_ref()
    }

    /// Returns the path of a Unix socket, or the path and query of a URL. It is empty if there is none.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns whether connections use TLS.
    pub const fn is_encrypted(&self) -> bool {
        self.scheme.is_encrypted()
    }

    #[cfg(feature = "streamable-http")]
    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    fn parse(text: &str, parse_host: ParseHost) -> Result<Self, TransportError> {
        let (scheme, rest) = match (Scheme::split(text), text.split_once("://")) {
            (Some(split), _) => split,
            (None, None) => (Scheme::Tcp, text),
            (None, Some((name, _))) => {
                let message = format!(
                    "unknown scheme `{name}://`: use tcp://, tls://, ws://, wss://, http://, https:// or unix:"
                );
                return Err(io::Error::new(io::ErrorKind::Unsupported, message).into());
            }
        };
        let trimmed = rest.trim();
        let (authority, path) = match scheme {
            Scheme::Unix => return Self::unix(rest),
            Scheme::Tcp | Scheme::Tls => {
                // A `?` is invalid here, and the error must not quote a token behind it.
                let shown = trimmed.split_inclusive('?').next().unwrap_or_default();
                (shown.trim_end_matches('/'), "")
            }
            Scheme::Ws | Scheme::Wss | Scheme::Http | Scheme::Https => {
                trimmed.split_at(trimmed.find(['/', '?']).unwrap_or(trimmed.len()))
            }
        };
        let host = match (parse_host(authority), scheme.default_port()) {
            (Err(AddressError::MissingPort { .. }), Some(port)) => {
                parse_host(&format!("{authority}:{port}"))
            }
            (host, _) => host,
        };
        let invalid = |why| TransportError::Address {
            address: authority.to_owned(),
            why,
        };
        Ok(Self {
            scheme,
            host: Some(host.map_err(invalid)?),
            authority: authority.to_owned(),
            path: match path {
                "/" => String::new(),
                query if query.starts_with('?') => format!("/{query}"),
                path => path.to_owned(),
            },
        })
    }

    fn unix(mut path: &str) -> Result<Self, TransportError> {
        // The URL form, `unix:///run/app.sock`.
        while path.starts_with("//") {
            path = &path[1..];
        }
        let len = path.len();
        if !(1..=MAX_SOCKET_PATH).contains(&len) {
            let message =
                format!("the socket path has {len} bytes, but must have 1 to {MAX_SOCKET_PATH}");
            return Err(io::Error::new(io::ErrorKind::InvalidFilename, message).into());
        }
        Ok(Self {
            scheme: Scheme::Unix,
            host: None,
            authority: String::new(),
            path: path.to_owned(),
        })
    }
}

impl FromStr for SocketUrl {
    type Err = TransportError;

    /// Parses an address to dial.
    fn from_str(text: &str) -> Result<Self, TransportError> {
        Self::parse(text, Address::from_str)
    }
}

impl fmt::Display for SocketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // TCP needs its prefix only for a host named `unix`.
        if self.scheme != Scheme::Tcp || Scheme::split(&self.authority).is_some() {
            f.write_str(self.scheme.prefix())?;
        }
        write!(f, "{}{}", self.authority, self.path)
    }
}

impl fmt::Debug for SocketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SocketUrl")
            .field("scheme", &self.scheme)
            .field("host", &self.host)
            .field("authority", &self.authority)
            .field("path", &without_query(&self.path))
            .finish()
    }
}

/// Returns the part of a URL that may be logged. A query may contain a token.
pub(crate) fn without_query(url: &str) -> &str {
    url.split_once('?').map_or(url, |(before, _)| before)
}

/// The protocol of a [`SocketUrl`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Scheme {
    /// Plain TCP.
    Tcp,
    /// TLS over TCP.
    Tls,
    /// WebSocket.
    Ws,
    /// WebSocket over TLS.
    Wss,
    /// A Unix domain socket.
    Unix,
    /// Streamable HTTP.
    Http,
    /// Streamable HTTP over TLS.
    Https,
}

impl Scheme {
    /// Splits a known scheme from the start of `text`, ignoring case and leading whitespace.
    pub(crate) fn split(text: &str) -> Option<(Self, &str)> {
        let all = [
            Self::Tcp,
            Self::Tls,
            Self::Ws,
            Self::Wss,
            Self::Unix,
            Self::Http,
            Self::Https,
        ];
        all.into_iter().find_map(|scheme| {
            let (prefix, rest) = text.trim_start().split_at_checked(scheme.prefix().len())?;
            prefix
                .eq_ignore_ascii_case(scheme.prefix())
                .then_some((scheme, rest))
        })
    }

    pub(crate) const fn prefix(self) -> &'static str {
        match self {
            Self::Tcp => "tcp://",
            Self::Tls => "tls://",
            Self::Ws => "ws://",
            Self::Wss => "wss://",
            Self::Unix => "unix:",
            Self::Http => "http://",
            Self::Https => "https://",
        }
    }

    pub(crate) const fn is_encrypted(self) -> bool {
        matches!(self, Self::Tls | Self::Wss | Self::Https)
    }

    const fn default_port(self) -> Option<u16> {
        match self {
            Self::Ws | Self::Http => Some(80),
            Self::Wss | Self::Https => Some(443),
            Self::Tcp | Self::Tls | Self::Unix => None,
        }
    }
}
