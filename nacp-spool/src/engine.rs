//! The spool's rules, without tasks, clocks or sockets. It reaches files only through [`Disk`], and the app through [`Logins`].
//!
//! The `handle_*` methods only change memory. [`Engine::advance`] then does what they have made due, so that they share its syncs.

mod lanes;
mod managing;

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::time::{Duration, Instant};

use nacp::AppId;

use self::lanes::Lanes;
use crate::config::Config;
use crate::disk::Disk;
use crate::effect::{AttemptKey, Effect, Notice, Outcome, Ticket};
use crate::error::{OpenErrorKind, SendError, StorageError};
use crate::lane::{Context, Lane, Space};
use crate::log::{Contents, MAX_RECORD_BYTES, Store, stored_len};
use crate::owner::{Logins, Owner};
use crate::record::Destination;
use crate::schedule::{Congestion, Queued, Verdict};
use crate::status::Changes;

/// Removals are saved this long after the first, unless there are many. So a steady sender writes one more page each second.
const SAVE_DELAY: Duration = Duration::from_secs(1);

/// New records enter the tally this long after the first. Most are delivered by then, and cost no write of it.
const TALLY_DELAY: Duration = Duration::from_secs(5);

/// With more destinations than this, an empty one keeps no file.
const KEPT_OPEN: usize = 8;

pub(crate) struct Engine<T> {
    cx: Context<T>,
    lanes: Lanes<T>,
    /// The lanes with records that are confirmed but not synced.
    unsynced: BTreeSet<u64>,
    next_save: Option<Instant>,
    next_sync: Option<Instant>,
    next_tally: Option<Instant>,
    /// Whether the last send has found the disk full.
    is_disk_full: bool,
    has_new_sends: bool,
    is_delivering: bool,
}

impl<T: Ticket> Engine<T> {
    pub(crate) fn open(
        now: Instant,
        disk: Box<dyn Disk>,
        logins: Box<dyn Logins>,
        config: Config,
        seed: u64,
    ) -> Result<Self, OpenErrorKind> {
        let Contents {
            mut volume,
            mut stores,
            vanished,
        } = Contents::load(disk, &config, seed)?;
        let has_lost_marker = !volume.has_marker() && (volume.has_reserve() || !stores.is_empty());
        let doubt = if has_lost_marker {
            Some("the spool's marker is missing, so records may have been deleted with it")
        } else {
            (volume.is_marker_uncertain()).then_some(
                "the spool's marker has a bad sector, so its counts of lost records may be wrong",
            )
        };
        volume.claim()?;
        (stores.iter_mut()).for_each(|(_, store)| store.raise_tally(&mut volume));
        let mut this = Self {
            cx: Context {
                now,
                config,
                volume,
                logins,
                effects: VecDeque::new(),
                congestion: Congestion::default(),
                has_gateway: false,
            },
            lanes: Lanes::new(),
            unsynced: BTreeSet::new(),
            // What a killed process has written is synced at once.
            next_save: Some(now),
            next_sync: None,
            next_tally: (!stores.is_empty()).then(|| now + SAVE_DELAY),
            is_disk_full: false,
            has_new_sends: false,
            is_delivering: true,
        };
        if let Some(doubt) = doubt {
            let error = StorageError::of(io::Error::other(doubt));
            this.cx.notify(None, Notice::Storage(error));
        }
        this.cx.notify(None, Notice::Damaged(vanished));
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
            Some(destination) => drop(self.lanes.insert(Lane::new(destination, store, &cx.config))),
            None => {
                let deleted = store.save(&mut cx.volume, false);
                drop(cx.check(deleted));
            }
        }
        Ok(())
    }

    /// Returns the number of a destination's lane, which it creates if there is none.
    fn open_lane(&mut self, to: Destination) -> Result<u64, StorageError> {
        if let Some(number) = self.lanes.number_of(&to) {
            return Ok(number);
        }
        let store = Store::new(&mut self.cx.volume)?;
        Ok(self.lanes.insert(Lane::new(to, store, &self.cx.config)))
    }

    pub(crate) fn take_changes(&mut self) -> Changes {
        Changes {
            losses: self.cx.volume.losses,
            destinations: self.lanes.take_changes(),
        }
    }

    /// Computes what the changes must add up to.
    #[cfg(test)]
    pub(crate) fn status(&self) -> crate::Status {
        let mut status = crate::Status::new(self.cx.volume.losses);
        self.lanes.iter().for_each(|lane| status.add(lane.status()));
        status
    }

    /// Takes an encoded record. Its ticket is settled exactly once, unless it is cancelled.
    pub(crate) fn handle_send(
        &mut self,
        now: Instant,
        (to, mut owner): (Destination, Owner),
        body: Vec<u8>,
        ticket: T,
    ) {
        self.schedule_save(now);
        self.has_new_sends = true;
        if self.cx.config.is_for_any_user {
            owner = Owner::Anybody;
        }
        match self.lane_for(to, stored_len(&body)) {
            Ok(lane) => lane.handle_send(owner, body, ticket),
            Err(error) => (self.cx.effects).push_back(Effect::Settle(ticket, Err(error))),
        }
    }

    fn lane_for(&mut self, to: Destination, bytes: u64) -> Result<&mut Lane<T>, SendError> {
        let limit = self.cx.config.max_bytes.min(MAX_RECORD_BYTES);
        if bytes > limit {
            return Err(SendError::TooLarge { bytes, limit });
        } else if self.lanes.len() >= Config::MAX_DESTINATIONS
            && self.lanes.number_of(&to).is_none()
        {
            return Err(SendError::TooManyDestinations);
        }
        let number = self.open_lane(to)?;
        self.lanes.touch(number).ok_or(SendError::Closed)
    }

    /// A send has been cancelled, so a smaller one behind it may fit.
    pub(crate) fn handle_cancelled(&mut self) {
        for number in self.lanes.select(Lane::has_waiting_sends) {
            self.lanes.touch(number);
        }
    }

    pub(crate) fn handle_outcome(&mut self, now: Instant, outcome: Outcome) {
        self.schedule_save(now);
        if outcome.verdict == Verdict::Dead {
            self.schedule_tally();
        }
        if let Some(lane) = self.lanes.touch(outcome.key.lane) {
            if outcome.verdict.is_outage() && lane.follow_user(&mut self.cx) {
                self.next_save = Some(now);
            }
            lane.handle_outcome(&mut self.cx, outcome);
        }
    }

    /// Takes the answer to an [`Effect::Inquire`].
    pub(crate) fn handle_queued(&mut self, lane: u64, queued: Queued) {
        if let Some(lane) = self.lanes.activate(lane) {
            lane.handle_queued(queued);
        }
    }

    /// A connection has ended while this call was its oldest unacknowledged message.
    pub(crate) fn handle_cut(&mut self, key: AttemptKey) {
        if let Some(lane) = self.lanes.get_mut(key.lane) {
            lane.handle_cut(&mut self.cx, key);
        }
    }

    /// Ends the backoff of the destinations that `app` may be.
    pub(crate) fn handle_online(&mut self, app: &AppId, is_gateway: bool) {
        self.cx.has_gateway |= is_gateway;
        let may_be =
            |lane: &Lane<T>| is_gateway || lane.destination().app().is_none_or(|to| to == app);
        for number in self.lanes.select(may_be) {
            self.lanes
                .activate(number)
                .into_iter()
                .for_each(Lane::handle_online);
        }
    }

    /// Starts no more calls. Sends are still stored.
    pub(crate) fn stop_delivering(&mut self) {
        self.is_delivering = false;
        // The last turn stores the owners that have become known.
        for number in self.lanes.select(|_| true) {
            self.lanes.activate(number);
        }
    }

    fn schedule_save(&mut self, now: Instant) {
        self.cx.now = now;
        self.next_save.get_or_insert(now + SAVE_DELAY);
    }

    /// Records have been appended to a queue.
    fn schedule_tally(&mut self) {
        self.next_tally.get_or_insert(self.cx.now + TALLY_DELAY);
    }

    /// Does everything that is due. It blocks on the disk.
    pub(crate) fn advance(&mut self, now: Instant) {
        self.cx.now = now;
        self.lanes.begin_turn(now);
        self.follow_users();
        self.lanes.for_each_active(|lane| lane.bury(&mut self.cx));
        if self.next_save.is_some_and(|at| at <= now) {
            drop(self.save());
        } else if self.is_disk_full && self.has_new_sends {
            // Delivered records may hold the space that these need. What fails here is reported by the next save.
            for number in self.lanes.unsaved.clone() {
                let lane = self.lanes.activate(number);
                drop(lane.map(|lane| lane.save(&mut self.cx, Space::Full)));
            }
        }
        self.has_new_sends = false;
        // A read that finds damage makes room for sends that wait.
        loop {
            self.admit();
            let losses = self.cx.volume.losses;
            if self.is_delivering {
                self.lanes
                    .for_each_active(|lane| lane.start_calls(&mut self.cx));
            }
            if self.cx.volume.losses == losses {
                break;
            }
            self.lanes.touch_active();
            self.schedule_save(now);
        }
        self.sync_if_due();
        self.tally_if_due();
        self.lanes.end_turn(now);
    }

    /// An owner is saved at once, since a crash would leave its records without one.
    fn follow_users(&mut self) {
        let mut must_save = false;
        (self.lanes).for_each_active(|lane| must_save |= lane.follow_user(&mut self.cx));
        if must_save {
            self.lanes.touch_active();
            self.next_save = Some(self.cx.now);
        }
    }

    fn admit(&mut self) {
        let mut written = Vec::new();
        self.lanes.for_each_active(|lane| {
            if let Some(result) = lane.admit(&mut self.cx) {
                self.is_disk_full = result.is_err_and(|error| error.is_disk_full());
                written.push(lane.store().number());
            }
        });
        for number in written {
            self.lanes.touch(number);
            self.unsynced
                .extend(self.cx.config.sync_interval.map(|_| number));
            self.schedule_save(self.cx.now);
            self.schedule_tally();
        }
    }

    fn sync_if_due(&mut self) {
        let (now, Some(interval)) = (self.cx.now, self.cx.config.sync_interval) else {
            return;
        };
        if self.next_sync.take_if(|at| *at <= now).is_some() {
            self.unsynced.retain(|number| {
                self.lanes.get_mut(*number).is_some_and(|lane| {
                    let calls = &mut lane.store_mut().calls;
                    let synced = calls.sync(&mut self.cx.volume);
                    drop(self.cx.check(synced));
                    calls.has_unsynced_records()
                })
            });
        }
        if !self.unsynced.is_empty() {
            self.next_sync.get_or_insert(now + interval);
        }
    }

    fn tally_if_due(&mut self) {
        if self.next_tally.take_if(|at| *at <= self.cx.now).is_none() {
            return;
        }
        self.raise_tally();
        self.schedule_save(self.cx.now);
        self.next_tally = (!self.unsynced.is_empty()).then(|| self.cx.now + TALLY_DELAY);
    }

    fn raise_tally(&mut self) {
        for store in self.lanes.stores_mut() {
            store.raise_tally(&mut self.cx.volume);
        }
    }

    /// Makes the removals durable, and frees space. What fails is reported, and repeated after a delay.
    pub(crate) fn save(&mut self) -> Result<(), StorageError> {
        let space = match self.is_disk_full {
            true => Space::Full,
            false if self.lanes.len() > KEPT_OPEN => Space::Tight,
            false => Space::Plenty,
        };
        if space == Space::Full {
            let all = self.lanes.select(|_| true);
            self.lanes.unsaved.extend(all);
        }
        let (cx, mut result, mut has_compacted) = (&mut self.cx, Ok(()), false);
        let numbers = std::mem::take(&mut self.lanes.unsaved);
        // So the lanes share one write of the tally.
        for number in &numbers {
            if let Some(lane) = self.lanes.get_mut(*number) {
                lane.store_mut().lower_tally(&mut cx.volume);
            }
        }
        for number in numbers {
            let Some(lane) = self.lanes.activate(number) else {
                continue;
            };
            let compacted = lane.save(cx, space).and_then(|()| lane.compact(cx, space));
            // An empty lane keeps its file only while there is space.
            let is_finished = matches!(compacted, Ok(false)) && lane.store().load().records > 0;
            if lane.is_unused() && compacted.is_ok() {
                self.lanes.remove(number);
            } else if !is_finished {
                self.lanes.unsaved.insert(number);
            }
            match compacted {
                Ok(has_more) => has_compacted |= has_more,
                Err(error) => result = Err(error),
            }
        }
        let result = cx.volume.save_marker().and(result);
        self.next_save = (result.is_err() || has_compacted).then(|| cx.now + SAVE_DELAY);
        if has_compacted {
            self.schedule_tally();
        }
        self.cx.check(result)
    }

    /// Fails the sends that wait for room, and makes everything else durable.
    pub(crate) fn close(&mut self) -> Result<(), StorageError> {
        let mut result = Ok(());
        for number in self.lanes.select(|_| true) {
            if let Some(lane) = self.lanes.activate(number) {
                result = lane.close(&mut self.cx).and(result);
            }
        }
        self.raise_tally();
        let result = self.cx.volume.save_marker().and(result);
        self.cx.check(result)
    }

    pub(crate) fn poll_effect(&mut self) -> Option<Effect<T>> {
        self.cx.effects.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let calls = self.lanes.poll_timeout().filter(|_| self.is_delivering);
        [calls, self.next_save, self.next_sync, self.next_tally]
            .into_iter()
            .flatten()
            .min()
    }
}
