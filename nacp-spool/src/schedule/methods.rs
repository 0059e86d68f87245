//! Notices a method that fails while others work, so that its records do not hold up theirs (specification, 19.3.7).

use std::collections::BTreeMap;
use std::time::Instant;

use nacp::proto::Text;

use super::health::{Backoff, OUTAGE};
use crate::log::Place;
use crate::random::Random;

/// With so many failing methods, the destination is taken to be at fault.
const MAX_METHODS: usize = 64;

#[derive(Debug)]
pub(super) struct Methods {
    /// The methods with a failed first attempt since their last success.
    all: BTreeMap<Text, Method>,
    /// The untried records before this place have been searched for a method that may work.
    pub(super) scouted: Place,
    turn: usize,
}

#[derive(Debug, Default)]
struct Method {
    failures: u8,
    state: State,
    /// No record before this place has failed or been passed since its last success.
    since: Option<Place>,
    /// An untried record, with which a probe can find out whether the method has recovered.
    untried: Option<Place>,
}

#[derive(Debug, Default)]
enum State {
    /// An outage of the whole destination would explain its failures.
    #[default]
    Failing,
    /// Another method has succeeded since. That may have been the end of an outage.
    Doubted,
    /// It has failed again. Its records are passed, except for probes.
    Quarantined(Backoff),
}

impl Methods {
    pub(super) const fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            scouted: Place::FIRST,
            turn: 0,
        }
    }

    pub(super) fn is_quarantined(&self, name: &str) -> bool {
        self.all
            .get(name)
            .is_some_and(|it| matches!(it.state, State::Quarantined(_)))
    }

    /// Returns whether a record gets its attempt, and if it is a probe of its method, counts that.
    pub(super) fn admit(&mut self, now: Instant, name: &str, random: &mut Random) -> bool {
        let Some(State::Quarantined(backoff)) = self.all.get_mut(name).map(|it| &mut it.state)
        else {
            return true;
        };
        let is_due = backoff.is_due(now);
        if is_due {
            backoff.start(now, random);
        }
        is_due
    }

    /// Notes an untried record, and returns whether its method may work.
    pub(super) fn scout(&mut self, name: &str, place: Place) -> bool {
        let has_room = self.all.len() < MAX_METHODS;
        self.all.get_mut(name).map_or(has_room, |method| {
            method.untried = Some(place);
            method.failures < OUTAGE
        })
    }

    /// Returns an untried record of each method in turn, if there are several. Probes could otherwise miss a rare one.
    pub(super) fn untried(&self, fresh: Place) -> Option<Place> {
        let places = self
            .all
            .values()
            .filter_map(|it| it.untried.filter(|at| *at >= fresh));
        places
            .cycle()
            .nth(self.turn % self.all.len().max(1))
            .filter(|_| self.all.len() > 1)
    }

    /// Moves on to the next method. A record that could not be sent is not offered again.
    pub(super) fn consume(&mut self, place: Place, was_sent: bool) {
        self.turn += 1;
        for method in self.all.values_mut() {
            method.untried.take_if(|at| *at == place && !was_sent);
        }
    }

    /// Counts the failure of a first attempt. `since` is its place, or the oldest untried one if that is older.
    pub(super) fn fail(&mut self, name: &Text, since: Place) {
        if self.all.len() < MAX_METHODS || self.all.contains_key(name) {
            let method = self.all.entry(name.clone()).or_default();
            method.failures = method.failures.saturating_add(1);
            method.since = Some(method.since.map_or(since, |it| it.min(since)));
            if matches!(method.state, State::Doubted) {
                method.state = State::Quarantined(Backoff::default());
            }
        }
    }

    /// Counts a success. Returns from where the method's records have been passed, if they have.
    pub(super) fn succeed(&mut self, name: &str) -> Option<Place> {
        let recovered = self.all.remove(name).filter(|it| it.failures >= OUTAGE);
        for other in self.all.values_mut() {
            if other.failures >= OUTAGE && matches!(other.state, State::Failing) {
                other.state = State::Doubted;
            }
        }
        if recovered.is_some() && !self.all.is_empty() {
            self.scouted = Place::FIRST;
        }
        recovered
            .filter(|it| matches!(it.state, State::Quarantined(_)))?
            .since
    }
}
