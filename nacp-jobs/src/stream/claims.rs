//! Decides when an item that ends beyond its stream's credit may arrive (specification, 17.7).
//!
//! Granting it whole would let a length alone take the memory of others, so it is granted in steps. But steps alone could fill the
//! memory with items of which none can finish. So once memory is short, an item needs a reservation for its rest. Unlike credit,
//! that can be taken back.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_proto::{Account, AppId, Charge};

use super::budget::{Budget, MemoryMax};
use super::holdings::Share;
use super::receiver::LargeItem;
use crate::ids::StreamOwner;
use crate::io::{Alarm, Io, Timer};

/// Nothing announces that memory has been released.
const MEMORY_POLL: Duration = Duration::from_millis(20);
/// A longer queue is polled less often, so that it takes a small and constant part of a core.
const POLL_PER_ITEM: Duration = Duration::from_micros(50);
/// A reservation lasts this long, and each [`RENEWALS`]th of its item renews it.
const LEASE: Duration = Duration::from_secs(1);
const RENEWALS: u64 = 256;

#[derive(Debug, Default)]
pub(super) struct Claims {
    all: HashMap<StreamOwner, Claim>,
    /// Those that wait for their own app's other items, with their sizes.
    queued: BTreeMap<Place, (StreamOwner, u64)>,
    /// The sizes of all that have left that queue.
    admitted_bytes: u64,
    /// Those that wait for memory, oldest first.
    waiting: BTreeMap<u64, StreamOwner>,
    reservations: Reservations,
    last_number: u64,
    alarm: Alarm,
}

#[derive(Debug)]
enum Claim {
    Queued(Place),
    Admitted {
        _share: Charge,
        /// Its key in `waiting`, and since when it is there.
        wait: Option<(u64, Instant)>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    app: AppId,
    is_input: bool,
    /// Its size, added to `admitted_bytes` at its arrival. So a smaller item may overtake it, but only for a while.
    rank: u64,
    number: u64,
}

#[derive(Debug, Default)]
struct Reservations {
    all: HashMap<StreamOwner, Reservation>,
    /// What their items have been granted, and the rest.
    granted: Account,
    ungranted: Account,
    /// The size of the first item that waits for some of them to end. No later one may overtake it.
    contender: Option<u64>,
    /// The last one that did not fit. There is one such at a time.
    overdraft: Option<StreamOwner>,
}

#[derive(Debug)]
struct Reservation {
    granted: Charge,
    ungranted: Charge,
    expires_at: Instant,
    /// The bytes that the item had at the last renewal.
    received: u64,
}

impl Claims {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn insert(&mut self, owner: StreamOwner, app: &AppId, size: u64) {
        self.remove(owner);
        self.last_number += 1;
        let place = Place {
            app: app.clone(),
            is_input: matches!(owner, StreamOwner::Run(_)),
            rank: self.admitted_bytes + size,
            number: self.last_number,
        };
        self.queued.insert(place.clone(), (owner, size));
        self.all.insert(owner, Claim::Queued(place));
    }

    pub(super) fn remove(&mut self, owner: StreamOwner) {
        match self.all.remove(&owner) {
            Some(Claim::Queued(place)) => drop(self.queued.remove(&place)),
            Some(Claim::Admitted { wait, .. }) => {
                self.reservations.all.remove(&owner);
                if let Some((number, _)) = wait {
                    self.waiting.remove(&number);
                }
            }
            None => {}
        }
    }

    /// Admits the app's next item, if its share allows one.
    pub(super) fn admit(
        &mut self,
        app: &AppId,
        share: &mut Share,
        max: MemoryMax,
    ) -> Option<StreamOwner> {
        let first = |is_input| {
            let start = Place {
                app: app.clone(),
                is_input,
                rank: 0,
                number: 0,
            };
            let first = self.queued.range(start..).next();
            first.filter(|(place, _)| (&place.app, place.is_input) == (app, is_input))
        };
        // A caller's reading is what lets the other side's handlers send their items, so a hoard does not stop it.
        let input = first(true).filter(|_| max.allows_hoard(share.hoard.used()));
        let candidates = first(false).into_iter().chain(input);
        let (place, &(owner, size)) = candidates.min_by_key(|(place, _)| place.rank)?;
        let items = share.items.get_or_insert_default();
        if !max.allows_items_of_app(items.used() + size) {
            return None;
        }
        self.queued.remove(&place.clone());
        self.admitted_bytes += size;
        let claim = Claim::Admitted {
            _share: items.charge(size),
            wait: None,
        };
        self.all.insert(owner, claim);
        Some(owner)
    }

    /// Returns how many more bytes of an item to grant now.
    pub(super) fn next_step(
        &mut self,
        io: &mut Io,
        owner: StreamOwner,
        item: LargeItem,
        budget: &Budget,
    ) -> u64 {
        let Some(Claim::Admitted { wait, .. }) = self.all.get_mut(&owner) else {
            return 0;
        };
        let step = item.step(budget.step());
        let next = LargeItem {
            granted: item.granted + step,
            ..item
        };
        let is_overdue = wait.is_some_and(|(_, since)| since + LEASE <= io.now);
        let may_continue = self.reservations.renew(io.now, owner, next)
            || step == 0
            || budget.is_ample_for(item.size)
            || self
                .reservations
                .reserve(io.now, owner, next, budget, is_overdue);
        if may_continue {
            if let Some((number, _)) = wait.take() {
                self.waiting.remove(&number);
            }
            return step;
        }
        if wait.is_none() {
            self.last_number += 1;
            *wait = Some((self.last_number, io.now));
            self.waiting.insert(self.last_number, owner);
        }
        if !self.alarm.is_set() {
            let delay = MEMORY_POLL.max(POLL_PER_ITEM * self.waiting.len() as u32);
            io.set(&mut self.alarm, Timer::StreamMemory, Some(io.after(delay)));
        }
        0
    }

    /// Ends the reservations that have gone unused, and returns the items that should try again, in order.
    pub(super) fn handle_due(&mut self, io: &mut Io) -> Vec<StreamOwner> {
        io.set(&mut self.alarm, Timer::StreamMemory, None);
        self.reservations.all.retain(|_, it| it.expires_at > io.now);
        self.reservations.contender = None;
        self.waiting.values().copied().collect()
    }
}

impl Reservations {
    /// Returns `false` if the item has no reservation.
    fn renew(&mut self, now: Instant, owner: StreamOwner, item: LargeItem) -> bool {
        let Some(reservation) = self.all.get_mut(&owner) else {
            return false;
        };
        reservation.granted.resize(item.granted);
        reservation.ungranted.resize(item.size - item.granted);
        // A trickle that suits a small item must not keep a large one waiting.
        let size = item.size.max(self.contender.unwrap_or(0));
        if item.received > reservation.received + size / RENEWALS {
            (reservation.received, reservation.expires_at) = (item.received, now + LEASE);
        }
        true
    }

    /// Returns `false` if the item must wait.
    fn reserve(
        &mut self,
        now: Instant,
        owner: StreamOwner,
        item: LargeItem,
        budget: &Budget,
        is_overdue: bool,
    ) -> bool {
        let (max, reserved, ungranted) =
            (budget.max, self.ungranted.used(), item.size - item.granted);
        let fits_beside = |usage| max.allows_usage(usage + item.size);
        let usage = budget.node.total() + reserved + item.size;
        let is_solitary = reserved == 0 || ungranted == 0;
        let fits = max.allows_concurrent_usage(usage) || (is_solitary && max.allows_usage(usage));
        // The credit that an item waits for may never be used, and peers may keep the usage just below their eviction.
        let may_overdraw = !self.overdraft.is_some_and(|it| self.all.contains_key(&it))
            && ((is_overdue && fits_beside(budget.node.charged) && reserved == 0)
                || max.is_modest(budget.app.charged + item.size));
        let is_next = self.contender.is_none() && max.allows_reservations(reserved + ungranted);
        if !(fits || may_overdraw) || (ungranted > 0 && !is_next) {
            if fits_beside(budget.node.charged.saturating_sub(self.granted.used())) {
                self.contender.get_or_insert(item.size);
            }
            return false;
        }
        self.overdraft = if fits {
            self.overdraft.filter(|it| *it != owner)
        } else {
            Some(owner)
        };
        let reservation = Reservation {
            granted: self.granted.charge(item.granted),
            ungranted: self.ungranted.charge(ungranted),
            expires_at: now + LEASE,
            received: item.received,
        };
        self.all.insert(owner, reservation);
        true
    }
}
