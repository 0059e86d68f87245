use nacp_link::Undelivered;
use nacp_proto::{AppIdError, PayloadError};
use thiserror::Error;

use crate::{NotifyError, SubscribeError};

/// Why something that is sent without an answer did not reach the other side.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The destination is no name of an app.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The value cannot go over the wire.
    #[error(transparent)]
    Encode(#[from] PayloadError),
    /// It was not delivered, as far as this node can know.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
}

/// The errors tell the reason themselves, so it is not their source: nobody is to read it twice.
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
