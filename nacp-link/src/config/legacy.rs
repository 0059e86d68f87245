//! Options that only the deprecated 0.1 setters change.

use std::time::Duration;

use super::{Config, ConfigError, OverflowPolicy};

/// Overrides of the node's built-in behaviour. The default overrides nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Legacy {
    pub(crate) terminate_timeout: Option<Duration>,
    pub(crate) link_queue_max_count: Option<usize>,
    pub(crate) link_queue_max_bytes: Option<u64>,
    pub(crate) submit_max_count: Option<usize>,
    pub(crate) submit_max_bytes: Option<u64>,
    pub(crate) dedup_window: Option<usize>,
    pub(crate) poison_limit: Option<u32>,
    pub(crate) evict_online: Option<bool>,
    pub(crate) ignores_progress: bool,
    pub(crate) exposes_internal_events: bool,
}

impl Config {
    /// Validates the 0.1 options and merges those that overlap current ones.
    ///
    /// This runs when the node is built, so the order of the setters does not matter.
    pub(crate) fn merge_legacy(mut self) -> Result<Self, ConfigError> {
        let legacy = &self.legacy;
        if let Some(option) = legacy.zero_option() {
            return Err(ConfigError::Zero { option });
        }
        let queue_max_count = self.queue_max_count;
        if let Some(window) = legacy
            .dedup_window
            .filter(|window| *window < queue_max_count)
        {
            return Err(ConfigError::DedupWindow {
                window,
                queue_max_count,
            });
        }
        if let Some(count) = legacy.link_queue_max_count {
            self.queue_max_count = self.queue_max_count.min(count);
        }
        if let Some(bytes) = legacy.link_queue_max_bytes {
            self.queue_max_bytes = self.queue_max_bytes.min(bytes);
        }
        self.overflow = match (legacy.evict_online, self.overflow) {
            (Some(true), OverflowPolicy::EvictOffline) => OverflowPolicy::Evict,
            (Some(false), OverflowPolicy::Evict) => OverflowPolicy::EvictOffline,
            (_, policy) => policy,
        };
        Ok(self)
    }

    /// Returns how long a graceful shutdown may take in total.
    pub(crate) fn shutdown_timeout(&self) -> Duration {
        self.legacy
            .terminate_timeout
            .unwrap_or(self.response_timeout)
    }
}

impl Legacy {
    fn zero_option(&self) -> Option<&'static str> {
        let options = [
            (
                "terminate_timeout",
                self.terminate_timeout == Some(Duration::ZERO),
            ),
            ("link_queue_max_count", self.link_queue_max_count == Some(0)),
            ("link_queue_max_bytes", self.link_queue_max_bytes == Some(0)),
            ("submit_max_count", self.submit_max_count == Some(0)),
            ("submit_max_bytes", self.submit_max_bytes == Some(0)),
            ("dedup_window", self.dedup_window == Some(0)),
        ];
        options
            .into_iter()
            .find_map(|(option, is_zero)| is_zero.then_some(option))
    }
}
