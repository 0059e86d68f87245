use nacp_bus::PatternError;
use nacp_link::Undelivered;
use nacp_proto::{AppIdError, PayloadError, Text};
use thiserror::Error;

/// An error returned by `NApp::emit`.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EmitError {
    /// The value cannot be encoded.
    #[error(transparent)]
    Encode(#[from] PayloadError),
}

/// An error returned by `NApp::listen`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The pattern is invalid.
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

/// An error returned by `NApp::notify`.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NotifyError {
    /// The destination is not a valid app id.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The value cannot be encoded.
    #[error(transparent)]
    Encode(#[from] PayloadError),
    /// The app holds no subscription that matches the name.
    #[error("the app is not subscribed to this event")]
    NotSubscribed,
    /// A notify for one of its subscriptions was not delivered.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
}

/// An error from subscribing or unsubscribing.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// The destination is not a valid app id.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The peer refused the request.
    #[error("rejected: {}", why.as_deref().unwrap_or("without a reason"))]
    Rejected {
        /// The reason code (`whyNotOk`), such as `not-exposed` or `limit-reached`.
        why: Option<Text>,
    },
    /// No response arrived. The peer does not retain the subscription.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
    /// Under `forever`, the app did not come online within the grace period. The text names it and the last connection error.
    #[error("{0}")]
    Unreachable(Text),
}
