//! One destination: its store, its schedule, and the sends that wait for room.

mod admission;
mod users;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp::internal::Login;

use self::admission::Admission;
use crate::config::Config;
use crate::dead_letter::DeadLetter;
use crate::effect::{Attempt, AttemptKey, Effect, Notice, Outcome, Ticket};
use crate::error::StorageError;
use crate::log::{Entry, Load, Place, Store, Volume};
use crate::owner::{Logins, Owner};
use crate::record::Destination;
use crate::schedule::{Congestion, Queued, Schedule, Verdict};
use crate::status::DestinationStatus;

/// The pause after a read has failed.
const READ_DELAY: Duration = Duration::from_secs(1);

/// After reading so many bytes of records that it does not send, a lane pauses, so that a long search holds up no send.
const MAX_PASSED: u64 = 1 << 20;
const SEARCH_DELAY: Duration = Duration::from_millis(10);

/// What is stored of an error once the errors take a quarter of the cap.
const SHORT_ERROR: usize = 32;

/// The most steps of one save towards files that fit the cap.
const MAX_COMPACTIONS: usize = 64;

/// What the lanes share.
pub(crate) struct Context<T> {
    pub(crate) now: Instant,
    pub(crate) config: Config,
    pub(crate) volume: Volume,
    pub(crate) logins: Box<dyn Logins>,
    pub(crate) effects: VecDeque<Effect<T>>,
    pub(crate) congestion: Congestion,
    /// Whether a gateway has been online. Only a call finds out that an app has appeared behind one.
    pub(crate) has_gateway: bool,
}

impl<T> Context<T> {
    pub(crate) fn notify(&mut self, destination: Option<&Destination>, notice: Notice) {
        let losses = &mut self.volume.losses;
        if let Notice::Evicted(count) = notice {
            losses.evicted = losses.evicted.saturating_add(count);
        } else if let Notice::Damaged(count) = notice {
            losses.damaged = losses.damaged.saturating_add(count);
        }
        if !matches!(
            notice,
            Notice::Evicted(0) | Notice::Damaged(0) | Notice::Torn(0) | Notice::Waiting(0)
        ) {
            (self.effects).push_back(Effect::Notify(destination.cloned(), notice));
        }
    }

    /// Reports a failure of the disk, and passes the result on.
    pub(crate) fn check<R>(&mut self, result: Result<R, StorageError>) -> Result<R, StorageError> {
        result.inspect_err(|error| self.notify(None, Notice::Storage(error.clone())))
    }
}

/// How hard a save tries to free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Space {
    /// An empty queue keeps its last file.
    Plenty,
    Tight,
    /// The last file is also replaced if that frees space.
    Full,
}

pub(crate) struct Lane<T> {
    destination: Destination,
    store: Store,
    schedule: Schedule,
    admission: Admission<T>,
    /// The calls that have failed for good. They stay in flight until their dead letters are stored, which share a sync.
    condemned: Vec<(Place, Arc<str>)>,
    last_error: Option<Arc<str>>,
    next_read: Option<Instant>,
    /// The login in which it has last looked for pending owners.
    login: Option<Login>,
}

impl<T: Ticket> Lane<T> {
    pub(crate) fn new(destination: Destination, store: Store, config: &Config) -> Self {
        Self {
            destination,
            schedule: Schedule::new(config, &store.calls),
            store,
            admission: Admission::new(),
            condemned: Vec::new(),
            last_error: None,
            next_read: None,
            login: None,
        }
    }

    pub(crate) const fn destination(&self) -> &Destination {
        &self.destination
    }

    pub(crate) const fn store(&self) -> &Store {
        &self.store
    }

    pub(crate) const fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    pub(crate) fn is_unused(&self) -> bool {
        !self.store.has_files() && !self.schedule.has_flights() && self.admission.is_empty()
    }

    pub(crate) fn has_waiting_sends(&self) -> bool {
        !self.admission.is_empty()
    }

    pub(crate) fn status(&self) -> Option<DestinationStatus> {
        Some(DestinationStatus {
            cut_off: self.schedule.cut_off(&self.store.calls),
            ..DestinationStatus::new(&self.destination, &self.store, self.last_error.as_ref())?
        })
    }

    pub(crate) fn handle_send(&mut self, owner: Owner, body: Vec<u8>, ticket: T) {
        if let Owner::Pending(_) = owner {
            self.expect_pending();
        }
        self.admission.push(owner, body, ticket);
    }

    pub(crate) fn handle_online(&mut self) {
        self.schedule.handle_online();
    }

    pub(crate) fn handle_queued(&mut self, queued: Queued) {
        self.schedule.handle_queued(queued);
    }

    pub(crate) fn handle_cut(&mut self, cx: &mut Context<T>, key: AttemptKey) {
        if self.schedule.handle_cut(key.place) {
            cx.effects.push_back(Effect::Cancel(key));
        }
    }

    pub(crate) fn handle_outcome(&mut self, cx: &mut Context<T>, outcome: Outcome) {
        let (place, mut verdict) = (outcome.key.place, outcome.verdict);
        if verdict.is_outage() && self.store.calls.waits(place) {
            // An outage would recall and delay the present user's calls.
            verdict = Verdict::OtherUser;
        } else if verdict == Verdict::Delivered {
            let len = self.schedule.len_in_flight(place).unwrap_or_default();
            self.store.calls.remove(place, len);
            self.last_error = None;
        } else if let Some(error) = outcome.error {
            self.last_error = Some(Arc::clone(&error));
            if verdict == Verdict::Dead {
                return self.condemned.push((place, error));
            }
            cx.notify(Some(&self.destination), Notice::Retrying(error));
        }
        if self.finish(cx, place, verdict) {
            cx.effects.push_back(Effect::Recall(self.store.number()));
        }
    }

    fn finish(&mut self, cx: &mut Context<T>, place: Place, verdict: Verdict) -> bool {
        let is_announced = self.destination.app().is_some() && !cx.has_gateway;
        self.schedule
            .finish(cx.now, (place, verdict), is_announced, &mut cx.congestion)
    }

    /// Stores the dead letters. A record whose letter cannot be stored is retried, like any other that has failed.
    pub(crate) fn bury(&mut self, cx: &mut Context<T>) {
        if self.condemned.is_empty() {
            return;
        }
        let mut room = (cx.config.max_bytes / 4).saturating_sub(self.store.error_bytes());
        let mut condemned = std::mem::take(&mut self.condemned);
        condemned.sort_unstable_by_key(|(place, _)| *place);
        let mut entries = Vec::new();
        for (place, error) in &condemned {
            let read = (self.store.calls).read(&mut cx.volume, place.alone(), Load::ONE);
            for mut entry in cx.check(read).into_iter().flat_map(|batch| batch.entries) {
                let len = if room > 0 {
                    error.len()
                } else {
                    error.floor_char_boundary(SHORT_ERROR)
                };
                room = room.saturating_sub(len as u64);
                entry.record.error = Some(error[..len].to_owned());
                entries.push(entry);
            }
        }
        let buried = self.store.bury(&mut cx.volume, &entries);
        drop(cx.check(buried));
        for Entry { place, record, .. } in entries {
            if !self.store.calls.contains(place) {
                let notice = Notice::DeadLetter(record.id, record.error.unwrap_or_default().into());
                cx.notify(Some(&self.destination), notice);
            }
        }
        for (place, _) in condemned {
            let verdict = match self.store.calls.contains(place) {
                true => Verdict::Failed,
                false => Verdict::Dead,
            };
            self.finish(cx, place, verdict);
        }
    }

    /// Stores the sends that the caps admit. Returns the result of the last write, if there was one.
    pub(crate) fn admit(&mut self, cx: &mut Context<T>) -> Option<Result<(), StorageError>> {
        self.admission.run(cx, &self.destination, &mut self.store)
    }

    pub(crate) fn close(&mut self, cx: &mut Context<T>) -> Result<(), StorageError> {
        self.admission.close(cx);
        self.report_damage(cx);
        self.store.close(&mut cx.volume)
    }

    /// Fills the window.
    pub(crate) fn start_calls(&mut self, cx: &mut Context<T>) {
        self.schedule.begin_turn(&self.store.calls);
        if self.next_read.is_none_or(|at| at <= cx.now) {
            let started = self.try_start_calls(cx);
            let pause = cx.check(started).unwrap_or(Some(READ_DELAY));
            self.next_read = pause.map(|pause| cx.now + pause);
        }
        if self.schedule.begin_inquiry(cx.now) {
            let inquiry = Effect::Inquire(self.store.number(), self.destination.clone());
            cx.effects.push_back(inquiry);
        }
        self.report_damage(cx);
    }

    fn report_damage(&mut self, cx: &mut Context<T>) {
        let damaged = self.store.take_damaged();
        cx.notify(Some(&self.destination), Notice::Damaged(damaged));
    }

    /// Returns the pause after which it must continue, if it has not finished.
    fn try_start_calls(&mut self, cx: &mut Context<T>) -> Result<Option<Duration>, StorageError> {
        let mut passed = 0;
        while let Some(pick) = self.schedule.pick(cx.now, &self.store.calls) {
            if self.store.calls.unsaved_removals() > cx.config.unsaved_removals() {
                // Delivery continues even if this fails, since it is what frees a full disk and rescues a failing one.
                let saved = self.store.calls.save(&mut cx.volume, true);
                drop(cx.check(saved));
            }
            let batch =
                (self.store.calls).read_sendable(&mut cx.volume, pick.span.clone(), pick.limit)?;
            if let Some(error) = batch.unreadable {
                if cx.config.is_ordered {
                    return Err(error);
                }
                cx.notify(None, Notice::Storage(error));
                self.schedule.handle_unreadable(cx.now);
            }
            for entry in batch.entries {
                let timeout = entry.record.call.timeout.unwrap_or(cx.config.timeout);
                if (self.schedule).start(cx.now, &pick, &entry, timeout, cx.volume.random()) {
                    cx.effects.push_back(self.attempt(entry, &cx.config));
                } else {
                    passed += u64::from(entry.len);
                }
            }
            self.schedule.consume(cx.now, &pick, batch.next);
            if passed >= MAX_PASSED {
                return Ok(Some(SEARCH_DELAY));
            }
        }
        Ok(None)
    }

    fn attempt(&self, entry: Entry, config: &Config) -> Effect<T> {
        let (place, len) = (entry.place, entry.len);
        let (lane, id, mut call) = (self.store.number(), entry.record.id, entry.record.call);
        let login = entry.owner.login().filter(|_| !config.is_for_any_user);
        let failures = self.schedule.failures_in_flight(place);
        (call.timeout).get_or_insert_with(|| config.timeout_for(len, failures));
        let key = AttemptKey { lane, place };
        Effect::Call(Attempt {
            key,
            id,
            call,
            login,
        })
    }

    pub(crate) fn save(&mut self, cx: &mut Context<T>, space: Space) -> Result<(), StorageError> {
        self.report_damage(cx);
        self.store.save(&mut cx.volume, space == Space::Plenty)
    }

    /// Frees the segment that the fewest failing records hold, and further ones while the files exceed the cap by a quarter. Returns
    /// whether there may be more to free.
    ///
    /// A crash repeats what is being moved, so the removals must be saved, and their limit applies.
    pub(crate) fn compact(
        &mut self,
        cx: &mut Context<T>,
        space: Space,
    ) -> Result<bool, StorageError> {
        let most = cx.config.max_bytes.saturating_add(cx.config.max_bytes / 4);
        for step in 0..MAX_COMPACTIONS {
            let is_oversized = self.store.file_bytes() > most;
            if step > 0 && !is_oversized {
                break;
            }
            let is_needed = is_oversized || space == Space::Full;
            let eighths = if is_oversized { 7 } else { 2 };
            let sparse = (self
                .store
                .calls
                .sparse_segments(eighths, space == Space::Full))
            .filter(|(segment, _)| self.schedule.has_only_chronic(segment))
            // A move would change the order of a user's records.
            .filter(|(segment, _)| is_needed || !self.store.calls.waits(segment.start));
            let Some((segment, _)) = sparse.min_by_key(|(_, bytes)| *bytes) else {
                return Ok(step > 0);
            };
            let moved = (self.store).compact(&mut cx.volume, segment, cx.config.unsaved_removals());
            let saved = self.save(cx, space);
            moved.and(saved)?;
        }
        Ok(true)
    }

    /// Retries or deletes those of the letters that are still here, and makes that durable. Returns their number.
    pub(crate) fn settle_dead(
        &mut self,
        cx: &mut Context<T>,
        letters: &[DeadLetter],
        revives: bool,
    ) -> Result<usize, StorageError> {
        // On a full disk, each segment that is deleted makes room for the copies of the next.
        let segments = letters.chunk_by(|a, b| a.place.shares_segment_with(b.place));
        segments
            .map(|letters| self.settle_segment(cx, letters, revives))
            .sum()
    }

    fn settle_segment(
        &mut self,
        cx: &mut Context<T>,
        letters: &[DeadLetter],
        revives: bool,
    ) -> Result<usize, StorageError> {
        let mut entries = Vec::new();
        for letter in letters {
            let batch = (self.store.dead).read(&mut cx.volume, letter.place.alone(), Load::ONE)?;
            batch.unreadable.map_or(Ok(()), Err)?;
            entries.extend((batch.entries.into_iter()).filter(|it| it.record.id == letter.id));
        }
        let count = entries.len();
        if revives {
            match self.store.revive(&mut cx.volume, &mut entries) {
                // Delivered records may hold the space.
                Err(error) if error.is_disk_full() => {
                    self.save(cx, Space::Full)?;
                    entries.retain(|entry| self.store.dead.contains(entry.place));
                    self.store.revive(&mut cx.volume, &mut entries)?;
                }
                revived => revived?,
            }
        } else {
            for entry in &entries {
                self.store.dead.remove(entry.place, entry.len);
            }
        }
        self.store.dead.save(&mut cx.volume, false)?;
        Ok(count)
    }

    pub(crate) fn poll_timeout(&self, now: Instant) -> Option<Instant> {
        let has_records = self.store.calls.load().records > 0;
        let deadline = self.next_read.or_else(|| self.schedule.poll_timeout(now));
        deadline.filter(|_| has_records)
    }
}
