//! Which registrations of a source bypass its delayed refusals (specification, 10.4).
//!
//! A valid credential looks like a guess until it is checked, so each of a limited number of app ids gets one check without
//! waiting. Repeating that credential is no guess, and does not wait either.

use std::time::{Duration, Instant};

/// With the waiting registrations, these stay below the default of `max_unregistered_peers`.
const MAX_APPS: usize = 128;

/// Twice the longest backoff of a refused client.
const RETENTION: Duration = Duration::from_secs(30 * 60);

/// Keyed hashes of what an applicant presents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(super) app: u64,
    pub(super) credential: u64,
    /// Once it is refused, it gets no further exemption under another `app`. This differs from `app` only for HTTP requests.
    pub(super) client: u64,
}

#[derive(Debug, Default)]
pub(super) struct Exemptions(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    /// What was last checked.
    claim: Claim,
    /// An admission does not clear it, or the holder of one valid credential could guess others without limit.
    refused: Option<Instant>,
    is_pending: bool,
}

impl Exemptions {
    /// Returns whether a claim is checked at once. If so, [`finish`](Self::finish) must follow.
    pub(super) fn begin(&mut self, now: Instant, claim: Claim) -> bool {
        self.0
            .retain(|it| it.is_pending || it.refused.is_some_and(|at| now < at + RETENTION));
        if let Some(entry) = self.find(claim) {
            return entry.claim == claim && !std::mem::replace(&mut entry.is_pending, true);
        }
        let is_known = |it: &Entry| it.refused.is_some() && it.claim.client == claim.client;
        let has_room = self.0.len() < MAX_APPS && !self.0.iter().any(is_known);
        self.0.extend(has_room.then_some(Entry {
            claim,
            refused: None,
            is_pending: true,
        }));
        has_room
    }

    /// Records that a claim was checked, exempt or not, and when if it was refused.
    pub(super) fn checked(&mut self, claim: Claim, refused: Option<Instant>) {
        if let Some(entry) = self.find(claim) {
            (entry.claim, entry.refused) = (claim, refused.or(entry.refused));
        }
    }

    pub(super) fn finish(&mut self, claim: Claim) {
        if let Some(entry) = self.find(claim) {
            entry.is_pending = false;
        }
    }

    fn find(&mut self, claim: Claim) -> Option<&mut Entry> {
        self.0.iter_mut().find(|it| it.claim.app == claim.app)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    fn refuse(exemptions: &mut Exemptions, now: Instant, app: u64, credential: u64) -> bool {
        let client = app;
        let claim = Claim {
            app,
            credential,
            client,
        };
        let is_exempt = exemptions.begin(now, claim);
        assert!(!exemptions.begin(now, claim), "one at a time");
        exemptions.checked(claim, Some(now));
        exemptions.finish(claim);
        is_exempt
    }

    #[test]
    fn an_app_gets_one_guess_and_any_number_of_repeats() {
        let mut exemptions = Exemptions::default();
        let exempt = [1, 1, 2, 2, 3].map(|guess| refuse(&mut exemptions, now(), 0, guess));
        assert_eq!(exempt, [true, true, false, true, false]);
        exemptions.checked(
            Claim {
                app: 0,
                credential: 9,
                client: 0,
            },
            None,
        );
        assert!(
            !refuse(&mut exemptions, now(), 0, 4),
            "an admission earns no guess"
        );
    }

    #[test]
    fn changing_the_app_id_gains_128_guesses_in_30_minutes() {
        let (mut exemptions, start) = (Exemptions::default(), now());
        let at = |second| start + Duration::from_secs(second);
        let exempt = (0..3600).filter(|n| refuse(&mut exemptions, at(*n), *n, *n));
        assert_eq!(exempt.count(), 2 * 128);
        assert_eq!(exemptions.0.len(), MAX_APPS);
    }
}
