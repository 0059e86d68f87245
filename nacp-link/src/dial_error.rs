use nacp_proto::{AppId, Text};
use thiserror::Error;

/// Why a connection attempt failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DialError {
    /// No response arrived in time. A foreign peer ignores a register addressed to a wrong AppId or to `*`.
    #[error("response-timeout")]
    ResponseTimeout,
    /// The response came from an unexpected app.
    #[error("expect-mismatch: {found} answered")]
    ExpectMismatch {
        /// The app that responded.
        found: AppId,
    },
    /// The connection could not be made, or ended before the answer.
    #[error("transport-closed")]
    TransportClosed,
    /// The peer refused the register.
    #[error("{why}")]
    Refused {
        /// Its `whyNotOk`.
        why: Text,
    },
    /// The app's declarations exceed this node's [`Config::max_decl_bytes`](crate::Config::max_decl_bytes).
    #[error(
        "limit-reached: the app declares {bytes} bytes of handlers, but max_decl_bytes is {limit}"
    )]
    LargeDeclarations {
        /// Their size in a register.
        bytes: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// This node terminated, or disconnected from the app.
    #[error("terminated")]
    Terminated,
    /// This node has [reauthenticated](crate::Node::reauthenticate), or the app has named another user. Connect again at once, with a fresh
    /// credential.
    #[error("reauthenticating")]
    Reauthenticating,
}

impl DialError {
    /// Returns the reason code; for a refusal, the one that the peer sent.
    pub fn as_str(&self) -> &str {
        match self {
            Self::ResponseTimeout => "response-timeout",
            Self::ExpectMismatch { .. } => "expect-mismatch",
            Self::TransportClosed => "transport-closed",
            Self::Refused { why } => why,
            Self::LargeDeclarations { .. } => "limit-reached",
            Self::Terminated => "terminated",
            Self::Reauthenticating => "reauthenticating",
        }
    }
}
