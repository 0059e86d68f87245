#[cfg(feature = "ws")]
mod proxy;
#[cfg(feature = "ws")]
mod streamable;
#[cfg(feature = "tls")]
mod tls;

use std::error::Error;
use std::io::{self, ErrorKind};

use nacp_transport_tcp::{AddressError, ConnectError};
use thiserror::Error;

#[cfg(feature = "ws")]
pub use self::proxy::ProxyError;
#[cfg(feature = "ws")]
pub use self::streamable::StreamableHttpError;
#[cfg(feature = "tls")]
pub use self::tls::TlsError;
use crate::target::TargetError;

/// An error from dialling or listening.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TransportError {
    /// The host or port is invalid.
    #[error("`{address}` is not a valid address: {why}")]
    Address {
        /// The rejected input.
        address: String,
        /// What is wrong with it.
        why: AddressError,
    },
    /// The host name did not resolve, or none of its addresses accepted the connection.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The operating system or the peer reported an error.
    #[error(transparent)]
    Io(io::Error),
    /// A TLS configuration error, or an error from a custom transport.
    #[error(transparent)]
    Other(Box<dyn Error + Send + Sync>),
    /// The target's HTTP headers, or the query of its URL, would be sent unencrypted to another machine.
    #[error(
        "refusing to send the HTTP headers or the URL's query unencrypted: use `wss://` or `expose_http_headers`"
    )]
    Exposed,
    /// The target has an address that would be plain text by accident.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// The HTTP proxy is unusable, or did not open a tunnel.
    #[cfg(feature = "ws")]
    #[error(transparent)]
    Proxy(#[from] ProxyError),
}

impl TransportError {
    /// Returns whether retrying is futile until the configuration changes.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Address { .. } | Self::Exposed | Self::Target(_) => true,
            Self::Connect(error) => matches!(error, ConnectError::PortZero),
            #[cfg(feature = "ws")]
            Self::Proxy(error) => matches!(
                error,
                ProxyError::Invalid { .. }
                    | ProxyError::Exposed { .. }
                    | ProxyError::Refused {
                        status: 401 | 407,
                        ..
                    }
            ),
            Self::Io(error) => matches!(
                error.kind(),
                ErrorKind::Unsupported | ErrorKind::InvalidFilename
            ),
            #[cfg(feature = "tls")]
            Self::Other(error) => error.is::<TlsError>(),
            #[cfg(not(feature = "tls"))]
            Self::Other(_) => false,
        }
    }

    /// Returns whether either side has rejected the other's certificate, the server has responded with HTTP 401 or 403, or the
    /// error [is permanent](Self::is_permanent).
    pub fn is_refusal(&self) -> bool {
        #[cfg(feature = "tls")]
        if self
            .tls()
            .is_some_and(|error| !matches!(error, TlsError::NotTls))
        {
            return true;
        }
        #[cfg(feature = "ws")]
        if let Some(status) = self.http_status() {
            return matches!(status, 401 | 403);
        }
        self.is_permanent()
    }

    /// Returns the status with which the server has refused a WebSocket upgrade, or a request of Streamable HTTP.
    #[cfg(feature = "ws")]
    pub fn http_status(&self) -> Option<u16> {
        let Self::Io(error) = self else { return None };
        let cause = error.get_ref()?;
        match (cause.downcast_ref(), cause.downcast_ref()) {
            (Some(nacp_transport_ws::UpgradeError::Refused { status }), _)
            | (_, Some(StreamableHttpError::Refused { status })) => Some(status.as_u16()),
            _ => None,
        }
    }

    /// Returns whether an HTTP proxy has refused the credentials that it was sent. Repeating them can lock the account.
    pub fn is_refused_password(&self) -> bool {
        #[cfg(feature = "ws")]
        if let Self::Proxy(ProxyError::Refused {
            has_credentials, ..
        }) = self
        {
            return *has_credentials && self.is_permanent();
        }
        false
    }

    /// Returns the TLS error that caused this error, if there is one.
    #[cfg(feature = "tls")]
    pub fn tls(&self) -> Option<&TlsError> {
        match self {
            Self::Io(error) => error.get_ref()?.downcast_ref(),
            Self::Other(error) => error.downcast_ref(),
            Self::Address { .. } | Self::Connect(_) | Self::Exposed | Self::Target(_) => None,
            #[cfg(feature = "ws")]
            Self::Proxy(_) => None,
        }
    }
}

impl From<io::Error> for TransportError {
    fn from(error: io::Error) -> Self {
        #[cfg(feature = "tls")]
        if let Some(tls) = error
            .get_ref()
            .and_then(|inner| TlsError::from_rustls(inner.downcast_ref()?))
        {
            return if matches!(
                tls,
                TlsError::UnknownIssuer | TlsError::OtherName | TlsError::Distrusted
            ) {
                tls.into()
            } else {
                // A renewed certificate fixes the others, so they stay I/O errors, which are retried.
                Self::Io(io::Error::new(error.kind(), tls))
            };
        }
        Self::Io(error)
    }
}

#[cfg(feature = "tls")]
impl From<TlsError> for TransportError {
    fn from(error: TlsError) -> Self {
        Self::Other(Box::new(error))
    }
}
