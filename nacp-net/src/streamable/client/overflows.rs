//! Keeps away from a server whose replay ends every session (specification, 14.1.8).
//!
//! NASDK's server ends a session whose unsent bytes exceed its buffer, and replays them into the next, before an ACK can arrive.
//! Each register restarts its grace period, so only the client's absence makes it forget them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::url::SocketUrl;

/// More than a response to a register can be, so that a refusal does not count.
const MIN_BYTES: u64 = 256 << 10;

/// The sessions in a row after which the client stays away.
const STRIKES: u32 = 3;

/// Outlasts NASDK's default grace period. It doubles with each further strike, for a server that has a longer one.
const REST: Duration = Duration::from_secs(125);
const MAX_DOUBLINGS: u32 = 5;

/// Clones share what they learn.
#[derive(Debug, Clone, Default)]
pub(super) struct Overflows(Arc<Mutex<HashMap<SocketUrl, Strikes>>>);

#[derive(Debug, Clone, Copy)]
struct Strikes {
    count: u32,
    until: Instant,
}

impl Overflows {
    /// Returns how much longer `url` must not be dialled.
    pub(super) fn rest(&self, now: Instant, url: &SocketUrl) -> Option<Duration> {
        let until = self.lock().get(url)?.until;
        (now < until).then(|| until - now)
    }

    /// Notes how many bytes a session has received, and whether a server without backpressure has ended it before taking any reply.
    pub(super) fn handle_end(
        &self,
        now: Instant,
        url: SocketUrl,
        received: u64,
        is_cut_short: bool,
    ) {
        let mut all = self.lock();
        all.retain(|_, strikes| now < strikes.until + REST);
        let earlier = all.remove(&url).map_or(0, |strikes| strikes.count);
        if !is_cut_short || received < MIN_BYTES {
            return;
        }
        let count = earlier.saturating_add(1);
        let doublings = count.checked_sub(STRIKES);
        let rest = doublings.map_or(Duration::ZERO, |it| REST * (1 << it.min(MAX_DOUBLINGS)));
        if !rest.is_zero() {
            tracing::warn!(
                url = crate::url::without_query(&url.to_string()),
                ?rest,
                "the server ends each session while it replays its messages, so it is not dialled until it has discarded them"
            );
        }
        let until = now + rest;
        all.insert(url, Strikes { count, until });
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<SocketUrl, Strikes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OVERFLOW: (u64, bool) = (4 << 20, true);

    /// Returns the seconds of rest after each session, the next of which follows that rest.
    fn rests(sessions: &[(u64, bool)]) -> Vec<u64> {
        let (overflows, mut now) = (Overflows::default(), Instant::now());
        let url: SocketUrl = "http://a".parse().unwrap();
        let rests = sessions.iter().map(|&(received, is_cut_short)| {
            overflows.handle_end(now, url.clone(), received, is_cut_short);
            assert_eq!(overflows.rest(now, &"http://b".parse().unwrap()), None);
            let rest = overflows.rest(now, &url).unwrap_or_default();
            now += rest;
            assert_eq!(overflows.rest(now, &url), None);
            rest.as_secs()
        });
        rests.collect()
    }

    #[test]
    fn the_rest_begins_at_the_third_overflow_and_then_doubles() {
        let expected = [0, 0, 125, 250, 500, 1000, 2000, 4000, 4000];
        assert_eq!(rests(&[OVERFLOW; 9]), expected);
    }

    #[test]
    fn a_session_with_a_reply_or_with_few_bytes_resets_the_count() {
        for other in [(4 << 20, false), (64 << 10, true)] {
            let sessions = [OVERFLOW, OVERFLOW, other, OVERFLOW, OVERFLOW];
            assert_eq!(rests(&sessions), [0; 5]);
        }
    }
}
