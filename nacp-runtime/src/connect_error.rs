//! Why a connection attempt failed.

use nacp_link::DialError;
use nacp_net::{TargetError, TransportError};
use nacp_transport_tcp::Fault;
use thiserror::Error;

/// Why an app did not come online.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The target makes no sense.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// There is no connection, or it broke before the register was answered.
    #[error(transparent)]
    Transport(TransportError),
    /// Others could read the credential on its way. Dial `tls://…` or a Unix socket, or say
    /// `Builder::expose_auth`.
    #[error(
        "others could read the credential on its way: use `tls://`, a unix socket or `expose_auth`"
    )]
    Exposed,
    /// The connection was closed before the register was answered, for a fault of the other side: it
    /// does not speak the protocol, or not this version of it.
    #[error(
        "the other side does not speak the protocol: {reason} (do its addresses begin with `tls://` or `ws://`?)"
    )]
    Fault {
        /// The fault, by its name on the wire (`docs/protocol.md`, section 2).
        reason: &'static str,
    },
    /// The register was refused, or not answered.
    #[error("cannot register: {0}{why}", why = explained(.0))]
    Register(DialError),
}

/// What its reason means to whoever meets it for the first time.
fn explained(error: &DialError) -> &'static str {
    match error.as_str() {
        "appId-in-use" => " (another app of this name is connected there)",
        "malformed" => " (is that its own name?)",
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
    /// Whether it was asked for the wrong thing, or nobody can ask any more.
    pub(crate) fn is_wrong(&self) -> bool {
        match self {
            Self::Target(_) | Self::Exposed => true,
            Self::Register(error) => {
                matches!(error.as_str(), "expect-mismatch" | "terminated")
            }
            Self::Transport(_) | Self::Fault { .. } => false,
        }
    }

    /// Whether no connection comes about before somebody changes something.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self, Self::Transport(error) if error.is_permanent())
    }
}
