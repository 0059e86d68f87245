//! The `flood` job, which `serve` offers and `bench` runs.

use nacp::proto::MessageId;
use nacp::schemars::{self, JsonSchema};
use serde::{Deserialize, Serialize};

/// How large each event is, in bytes.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct FloodArgs {
    pub(crate) size: u32,
}

/// The name of the events that a run emits.
pub(crate) fn flood_event(request: &MessageId) -> String {
    format!("flood:{}", request.to_text())
}
