//! Why a connection attempt failed.

use std::fmt;

use nacp_link::DialError;
use nacp_net::{TargetError, TransportError};
use nacp_transport_tcp::Fault;
use thiserror::Error;

/// An error from a connection attempt.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The target is invalid.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// The connection could not be established, or closed during registration.
    #[error(transparent)]
    Transport(TransportError),
    /// The credential, HTTP headers or a URL's query would be sent unencrypted. Use `tls://`, `wss://` or a Unix
    /// socket, or call `Builder::expose_auth`.
    #[error(
        "refusing to send the credential unencrypted: use `tls://`, `wss://`, a unix socket or \
         `expose_auth`"
    )]
    Exposed,
    /// The peer violated the protocol during registration. It may speak another protocol or
    /// version.
    #[error(
        "the peer does not speak the protocol: {reason} (does the address need `tls://` or \
         `ws://`?)"
    )]
    Fault {
        /// The reason code (`docs/protocol.md`, section 2).
        reason: &'static str,
    },
    /// Registration was refused or got no response.
    #[error("cannot register: {0}{why}", why = explained(.0))]
    Register(DialError),
    /// The function of `auth_with` or `http_headers_with` gave no credential, so nothing was dialled.
    #[error(transparent)]
    Credential(CredentialError),
}

/// Why a function did not supply a credential.
#[derive(Error)]
#[non_exhaustive]
pub enum CredentialError {
    /// It returned this error, or a value that cannot be encoded. `Display` and `Debug` omit it, because it may quote a secret.
    #[error("the credential function failed")]
    Failed(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// It panicked.
    #[error("the credential function panicked")]
    Panicked,
    /// It did not finish in time, by default within 10 s, and its future was dropped.
    #[error("the credential function timed out")]
    TimedOut,
}

impl fmt::Debug for CredentialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Failed(_) => "Failed(..)",
            Self::Panicked => "Panicked",
            Self::TimedOut => "TimedOut",
        })
    }
}

/// Returns a hint to append to the reason code.
fn explained(error: &DialError) -> &'static str {
    match error.as_str() {
        "appId-in-use" => " (another app with this id is already connected)",
        "malformed" => " (does the peer have the same app id?)",
        _ => "",
    }
}

impl From<Fault> for ConnectError {
    fn from(fault: Fault) -> Self {
        let reason = fault.reason();
        if let Fault::Io(error) = fault {
            Self::Transport(error.into())
        } else {
            Self::Fault { reason }
        }
    }
}

impl ConnectError {
    /// Returns whether a credential, a certificate or the configuration of either side must change before an attempt can succeed.
    ///
    /// Examples are `unauthorized`, `version-mismatch` and HTTP 401. A peer that is unreachable, busy or shutting down has not refused.
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Target(_) | Self::Exposed => true,
            Self::Transport(error) => error.is_refusal(),
            Self::Register(_) => self.is_refused_register(),
            Self::Fault { .. } | Self::Credential(_) => false,
        }
    }

    pub(crate) fn is_refused_register(&self) -> bool {
        matches!(self, Self::Register(error) if matches!(error.as_str(), "version-mismatch" | "unauthorized" | "dual-gateway"))
    }

    /// Returns whether the request itself is invalid, or the node has terminated.
    pub(crate) fn is_wrong(&self) -> bool {
        match self {
            Self::Target(_) | Self::Exposed => true,
            Self::Register(error) => {
                matches!(error.as_str(), "expect-mismatch" | "terminated")
            }
            Self::Transport(_) | Self::Fault { .. } | Self::Credential(_) => false,
        }
    }

    pub(crate) fn is_refused_password(&self) -> bool {
        matches!(self, Self::Transport(error) if error.is_refused_password())
    }

    /// Returns whether retrying cannot succeed without a configuration change.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self, Self::Transport(error) if error.is_permanent())
    }
}
