use nacp::link::Load;
use serde::Serialize;

/// The messages in one part of a link's outbox, as JSON shows them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Depth {
    pub(crate) count: usize,
    pub(crate) bytes: u64,
}

impl From<Load> for Depth {
    fn from(load: Load) -> Self {
        Self {
            count: load.count,
            bytes: load.bytes,
        }
    }
}
