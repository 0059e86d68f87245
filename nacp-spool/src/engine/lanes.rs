//! All lanes, and which of them need work. So a turn costs nothing for a destination that only waits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::effect::Ticket;
use crate::lane::Lane;
use crate::log::Store;
use crate::record::Destination;
use crate::status::DestinationStatus;

/// Each lane goes by the number of its store.
pub(super) struct Lanes<T> {
    all: BTreeMap<u64, Lane<T>>,
    routes: BTreeMap<Destination, u64>,
    /// Those that the next turn advances.
    active: BTreeSet<u64>,
    /// Those that the next save visits.
    pub(super) unsaved: BTreeSet<u64>,
    /// Those whose status may have changed since it was reported.
    changed: BTreeSet<u64>,
    timers: BTreeSet<(Instant, u64)>,
    deadlines: BTreeMap<u64, Instant>,
}

impl<T: Ticket> Lanes<T> {
    pub(super) const fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            routes: BTreeMap::new(),
            active: BTreeSet::new(),
            unsaved: BTreeSet::new(),
            changed: BTreeSet::new(),
            timers: BTreeSet::new(),
            deadlines: BTreeMap::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Lane<T>> {
        self.all.values()
    }

    pub(super) fn stores_mut(&mut self) -> impl Iterator<Item = &mut Store> {
        self.all.values_mut().map(Lane::store_mut)
    }

    pub(super) fn number_of(&self, destination: &Destination) -> Option<u64> {
        self.routes.get(destination).copied()
    }

    /// Returns the numbers of the lanes that match. It looks at all of them.
    pub(super) fn select(&self, matches: impl Fn(&Lane<T>) -> bool) -> Vec<u64> {
        let matching = self.all.iter().filter(|(_, lane)| matches(lane));
        matching.map(|(number, _)| *number).collect()
    }

    pub(super) fn insert(&mut self, lane: Lane<T>) -> u64 {
        let number = lane.store().number();
        self.routes.insert(lane.destination().clone(), number);
        self.all.insert(number, lane);
        self.touch(number);
        number
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<Lane<T>> {
        let lane = self.all.remove(&number)?;
        self.routes.remove(lane.destination());
        self.activate(number);
        Some(lane)
    }

    /// Returns a lane for a change that needs no turn and no save.
    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut Lane<T>> {
        self.all.get_mut(&number)
    }

    /// Returns a lane, and has the next turn advance it.
    pub(super) fn activate(&mut self, number: u64) -> Option<&mut Lane<T>> {
        self.active.insert(number);
        self.changed.insert(number);
        self.all.get_mut(&number)
    }

    /// As [`activate`](Self::activate), and has the next save visit it.
    pub(super) fn touch(&mut self, number: u64) -> Option<&mut Lane<T>> {
        self.unsaved.insert(number);
        self.activate(number)
    }

    pub(super) fn touch_active(&mut self) {
        self.unsaved.extend(&self.active);
    }

    pub(super) fn for_each_active(&mut self, mut visit: impl FnMut(&mut Lane<T>)) {
        for number in &self.active {
            self.all.get_mut(number).into_iter().for_each(&mut visit);
        }
    }

    /// Activates the lanes whose timers are due.
    pub(super) fn begin_turn(&mut self, now: Instant) {
        let due = self.timers.iter().take_while(|(at, _)| *at <= now);
        for number in Vec::from_iter(due.map(|(_, number)| *number)) {
            self.activate(number);
        }
    }

    /// Sets the timers of the active lanes, which then rest.
    pub(super) fn end_turn(&mut self, now: Instant) {
        for number in std::mem::take(&mut self.active) {
            if let Some(old) = self.deadlines.remove(&number) {
                self.timers.remove(&(old, number));
            }
            if let Some(new) = self
                .all
                .get(&number)
                .and_then(|lane| lane.poll_timeout(now))
            {
                self.deadlines.insert(number, new);
                self.timers.insert((new, number));
            }
            self.changed.insert(number);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(super) fn take_changes(&mut self) -> Vec<(u64, Option<DestinationStatus>)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed
            .map(|number| (number, self.all.get(&number).and_then(Lane::status)))
            .collect()
    }
}
