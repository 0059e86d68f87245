//! The spool's rules, without tasks, clocks or sockets. It reaches files only through [`Disk`].
//!
//! The `handle_*` methods only change memory. [`Engine::advance`] then does what they have made due, so that they share its syncs.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use nacp::AppId;

use crate::config::Config;
use crate::dead_letter::{DeadLetter, Listing, Page};
use crate::disk::Disk;
use crate::effect::{Effect, Notice, Outcome, Ticket};
use crate::error::{OpenErrorKind, SendError, StorageError};
use crate::lane::{Context, Lane, Space};
use crate::log::{Contents, MAX_RECORD_BYTES, Store, stored_len};
use crate::record::Destination;
use crate::status::Status;

/// Removals are saved this long after the first, unless there are many. So a steady sender writes one more page each second.
const SAVE_DELAY: Duration = Duration::from_secs(1);

/// With more destinations than this, an empty one keeps no file.
const KEPT_OPEN: usize = 8;

pub(crate) struct Engine<T> {
    cx: Context<T>,
    /// By the number of their store.
    lanes: BTreeMap<u64, Lane<T>>,

    routes: BTreeMap<Destination, u64>,
    next_save: Option<Instant>,
    next_sync: Option<Instant>,
    /// Whether the last send has found the disk full.
    is_disk_full: bool,
    has_new_sends: bool,
    is_delivering: bool,
}

impl<T: Ticket> Engine<T> {
    pub(crate) fn open(
        now: Instant,
        disk: Box<dyn Disk>,
        config: Config,
        seed: u64,
    ) -> Result<Self, OpenErrorKind> {
        let Contents { mut volume, stores } = Contents::load(disk, &config, seed)?;
        volume.claim()?;
        let effects = VecDeque::new();
        let mut this = Self {
            cx: Context {
                now,
                config,
                volume,
                effects,
            },
            lanes: BTreeMap::new(),
            routes: BTreeMap::new(),
            // What a killed process has written is synced at once.
            next_save: Some(now),
            next_sync: None,
            is_disk_full: false,
            has_new_sends: false,
            is_delivering: true,
        };
        for (destination, store) in stores {
            this.recover(destination, store)?;
        }
        Ok(this)
    }

    fn recover(
        &mut self,
        destination: Option<Destination>,
        mut store: Store,
    ) -> Result<(), StorageError> {
        let cx = &mut self.cx;
        let (torn, unreadable) = store.repair(&mut cx.volume);
        match unreadable {
            // Later records would pass those that it may hide.
            Some(error) if cx.config.is_ordered => return Err(error),
            Some(error) => cx.notify(None, Notice::Storage(error)),
            None => {}
        }
        cx.notify(destination.as_ref(), Notice::Torn(torn));
        cx.notify(destination.as_ref(), Notice::Damaged(store.take_damaged()));
        match destination {
            Some(destination) => drop(self.add_lane(destination, store)),
            None => {
                let deleted = store.save(&mut cx.volume, false);
                drop(cx.check(deleted));
            }
        }
        Ok(())
    }

    fn add_lane(&mut self, destination: Destination, store: Store) -> u64 {
        let number = store.number();
        self.routes.insert(destination.clone(), number);
        let lane = Lane::new(destination, store, &self.cx.config);
        self.lanes.insert(number, lane);
        number
    }

    pub(crate) fn status(&self) -> Status {
        let mut status = Status::new(self.cx.volume.losses);
        (self.lanes.values()).for_each(|lane| lane.add_to(&mut status));
        status
    }

    /// Takes an encoded record. Its ticket is settled exactly once, unless it is cancelled.
    pub(crate) fn handle_send(&mut self, now: Instant, to: Destination, body: Vec<u8>, ticket: T) {
        self.schedule_save(now);
        self.has_new_sends = true;
        match self.lane_for(to, stored_len(&body)) {
            Ok(lane) => lane.handle_send(body, ticket),
            Err(error) => (self.cx.effects).push_back(Effect::Settle(ticket, Err(error))),
        }
    }

    fn lane_for(&mut self, to: Destination, bytes: u64) -> Result<&mut Lane<T>, SendError> {
        let limit = self.cx.config.max_bytes.min(MAX_RECORD_BYTES);
        if bytes > limit {
            return Err(SendError::TooLarge { bytes, limit });
        }
        let number = match self.routes.get(&to) {
            Some(number) => *number,
            None if self.lanes.len() >= Config::MAX_DESTINATIONS => {
                return Err(SendError::TooManyDestinations);
            }
            None => {
                let store = Store::new(&mut self.cx.volume)?;
                self.add_lane(to, store)
            }
        };
        self.lanes.get_mut(&number).ok_or(SendError::Closed)
    }

    pub(crate) fn handle_outcome(&mut self, now: Instant, outcome: Outcome) {
        self.schedule_save(now);
        if let Some(lane) = self.lanes.get_mut(&outcome.key.lane) {
            lane.handle_outcome(&mut self.cx, outcome);
        }
    }

    /// Ends the backoff of the destinations that `app` may be.
    pub(crate) fn handle_online(&mut self, app: &AppId, is_gateway: bool) {
        for lane in self.lanes.values_mut() {
            if is_gateway || lane.destination().app().is_none_or(|to| to == app) {
                lane.handle_online();
            }
        }
    }

    /// Starts no more calls. Sends are still stored.
    pub(crate) const fn stop_delivering(&mut self) {
        self.is_delivering = false;
    }

    fn schedule_save(&mut self, now: Instant) {
        self.cx.now = now;
        self.next_save.get_or_insert(now + SAVE_DELAY);
    }

    /// Does everything that is due. It blocks on the disk.
    pub(crate) fn advance(&mut self, now: Instant) {
        self.cx.now = now;
        (self.lanes.values_mut()).for_each(|lane| lane.bury(&mut self.cx));
        if self.next_save.is_some_and(|at| at <= now) {
            drop(self.save());
        } else if self.is_disk_full && self.has_new_sends {
            // Delivered records may hold the space that these need. What fails here is reported by the next save.
            for lane in self.lanes.values_mut() {
                drop(lane.save(&mut self.cx, Space::Full));
            }
        }
        self.has_new_sends = false;
        // A read that finds damage makes room for sends that wait.
        loop {
            self.admit();
            let losses = self.cx.volume.losses;
            for lane in self.lanes.values_mut().filter(|_| self.is_delivering) {
                lane.start_calls(&mut self.cx);
            }
            if self.cx.volume.losses == losses {
                break;
            }
            self.schedule_save(now);
        }
        self.sync_if_due();
    }

    fn admit(&mut self) {
        for lane in self.lanes.values_mut() {
            if let Some(written) = lane.admit(&mut self.cx) {
                self.is_disk_full = written.is_err_and(|error| error.is_disk_full());
                self.next_save.get_or_insert(self.cx.now + SAVE_DELAY);
            }
        }
    }

    fn sync_if_due(&mut self) {
        let (now, Some(interval)) = (self.cx.now, self.cx.config.sync_interval) else {
            return;
        };
        let is_due = self.next_sync.take_if(|at| *at <= now).is_some();
        for lane in self.lanes.values_mut() {
            let calls = &mut lane.store_mut().calls;
            if is_due {
                let synced = calls.sync(&mut self.cx.volume);
                drop(self.cx.check(synced));
            }
            if calls.has_unsynced_records() {
                self.next_sync.get_or_insert(now + interval);
            }
        }
    }

    /// Makes the removals durable, and frees space. What fails is reported, and repeated after a delay.
    pub(crate) fn save(&mut self) -> Result<(), StorageError> {
        let space = match self.is_disk_full {
            true => Space::Full,
            false if self.lanes.len() > KEPT_OPEN => Space::Tight,
            false => Space::Plenty,
        };
        let (cx, mut result, mut has_compacted) = (&mut self.cx, Ok(()), false);
        for lane in self.lanes.values_mut() {
            match lane.save(cx, space).and_then(|()| lane.compact(cx, space)) {
                Ok(has_more) => has_compacted |= has_more,
                Err(error) => result = Err(error),
            }
        }
        self.lanes.retain(|_, lane| !lane.is_unused());
        (self.routes).retain(|_, number| self.lanes.contains_key(number));
        let result = cx.volume.save_losses().and(result);
        self.next_save = (result.is_err() || has_compacted).then(|| cx.now + SAVE_DELAY);
        cx.check(result)
    }

    /// Fails the sends that wait for room, and makes everything else durable.
    pub(crate) fn close(&mut self) -> Result<(), StorageError> {
        let (cx, mut result) = (&mut self.cx, Ok(()));
        for lane in self.lanes.values_mut() {
            result = lane.close(cx).and(result);
        }
        let result = cx.volume.save_losses().and(result);
        cx.check(result)
    }

    pub(crate) fn list_dead(&self) -> Listing {
        Listing::new(self.lanes.values().map(Lane::store))
    }

    /// Returns the next page of a listing, which is empty only at its end.
    pub(crate) fn read_dead(&mut self, rest: &mut Listing) -> Result<Page, StorageError> {
        while let Some(number) = rest.store() {
            let store = self.lanes.get_mut(&number).map(Lane::store_mut);
            let page = rest.read(&mut self.cx.volume, store)?;
            if !page.is_empty() {
                return Ok(page);
            }
        }
        Ok(Vec::new())
    }

    /// Retries or deletes those of the letters that are still here, and returns their number.
    pub(crate) fn settle_dead(
        &mut self,
        now: Instant,
        mut letters: Vec<DeadLetter>,
        revives: bool,
    ) -> Result<usize, StorageError> {
        self.schedule_save(now);
        letters.sort_by_key(|letter| (letter.store, letter.place));
        letters.dedup_by_key(|letter| (letter.store, letter.place, letter.id));
        let mut count = 0;
        for letters in letters.chunk_by(|a, b| a.store == b.store) {
            if let Some(lane) = self.lanes.get_mut(&letters[0].store) {
                count += lane.settle_dead(&mut self.cx, letters, revives)?;
            }
        }
        Ok(count)
    }

    pub(crate) fn poll_effect(&mut self) -> Option<Effect<T>> {
        self.cx.effects.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let lanes = self.lanes.values().filter(|_| self.is_delivering);
        let calls = lanes.map(|lane| lane.poll_timeout(self.cx.now));
        calls
            .chain([self.next_save, self.next_sync])
            .flatten()
            .min()
    }
}
