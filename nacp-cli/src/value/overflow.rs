//! The names of the overflow policies.

use nacp::connection::OverflowPolicy;

pub(crate) fn overflow(text: &str) -> Result<OverflowPolicy, &'static str> {
    match text.to_ascii_lowercase().as_str() {
        "evict-offline" => Ok(OverflowPolicy::EvictOffline),
        "wait" => Ok(OverflowPolicy::Wait),
        "evict" => Ok(OverflowPolicy::Evict),
        "strict" => Ok(OverflowPolicy::Strict),
        _ => Err("expected evict-offline, wait, evict or strict"),
    }
}
