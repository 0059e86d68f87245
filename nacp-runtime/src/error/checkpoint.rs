//! Checkpoint errors.

use thiserror::Error;

/// An error returned by `JobContext::checkpoint`.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum CheckpointError {
    /// The value cannot be encoded.
    #[error(transparent)]
    Encode(#[from] nacp_proto::PayloadError),
    /// The storage failed.
    #[error("the job cannot be stored: {0}")]
    Storage(std::sync::Arc<str>),
}
