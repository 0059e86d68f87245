use nacp_bus::PatternError;
use nacp_link::Undelivered;
use nacp_proto::{AppIdError, PayloadError};
use thiserror::Error;

/// Why an event was not emitted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EmitError {
    /// The value cannot go over the wire.
    #[error(transparent)]
    Encode(#[from] PayloadError),
}

/// Why a listener was not registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The text is no pattern.
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

/// Why an app was not notified.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NotifyError {
    /// It is no name of an app.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The value cannot go over the wire.
    #[error(transparent)]
    Encode(#[from] PayloadError),
    /// The app holds no subscription that matches the name.
    #[error("the app does not listen to that name")]
    NotSubscribed,
    /// A notify for one of its subscriptions was not delivered.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
}
