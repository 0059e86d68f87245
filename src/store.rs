//! Where jobs with a key outlive their process (specification, section 15).

use thiserror::Error;

/// Why the state of a job was not stored.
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
