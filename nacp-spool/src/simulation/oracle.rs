//! Checks the specification against what a sender and its servers can see, and against the files after each start.
//!
//! It panics with the broken rule, followed by a colon.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nacp::AppId;
use nacp::internal::{KnownUser, Login};

use super::medium::Medium;
use crate::config::{Config, Overflow};
use crate::effect::Notice;
use crate::error::SendError;
use crate::log::{Contents, Load, stored_len};
use crate::record::{CallId, Destination, Record};
use crate::schedule::Verdict;
use crate::status::Status;

/// The method of most records. The others always fail, so their records may be passed, and this one's never are.
pub(super) const MAIN_METHOD: &str = "report";

/// What is known of one send. Its number is its index.
#[derive(Clone)]
struct Sent {
    record: Record,
    to: Destination,
    /// The login in which it was made, and who was logged in.
    login: Login,
    user: KnownUser,
    /// Whether its destination has named that user, before the login or the process ended.
    is_named: bool,
    confirmed: Option<Duration>,
    is_refused: bool,
    /// How many copies the spool may still send.
    copies: u32,
    has_attempt: bool,
    /// The start of the sender in which a handler last succeeded.
    succeeded: Option<u32>,
    is_deleted: bool,
    /// Whether a power cut may lose it, since it may not be synced.
    is_at_risk: bool,
    /// Whether it stays so, since its sync may have failed before a kill.
    is_in_doubt: bool,
    is_excused: bool,
}

impl Sent {
    fn may_run_as(&self, user: KnownUser) -> bool {
        match self.is_named {
            true => self.user == user || self.user == KnownUser::App,
            false => user == KnownUser::App,
        }
    }
}

/// What is known of one destination since the sender's start.
#[derive(Clone, Default)]
struct Lane {
    in_flight: BTreeSet<usize>,
    attempts_in_flight: usize,
    /// By the login of the records, since those of another one may wait.
    last_first_attempt: BTreeMap<Login, usize>,
    /// The failures since the last success: all, and those of records without an earlier attempt.
    failures: usize,
    first_failures: usize,
    probe: Option<usize>,
    blocker: Option<(usize, Login)>,
}

#[derive(Clone)]
pub(super) struct Oracle {
    config: Config,
    sent: Vec<Sent>,
    numbers: BTreeMap<CallId, usize>,
    lanes: BTreeMap<Destination, Lane>,
    first_attempts: BTreeSet<usize>,
    starts: u32,
    evicted: u64,
    loss_reports: u64,
    last_storage_error: Option<Duration>,
    has_had_power_cut: bool,
    pub(super) has_principals: bool,
    pub(super) has_lost_file: bool,
    pub(super) may_miss_a_loss: bool,
    /// Whether a failing disk has kept a tally that is too high.
    has_had_stale_tally: bool,
    /// A disk that refuses writes, or a damaged slot, lifts the bound on repeats. One that fails reads can change the order.
    pub(super) has_had_disk_fault: bool,
    pub(super) has_had_read_fault: bool,
    /// Whether a write of the tally may have been refused or destroyed (19.6.6).
    pub(super) may_have_lost_tally: bool,
    damaged: BTreeSet<usize>,
    pub(super) reached: BTreeSet<&'static str>,
}

impl Oracle {
    pub(super) fn new(config: Config) -> Self {
        Self {
            config,
            sent: Vec::new(),
            numbers: BTreeMap::new(),
            lanes: BTreeMap::new(),
            first_attempts: BTreeSet::new(),
            starts: 0,
            evicted: 0,
            loss_reports: 0,
            last_storage_error: None,
            has_had_power_cut: false,
            has_principals: false,
            has_lost_file: false,
            may_miss_a_loss: false,
            has_had_stale_tally: false,
            has_had_disk_fault: false,
            has_had_read_fault: false,
            may_have_lost_tally: false,
            damaged: BTreeSet::new(),
            reached: BTreeSet::new(),
        }
    }

    pub(super) fn number(&self, id: CallId) -> usize {
        *self.numbers.get(&id).expect("19.1.3 a call was never sent")
    }

    pub(super) fn stored_len(&self, number: usize) -> usize {
        stored_len(&self.sent[number].record.encode()) as usize
    }

    /// Returns whether the disk and the files have had no fault.
    pub(super) fn is_sound(&self) -> bool {
        !self.has_had_disk_fault && !self.has_had_read_fault && self.damaged.is_empty()
    }

    /// The user has asked to move or delete the records of a destination. Those that move follow the ones that are there.
    pub(super) fn hand_over(&mut self, from: &Destination, to: Option<&AppId>) {
        for sent in self.sent.iter_mut().filter(|it| it.to == *from) {
            (sent.is_deleted, sent.has_attempt) = (sent.is_deleted || to.is_none(), true);
            if let Some(to) = to {
                (sent.record.call.to, sent.to) = (Some(to.clone()), Destination::App(to.clone()));
            }
        }
    }

    pub(super) fn send(
        &mut self,
        record: Record,
        (login, user): (Login, KnownUser),
        is_named: bool,
    ) {
        self.numbers.insert(record.id, self.sent.len());
        self.sent.push(Sent {
            to: Destination::of(&record.call),
            record,
            // Without principals no record waits, so all keep one order.
            login: if self.has_principals {
                login
            } else {
                Login::default()
            },
            user,
            is_named,
            confirmed: None,
            is_refused: false,
            copies: 1,
            has_attempt: false,
            succeeded: None,
            is_deleted: false,
            is_at_risk: false,
            is_in_doubt: false,
            is_excused: false,
        });
    }

    /// A destination has named the user of a login.
    pub(super) fn confirm(&mut self, to: &Destination, login: Login) {
        for sent in self.sent.iter_mut().filter(|it| it.to == *to) {
            sent.is_named |= sent.login == login;
        }
    }

    /// The record that has blocked a destination, or is its probe, may now wait.
    pub(super) fn log_in(&mut self) {
        for lane in self.lanes.values_mut() {
            (lane.blocker, lane.probe) = (None, None);
        }
    }

    /// A call has reached a handler, which runs it as `user`.
    pub(super) fn arrive(&mut self, number: usize, user: KnownUser) {
        let sent = &self.sent[number];
        assert!(
            sent.may_run_as(user) || self.config.is_for_any_user,
            "19.7.3 a record runs as another user: {number}"
        );
    }

    /// Returns whether a record must be delivered while `user` is logged in.
    pub(super) fn is_due(&self, number: usize, user: KnownUser) -> bool {
        self.sent[number].may_run_as(user) || self.config.is_for_any_user
    }

    pub(super) fn settle(
        &mut self,
        now: Duration,
        number: usize,
        result: &Result<(), SendError>,
        status: &Status,
    ) {
        let (sent, config) = (&mut self.sent[number], &self.config);
        assert!(
            sent.confirmed.is_none() && !sent.is_refused,
            "19.1.1 a send settles twice: {number}"
        );
        match result {
            Ok(()) => {
                (sent.confirmed, sent.is_at_risk) = (Some(now), config.sync_interval.is_some())
            }
            Err(SendError::Storage(error)) => {
                assert!(
                    self.has_had_disk_fault,
                    "19.1.1 a sound disk fails: {error}"
                );
                self.reached
                    .extend(error.is_disk_full().then_some("a full disk"));
            }
            Err(error) => {
                let is_full = matches!(error, SendError::Full);
                assert!(
                    !is_full || config.overflow == Overflow::Refuse,
                    "19.4.2 a send is refused: {number}"
                );
                self.reached.extend(is_full.then_some("a refusal"));
                sent.is_refused = true;
            }
        }
        let own = status
            .destinations
            .iter()
            .rfind(|it| it.destination == sent.to);
        if let Some(own) = own.filter(|_| result.is_ok() && !self.has_had_read_fault) {
            let is_within = own.records + own.dead_letters <= config.max_records
                && own.bytes + own.dead_letter_bytes <= config.max_bytes;
            assert!(is_within, "19.4.1 a send exceeds a cap: {own:?}");
        }
    }

    pub(super) fn attempt(&mut self, record: &Record) {
        let number = self.number(record.id);
        let (sent, config) = (&mut self.sent[number], &self.config);
        assert!(*record == sent.record, "19.1.3 a call is altered: {number}");
        assert!(!sent.is_refused, "19.1.5 a refused call is sent: {number}");
        assert!(
            sent.copies > 0,
            "19.2.3 a call is repeated without a crash: {number}"
        );
        sent.copies -= 1;
        let lane = self.lanes.entry(sent.to.clone()).or_default();
        lane.in_flight.insert(number);
        lane.attempts_in_flight += 1;
        let is_within = lane.attempts_in_flight <= config.calls_in_flight();
        assert!(is_within, "19.2.2 the window is exceeded: {number}");
        if self.has_had_read_fault && !config.is_ordered {
            return sent.has_attempt = true;
        }
        if lane.first_failures >= 8 {
            assert!(
                lane.probe.replace(number).is_none(),
                "19.3.4 a probe is not alone: {number}"
            );
        }
        let can_vanish = config.overflow == Overflow::Evict || !self.damaged.is_empty();
        let login = sent.login;
        let blocker = lane.blocker.filter(|(_, of)| *of == login);
        if let Some((blocker, _)) = blocker.filter(|_| config.is_ordered && !can_vanish) {
            assert!(
                blocker == number,
                "19.2.4 a call passes a failed one: {number}"
            );
        }
        let keeps_order = |sent: &Sent| config.is_ordered || sent.record.call.name == MAIN_METHOD;
        if !std::mem::replace(&mut sent.has_attempt, true) && keeps_order(sent) {
            self.first_attempts.insert(number);
            let is_in_order = lane.last_first_attempt.get(&login) < Some(&number);
            assert!(is_in_order, "19.2.1 calls start out of order: {number}");
            // Any attempt during an outage may be a probe ahead.
            if lane.failures < 8 || config.is_ordered {
                lane.last_first_attempt.insert(login, number);
            }
            let is_untried = |it: &&Sent| {
                it.confirmed.is_some() && !it.has_attempt && !it.is_excused && keeps_order(it)
            };
            let to = &self.sent[number].to;
            let has_passed = self.sent[..number]
                .iter()
                .filter(is_untried)
                .any(|it| it.to == *to && it.login == login);
            if has_passed && !can_vanish {
                let is_probe = lane.failures >= 8 && !config.is_ordered;
                assert!(is_probe, "19.2.1 an untried call is passed: {number}");
                self.reached.insert("a probe ahead");
            }
        }
    }

    /// A handler has succeeded, whether or not the sender learns it.
    pub(super) fn handle(&mut self, number: usize) {
        let earlier = self.sent[number].succeeded.replace(self.starts);
        self.reached.extend(earlier.map(|_| "a repeat"));
    }

    pub(super) fn finish(&mut self, number: usize, verdict: Verdict) {
        let sent = &mut self.sent[number];
        let lane = self.lanes.get_mut(&sent.to).unwrap();
        lane.in_flight.remove(&number);
        lane.attempts_in_flight -= 1;
        lane.probe.take_if(|probe| *probe == number);
        let is_first = self.first_attempts.remove(&number);
        // A dead letter may fail to be stored, so its copy is counted until the notice.
        sent.copies += u32::from(verdict != Verdict::Delivered);
        lane.blocker = None;
        match verdict {
            Verdict::Delivered => (lane.failures, lane.first_failures, lane.probe) = (0, 0, None),
            Verdict::Dead => {
                (lane.failures, lane.first_failures, lane.probe) = (lane.failures + 1, 0, None)
            }
            Verdict::Interrupted
            | Verdict::Unreachable
            | Verdict::NoHeaders
            | Verdict::CutOff
            | Verdict::OtherUser => lane.blocker = Some((number, sent.login)),
            Verdict::Failed | Verdict::Unanswered => {
                lane.blocker = Some((number, sent.login));
                lane.failures += 1;
                lane.first_failures += usize::from(is_first);
            }
        }
        if verdict != Verdict::Delivered && sent.succeeded.is_some() {
            // Its repeat is not the crash's doing.
            sent.succeeded = Some(0);
        }
    }

    pub(super) fn notice(&mut self, now: Duration, notice: &Notice) {
        let may_tear = self.has_had_disk_fault || self.starts > 1 || !self.damaged.is_empty();
        let situation = match notice {
            Notice::Evicted(count) => {
                assert!(
                    self.config.overflow == Overflow::Evict,
                    "19.4.2 a record is evicted: {count}"
                );
                self.evicted += count;
                "an eviction"
            }
            Notice::Damaged(count) => {
                let may_be =
                    self.has_had_power_cut || self.has_had_stale_tally || !self.damaged.is_empty();
                assert!(
                    may_be,
                    "19.6.3 an intact record is reported as damaged: {count}"
                );
                self.loss_reports += 1;
                "a damaged record"
            }
            Notice::Torn(count) => {
                assert!(
                    may_tear,
                    "19.6.1 an intact end is reported as torn: {count}"
                );
                self.loss_reports += 1;
                "a torn end"
            }
            Notice::DeadLetter(id, _) => {
                let number = self.number(*id);
                self.sent[number].copies -= 1;
                "a dead letter"
            }
            Notice::Full if self.config.overflow == Overflow::Wait => "a wait for room",
            Notice::Waiting(_) => "a wait for a user",
            Notice::Storage(_) => return self.last_storage_error = Some(now),
            Notice::Full | Notice::Retrying(_) => return,
        };
        self.reached.insert(situation);
    }

    /// The user has asked to retry or delete a dead letter.
    pub(super) fn settle_dead(&mut self, id: CallId, revives: bool) {
        let number = self.number(id);
        self.sent[number].copies += u32::from(revives);
        self.sent[number].is_deleted |= !revives;
        self.reached.insert(if revives {
            "a retried letter"
        } else {
            "a deleted letter"
        });
    }

    pub(super) fn damage(&mut self, number: usize) {
        self.damaged.insert(number);
    }

    /// The engine has done all that was due at `now`.
    pub(super) fn end_turn(&mut self, now: Duration) {
        let Some(interval) = self.config.sync_interval else {
            return;
        };
        for sent in self
            .sent
            .iter_mut()
            .filter(|it| it.is_at_risk && !it.is_in_doubt)
        {
            // A failed sync is repeated after the interval, and that of a killed process's files after a second.
            let delay = interval.max(Duration::from_secs(1));
            let failed = self.last_storage_error.map(|at| at + delay);
            sent.is_at_risk = sent.confirmed.map(|at| at + interval).max(failed) > Some(now);
        }
    }

    pub(super) fn stop(&mut self, is_power_cut: bool) {
        self.has_had_power_cut |= is_power_cut;
        for sent in self.sent.iter_mut().filter(|it| it.is_at_risk) {
            sent.is_in_doubt |= self.has_had_disk_fault && !is_power_cut;
            sent.is_excused |= is_power_cut;
        }
        self.lanes.clear();
        self.first_attempts.clear();
    }

    /// Compares the files with what must be in them. Returns the numbers of the waiting records.
    pub(super) fn audit(&mut self, medium: &Medium) -> Vec<usize> {
        let [waiting, dead] = self.read(medium);
        let (mut repeats, mut missing) = (BTreeMap::<_, usize>::new(), Vec::new());
        for (number, sent) in self.sent.iter_mut().enumerate() {
            sent.copies = waiting.iter().filter(|it| **it == number).count() as u32;
            let stored = sent.copies as usize + dead.iter().filter(|it| **it == number).count();
            self.reached.extend((stored > 1).then_some("two copies"));
            if sent.succeeded == Some(self.starts) && sent.copies > 0 {
                *repeats.entry(&sent.to).or_default() += 1;
            }
            if sent.confirmed.is_none() || stored > 0 || sent.succeeded.is_some() || sent.is_deleted
            {
                // What has survived a power cut is on the disk.
                sent.is_excused = false;
            } else if sent.is_excused {
                self.reached.insert("a loss within the interval");
            } else if !self.damaged.contains(&number) {
                missing.push(number);
            }
        }
        assert!(
            missing.len() as u64 <= self.evicted,
            "19.1.4 a confirmed record is lost: {missing:?}"
        );
        let limit = if self.config.is_ordered {
            1
        } else {
            4 * self.config.window
        };
        let is_bounded = repeats.values().all(|count| *count <= limit);
        assert!(
            is_bounded || self.has_had_disk_fault,
            "19.2.3 too many calls are repeated: {repeats:?}"
        );
        waiting
    }

    pub(super) fn start(&mut self, may_miss_a_slot: bool) {
        self.starts += 1;
        if may_miss_a_slot {
            self.has_had_disk_fault = true;
            // Removed records can then return, also those that a compaction has copied.
            (self.sent.iter_mut()).for_each(|sent| sent.copies = u32::MAX / 2);
        }
    }

    /// Notes an open at which a bad sector hides the marker's newer slot, and the older one has a higher tally (19.6.6).
    pub(super) fn check_marker(&mut self, medium: &Medium, bad_byte: usize) {
        let tally = |bad_byte| {
            let copy = medium.copy();
            copy.state().faults.bad_byte = bad_byte;
            let loaded = Contents::load(Box::new(copy), &self.config, 0);
            loaded.map_or(0, |it| it.volume.saved_tally())
        };
        if tally(Some(bad_byte)) > tally(None) {
            (self.may_have_lost_tally, self.has_had_stale_tally) = (true, true);
        }
    }

    pub(super) fn read(&mut self, medium: &Medium) -> [Vec<usize>; 2] {
        let loaded = Contents::load(Box::new(medium.copy()), &self.config, 0);
        let Contents {
            mut volume,
            stores,
            vanished,
        } = loaded.expect("19.6.1 the spool does not open");
        let may_be = self.has_lost_file || self.may_have_lost_tally || !self.damaged.is_empty();
        assert!(
            vanished == 0 || may_be,
            "19.6.6 the tally is too high: by {vanished}"
        );
        self.has_had_stale_tally |= vanished > 0 && self.may_have_lost_tally;
        let mut found = [Vec::new(), Vec::new()];
        for (_, mut store) in stores {
            for (queue, found) in [&mut store.calls, &mut store.dead]
                .into_iter()
                .zip(&mut found)
            {
                let all = queue.read(&mut volume, queue.span(), Load::records(u64::MAX));
                for entry in all.unwrap().entries {
                    self.reached
                        .extend(entry.record.was_moved.then_some("a compaction"));
                    found.push(self.number(entry.record.id));
                }
            }
        }
        found
    }

    /// Checks, once everything has been delivered, that a damaged record was not lost in silence.
    pub(super) fn check_reports(&self) {
        let is_lost = |sent: &Sent| {
            sent.confirmed.is_some() && !sent.has_attempt && !sent.is_excused && !sent.is_at_risk
        };
        let lost = self.damaged.iter().filter(|it| is_lost(&self.sent[**it]));
        let is_reported = self.loss_reports + self.evicted > 0;
        assert!(
            is_reported || self.may_miss_a_loss || lost.count() == 0,
            "19.6.2 damage is not reported: {:?}",
            self.damaged
        );
    }
}
