//! Subscriptions that trigger themselves.
//!
//! A TypeScript app emits `nacp:outbound:notify` for every notify that it sends, and its bus has no recursion guard. A
//! subscription that matches this event therefore sends notifies forever.

use nacp::bus::Pattern;
use nacp::transport::deadline::timeout_at;
use nacp::{AppId, NApp, SubscribeError};
use tokio::time::Instant;

const OUTBOUND_NOTIFY: &str = "nacp:outbound:notify";

/// An internal name that is never emitted, so subscribing to it is harmless.
const CANARY: &str = "nacp:outbound:nacp-cli-canary";

/// Returns the index of the first pattern that could trigger itself at a foreign app.
pub(super) async fn find(
    node: &NApp,
    app: &AppId,
    patterns: &[String],
    deadline: Instant,
) -> Option<usize> {
    let index = patterns.iter().position(|text| {
        Pattern::parse(text).is_ok_and(|pattern| pattern.matches(OUTBOUND_NOTIFY))
    })?;
    // A 0.1 app is foreign too, but safe: it does not expose its internal events.
    match timeout_at(deadline, node.subscribe(app, CANARY)).await {
        Ok(Err(SubscribeError::Rejected { why })) if why.as_deref() == Some("not-exposed") => None,
        _ => Some(index),
    }
}
