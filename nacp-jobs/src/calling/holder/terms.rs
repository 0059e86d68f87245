//! How long a request may wait, whether it is held or waits for room (specification, 18.3).

use std::time::{Duration, Instant};

use nacp_link::{Request, Undelivered};
use nacp_proto::AppId;

use crate::io::{Io, after};

/// What decides whether a request may be held, and for how long.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Terms {
    pub(super) bytes: u64,
    pub(super) since: Instant,
    pub(super) limit: Limit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    Timeout(Instant),
    Grace,
    Unlimited,
}

impl Terms {
    pub(crate) fn new(since: Instant, deadline: Option<Instant>, has_key: bool) -> Self {
        Self {
            bytes: 0,
            since,
            limit: match deadline {
                Some(at) => Limit::Timeout(at),
                None if has_key => Limit::Unlimited,
                None => Limit::Grace,
            },
        }
    }

    pub(super) fn of(io: &Io, request: &Request, since: Instant) -> Self {
        let deadline = request.limit.map(|limit| io.after(limit));
        Self {
            bytes: request.payload.len() as u64,
            ..Self::new(since, deadline, request.key.is_some())
        }
    }

    pub(crate) fn expiry(&self, io: &Io) -> Option<Instant> {
        match self.limit {
            Limit::Timeout(at) => Some(at),
            Limit::Grace => Some(after(self.since, io.node.apps().reconnect_grace())),
            Limit::Unlimited => None,
        }
    }

    pub(crate) fn has_expired(&self, io: &Io) -> bool {
        self.expiry(io).is_some_and(|at| at <= io.now)
    }

    /// Handles the expiry: says why the request fails, or lets it wait for another grace period.
    pub(crate) fn expire(&mut self, io: &Io, app: &AppId) -> Result<(), Undelivered> {
        if !io.is_online(app) {
            return Err(Undelivered::Unreachable);
        }
        if self.limit != Limit::Grace {
            return Err(Undelivered::Timeout);
        }
        // Only the link's backpressure holds it up, which has no limit. A grace period of zero must not expire again at once.
        self.since = io.after(Duration::from_secs(1));
        Ok(())
    }
}
