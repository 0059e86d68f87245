use nacp_link::Undelivered;
use nacp_proto::{AppIdError, PayloadError};
use thiserror::Error;

use super::event::{NotifyError, SubscribeError};

/// An error from sending a message that has no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The destination is not a valid app id.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The value cannot be encoded.
    #[error(transparent)]
    Encode(#[from] PayloadError),
    /// Delivery failed or could not be confirmed.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
}

/// Unlike `#[from]`, this sets no source: the message already includes the reason.
macro_rules! from_undelivered {
    ($($error:ty),+) => {
        $(impl From<Undelivered> for $error {
            fn from(reason: Undelivered) -> Self {
                Self::Undelivered(reason)
            }
        })+
    };
}

from_undelivered!(SendError, NotifyError, SubscribeError);
