use std::fmt::Display;
use std::path::Path;

use thiserror::Error;

/// An invalid NATS configuration. The message never contains a credential.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct NatsError(String);

impl NatsError {
    pub(crate) fn new(error: impl ToString) -> Self {
        Self(error.to_string())
    }

    pub(crate) fn file(path: &Path, why: impl Display) -> Self {
        Self(format!("{}: {why}", path.display()))
    }
}
