//! Limits and delays of an endpoint.

use std::time::Duration;

pub(crate) const DEFAULT_FAILOVER_DELAY: Duration = Duration::from_secs(3);

/// The longest delay between two dials of an app that has jobs. It leaves 1 s of the default failover delay to register.
pub(crate) const WORKER_REDIAL: Duration = Duration::from_secs(2);

/// Options of an [`Endpoint`](crate::Endpoint).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// How long the outcome of a keyed job is retained. Default 24 hours.
    pub keep_results: Duration,
    /// The most unfinished keyed jobs. Default 65,536.
    pub max_jobs: usize,
    /// The most unfinished keyed jobs started by one caller. Default 16,384.
    pub max_jobs_per_caller: usize,
    /// The most retained outcomes. Default 65,536.
    pub max_results: usize,
    /// The most bytes of retained outcomes. A single outcome may exceed it. Default 256 MiB.
    pub max_result_bytes: usize,
    /// For tests: the most evicted keys of one share.
    #[doc(hidden)]
    pub max_evicted_keys: usize,
    /// How long a dispatcher waits for an unreachable worker. Default 3 s. After an outage of their gateway, workers have at least 5 s.
    pub failover_delay: Duration,
    /// How often dispatched work may lose its worker before it fails. Default 5.
    pub max_attempts: u32,
    /// The most unread bytes of one incoming stream, unless a single item is larger. At least 1 KiB; default 8 MiB.
    pub stream_window: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            keep_results: Duration::from_hours(24),
            max_jobs: 65_536,
            max_jobs_per_caller: 16_384,
            max_results: 65_536,
            max_result_bytes: 256 << 20,
            max_evicted_keys: crate::owner::evicted::MAX_PER_SHARE,
            failover_delay: DEFAULT_FAILOVER_DELAY,
            max_attempts: 5,
            stream_window: 8 << 20,
        }
    }
}
