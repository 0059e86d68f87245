//! How long an unregister waits for the messages ahead of it (specification, 12.5).

use std::time::{Duration, Instant};

use crate::Config;
use crate::out::Out;

/// A flush lasts at most so many response timeouts.
const MAX_TIMEOUTS: u32 = 6;

/// How long the response timeout is deferred at a time.
const DEFERRAL: Duration = Duration::from_secs(1);

/// The deadlines of an unregister. One of `None` never passes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flush {
    /// When it times out, unless its link has moved.
    pub(super) timeout: Option<Instant>,
    /// When it times out in any case.
    pub(crate) limit: Option<Instant>,
    /// When the transport last accepted another message of the link.
    pub(super) accepted: Option<Instant>,
}

impl Flush {
    /// Begins now. `limit` replaces the default one.
    pub(crate) fn new(config: &Config, limit: Option<Duration>, out: &Out) -> Self {
        let timeout = config.response_timeout;
        let limit = match limit {
            _ if config.is_strict() => timeout,
            Some(limit) => limit.max(timeout),
            None => timeout.saturating_mul(MAX_TIMEOUTS),
        };
        Self {
            timeout: out.after(timeout),
            limit: out.after(limit),
            accepted: None,
        }
    }

    /// Returns the same for an unregister that is sent only now, and needs time for its response even if the others' has run out.
    pub(crate) fn for_late_start(self, out: &Out) -> Self {
        let is_over = self.timeout.is_some_and(|at| at <= out.now());
        let timeout = self.deferred(out).filter(|_| is_over).or(self.timeout);
        Self { timeout, ..self }
    }

    /// Returns the next deadline of a link that has moved, or `None` at the limit.
    pub(super) fn deferred(&self, out: &Out) -> Option<Instant> {
        let next = out.after(DEFERRAL)?;
        Some(self.limit.map_or(next, |limit| next.min(limit))).filter(|at| *at > out.now())
    }
}
