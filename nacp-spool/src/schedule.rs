//! Decides which records of one destination are sent, and when (specification, 19.2 and 19.3). It sees only their places.

mod cut_off;
mod health;
mod methods;
mod pacing;
mod retries;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nacp::proto::Text;

pub(crate) use self::cut_off::MIN_LEN as MIN_CUT_OFF_LEN;
pub(crate) use self::pacing::{Congestion, Queued};

use self::cut_off::CutOff;
use self::health::Health;
use self::methods::Methods;
use self::pacing::{Departure, Pacer};
use self::retries::Retries;
use crate::config::Config;
use crate::log::{Entry, Load, Place, Queue, Span};
use crate::random::Random;

/// The window until a response shows how fast the destination is. It is also all that an absent one takes in memory.
const FIRST_WINDOW: usize = 4;

/// So one call that hangs leaves room for another.
const MIN_WINDOW: usize = 2;

/// What a search for another method reads at a time.
const SCOUTED: Load = Load {
    records: 256,
    bytes: 256 << 10,
};

/// How an attempt has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Delivered,
    /// No retry can help.
    Dead,
    /// The destination responded with another error.
    Failed,
    /// There was no response. The record may be the cause, as when its handler hangs or crashes the server.
    Unanswered,
    /// There was no response, and the destination's link is not online. Or the call was recalled.
    Interrupted,
    /// The call never left, because the destination is not online.
    Unreachable,
    /// The call was not made, because the user's header function failed.
    NoHeaders,
    /// The call was cancelled, because its connections kept ending before it had crossed.
    CutOff,
    /// The call was interrupted, and its record waits for another user.
    OtherUser,
}

impl Verdict {
    pub(crate) const fn is_outage(self) -> bool {
        matches!(self, Self::Interrupted | Self::Unreachable)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    /// The oldest record that has failed at most once. After an outage, these restore the order.
    Returned,
    /// The record that has failed more often, and whose timer expired first.
    Suspect,
    /// The oldest records that have had no attempt.
    Fresh,
    /// The failed records that have no timer.
    Sweep,
    /// A later untried record. Only a probe takes one, to find out whether the older ones are at fault.
    Ahead,
    /// The first untried record whose method is not known to fail. It is a probe that waits for no backoff.
    Scout,
    /// An untried record of one of several failing methods. Only a probe takes one.
    Method,
    /// The next of the records that were cut off.
    CutOff,
}

/// What to read next.
#[derive(Debug)]
pub(crate) struct Pick {
    pub(crate) span: Span,
    pub(crate) limit: Load,
    source: Source,
    is_probe: bool,
}

#[derive(Debug)]
struct Flight {
    method: Text,
    departure: Departure,
    /// The record's earlier failures, and when this attempt was due.
    failures: u8,
    due: Instant,
    /// Whether it may have reached the destination, as far as is known here.
    is_exposed: bool,
    /// Whether it is a suspect that was picked for a time when the destination returns.
    is_trial: bool,
    /// The calls in flight at its start, including itself.
    concurrent: usize,
}

impl Flight {
    const fn is_suspect(&self) -> bool {
        retries::is_suspect(self.failures)
    }
}

#[derive(Debug)]
pub(crate) struct Schedule {
    /// Each live record before this place is in flight, has a timer, or is left to the sweep.
    fresh: Place,
    /// The end of the queue at the open. What an earlier process has moved gets a fresh attempt, since this one may be brief.
    inherited: Place,
    flights: BTreeMap<Place, Flight>,
    flight_bytes: u64,
    suspects: usize,
    window: usize,
    max_window: usize,
    is_ordered: bool,
    /// Whether the calls in flight have been recalled, and some have yet to return.
    is_recalling: bool,
    /// Whether the last call to start was a suspect.
    was_suspect: bool,
    retries: Retries,
    cut_off: CutOff,
    health: Health,
    methods: Methods,
    pacer: Pacer,
}

impl Schedule {
    pub(crate) fn new(config: &Config, queue: &Queue) -> Self {
        let max_window = config.calls_in_flight();
        Self {
            fresh: Place::FIRST,
            inherited: queue.span().end,
            flights: BTreeMap::new(),
            flight_bytes: 0,
            suspects: 0,
            window: FIRST_WINDOW.min(max_window),
            max_window,
            is_ordered: config.is_ordered,
            is_recalling: false,
            was_suspect: false,
            retries: Retries::new(config),
            cut_off: CutOff::default(),
            health: Health::new(config.longest_backoff),
            methods: Methods::new(),
            pacer: Pacer::new(),
        }
    }

    /// Starts over at the oldest record, because others now wait for their user. The calls in flight continue.
    pub(crate) fn rewind(&mut self, config: &Config, queue: &Queue) {
        (self.fresh, self.inherited) = (Place::FIRST, queue.span().end);
        (self.retries, self.methods) = (Retries::new(config), Methods::new());
        self.cut_off = CutOff::default();
    }

    pub(crate) fn has_flights(&self) -> bool {
        !self.flights.is_empty()
    }

    /// Returns the length of a record that is in flight.
    pub(crate) fn len_in_flight(&self, place: Place) -> Option<u32> {
        self.flights.get(&place).map(|flight| flight.departure.len)
    }

    /// Returns the earlier failures of a record that is in flight.
    pub(crate) fn failures_in_flight(&self, place: Place) -> u8 {
        self.flights.get(&place).map_or(0, |flight| flight.failures)
    }

    /// Returns how many records have not crossed since an attempt was cut off.
    pub(crate) fn cut_off(&self, queue: &Queue) -> u64 {
        self.cut_off.count(queue)
    }

    /// A connection has ended while this call was its oldest unacknowledged message. Returns whether to cancel the call.
    pub(crate) fn handle_cut(&mut self, place: Place) -> bool {
        let len = self.len_in_flight(place);
        len.is_some_and(|len| self.cut_off.handle_cut(place, len))
    }

    /// Precedes the picks of a turn.
    pub(crate) fn begin_turn(&mut self, queue: &Queue) {
        self.cut_off.begin_turn(queue);
    }

    /// Returns whether every live record of the span keeps failing, so that its order no longer matters.
    pub(crate) fn has_only_chronic(&self, span: &Span) -> bool {
        !self.is_ordered
            && span.end <= self.fresh
            && self.flights.range(span.clone()).next().is_none()
            && (self.health.retries_fail() || !self.retries.has_timer_in(span.clone()))
    }

    pub(crate) fn pick(&mut self, now: Instant, queue: &Queue) -> Option<Pick> {
        let is_heavy = self.flights.len() >= MIN_WINDOW && self.flight_bytes >= pacing::MAX_WINDOW;
        let is_full = self.flights.len() >= self.window || is_heavy || self.pacer.room() == 0;
        if is_full || self.is_recalling || queue.load().records == 0 {
            return None;
        }
        self.retries.begin_sweep(now, self.fresh);
        let probes = self.health.probes(now).map(|source| (source, true));
        let others = self.health.open_sources().iter().map(|it| (*it, false));
        // One slot cannot be halved, so suspects get every other turn.
        let yields = self.window == 1 && self.was_suspect;
        let first = others
            .clone()
            .filter(|(source, _)| yields && *source == Source::Fresh);
        first
            .chain(probes)
            .chain(others)
            // Its own pause is longer than that of any probe.
            .chain([(Source::CutOff, false)])
            .find_map(|(source, is_probe)| {
                let (span, records) = self.available(now, source, queue)?;
                let memory = pacing::MAX_WINDOW.saturating_sub(self.flight_bytes).max(1);
                let limit = Load {
                    records: if is_probe { 1 } else { records as u64 },
                    bytes: memory.min(self.pacer.room()),
                };
                let limit = if source == Source::Scout {
                    SCOUTED
                } else {
                    limit
                };
                Some(Pick {
                    span,
                    limit,
                    source,
                    is_probe,
                })
            })
    }

    fn available(&self, now: Instant, source: Source, queue: &Queue) -> Option<(Span, usize)> {
        let room = self.window - self.flights.len();
        // Records that keep failing may hang, so they get only half of the window.
        let suspect_room = (self.window / 2).max(1).saturating_sub(self.suspects);
        match source {
            Source::Returned => Some((self.retries.returned(now)?.alone(), 1)),
            Source::Suspect => {
                let place = self.retries.suspect(now).filter(|_| suspect_room > 0)?;
                Some((place.alone(), 1))
            }
            Source::Fresh => {
                let span = self.fresh..queue.span().end;
                let is_blocked = self.is_ordered
                    && (self.retries.has_timer_in(queue.span())
                        || self.cut_off.deadline().is_some());
                (!span.is_empty() && !is_blocked).then_some((span, room))
            }
            Source::CutOff => Some((self.cut_off.due(now)?.alone(), 1)),
            Source::Sweep => {
                let span = self.retries.sweep().filter(|_| suspect_room > 0)?;
                Some((span, room.min(suspect_room)))
            }
            Source::Ahead | Source::Scout | Source::Method if self.is_ordered => None,
            Source::Scout => {
                let span = self.methods.scouted.max(self.fresh)..queue.span().end;
                (!span.is_empty()).then_some((span, 1))
            }
            Source::Method => Some((self.methods.untried(self.fresh)?.alone(), 1)),
            // The newest finds the end of a run of failing records, and a random one the good records between two runs.
            Source::Ahead => {
                let draw = self.health.looks_ahead();
                let random = (draw % 2 == 1).then(|| Random::new(draw).next());
                let sample = random.and_then(|draw| queue.sample(self.fresh, draw));
                Some((sample.or_else(|| queue.newest(self.fresh))?.alone(), 1))
            }
        }
    }

    /// Returns whether a record that a pick has read is sent, and then counts it as in flight.
    pub(crate) fn start(
        &mut self,
        now: Instant,
        pick: &Pick,
        entry: &Entry,
        timeout: Duration,
        random: &mut Random,
    ) -> bool {
        let is_chronic = entry.record.was_moved && entry.place >= self.inherited;
        let method = &entry.record.call.name;
        let (failures, due) = match (pick.source, self.retries.timer(entry.place)) {
            _ if self.flights.contains_key(&entry.place) => return false,
            (Source::Scout, _)
                if self.health.is_probing() || !self.methods.scout(method, entry.place) =>
            {
                return false;
            }
            (Source::Returned | Source::Suspect, Some(timer)) => timer,
            (_, Some(_)) => return false,
            (Source::Fresh, None) if is_chronic => {
                self.retries.leave_to_sweep(now);
                return false;
            }
            (Source::CutOff, None) => (retries::SUSPECT, now),
            (_, None) if self.cut_off.is_waiting(entry.place) => return false,
            (Source::Sweep, None) => (retries::CHRONIC, now),
            (_, None) => (0, now),
        };
        let is_in_turn = matches!(
            pick.source,
            Source::Fresh | Source::Returned | Source::Suspect
        ) || (pick.source == Source::Sweep && self.retries.is_urgent());
        if is_in_turn && !self.is_ordered && !self.methods.admit(now, method, random) {
            self.retries.leave_to_sweep(now);
            return false;
        }
        if pick.source == Source::Scout {
            self.methods.scouted = entry.place.alone().end;
        }
        let flight = Flight {
            method: method.clone(),
            departure: self.pacer.start(now, entry.len, timeout),
            failures,
            due,
            is_exposed: !self.health.is_away(),
            is_trial: pick.source == Source::Suspect && self.health.is_unreachable(),
            concurrent: self.flights.len() + 1,
        };
        self.flight_bytes += u64::from(entry.len);
        self.was_suspect = flight.is_suspect();
        self.suspects += usize::from(self.was_suspect);
        self.flights.insert(entry.place, flight);
        if pick.is_probe {
            (self.health).start_probe(now, entry.place, pick.source, random);
        }
        true
    }

    /// Moves past what a pick has read, once its records have been started. `next` is where the read has stopped.
    pub(crate) fn consume(&mut self, now: Instant, pick: &Pick, next: Place) {
        match pick.source {
            Source::Returned | Source::Suspect => self.retries.cancel(pick.span.start),
            Source::CutOff => self.cut_off.consume(now),
            Source::Fresh => self.fresh = next,
            Source::Sweep => self.retries.advance_sweep(now, next),
            // Also if it could not be read, it must not be picked again at once.
            Source::Ahead => self.health.look_ahead(),
            Source::Method => self
                .methods
                .consume(pick.span.start, self.health.is_probing()),
            Source::Scout if self.health.is_probing() => {}
            Source::Scout => self.methods.scouted = next,
        }
    }

    /// Makes a later sweep look for records that could not be read.
    pub(crate) fn handle_unreadable(&mut self, now: Instant) {
        self.retries.leave_to_sweep(now);
    }

    /// Returns whether the other calls in flight must be recalled. Left in the link's backlog, they would pass this one.
    ///
    /// `is_announced`: the destination cannot return without [`handle_online`](Self::handle_online) being called.
    pub(crate) fn finish(
        &mut self,
        now: Instant,
        (place, verdict): (Place, Verdict),
        is_announced: bool,
        congestion: &mut Congestion,
    ) -> bool {
        let Some(flight) = self.flights.remove(&place) else {
            return false;
        };
        self.flight_bytes -= u64::from(flight.departure.len);
        self.suspects -= usize::from(flight.is_suspect());
        self.pacer
            .finish(now, &flight.departure, verdict, congestion);
        self.judge_health(place, &flight, verdict);
        if is_announced && verdict == Verdict::Unreachable && !flight.is_exposed {
            self.health.rest(now);
        }
        let failures = flight.failures;
        if matches!(verdict, Verdict::Delivered | Verdict::Failed) {
            self.cut_off
                .handle_crossed(now, place, flight.departure.len);
        }
        match verdict {
            Verdict::Delivered | Verdict::Dead => self.fit_window(now, &flight),
            // A probe has taken it ahead of its turn, which is still to come.
            _ if place >= self.fresh => {}
            // The rewind at its user's return finds it.
            Verdict::OtherUser => {}
            Verdict::Failed | Verdict::Unanswered => self.retries.back_off(now, place, failures),
            Verdict::CutOff => {
                let took = now.saturating_duration_since(flight.departure.started);
                self.cut_off.defer(now, place, took);
            }
            // It was sent alone, and has been interrupted before. So it may be what crashes the server.
            Verdict::Interrupted if flight.is_exposed && flight.is_trial => {
                self.retries.back_off(now, place, failures);
            }
            // Another call may be the cause. With a timer, this one gets a trial of its own.
            Verdict::Interrupted if flight.is_exposed => {
                self.retries
                    .set(now, place, (failures + 1).min(retries::CHRONIC), now);
            }
            Verdict::Interrupted | Verdict::Unreachable | Verdict::NoHeaders => {
                self.retries.set(now, place, failures, flight.due);
            }
        }
        let was_recalling = self.is_recalling;
        self.is_recalling = (was_recalling || verdict.is_outage()) && self.has_flights();
        self.is_recalling && !was_recalling
    }

    fn judge_health(&mut self, place: Place, flight: &Flight, verdict: Verdict) {
        // A method that is quarantined says no more of the destination than a retry does.
        let is_retry = flight.failures > 0 || self.methods.is_quarantined(&flight.method);
        self.health.finish(place, verdict, is_retry);
        match verdict {
            Verdict::Delivered | Verdict::Dead => {
                if let Some(since) = self.methods.succeed(&flight.method) {
                    self.retries.sweep_now(since..self.fresh);
                }
            }
            Verdict::Failed | Verdict::Unanswered if !is_retry => {
                self.methods.fail(&flight.method, place.min(self.fresh))
            }
            Verdict::Failed
            | Verdict::Unanswered
            | Verdict::Interrupted
            | Verdict::Unreachable
            | Verdict::NoHeaders
            | Verdict::CutOff
            | Verdict::OtherUser => {}
        }
    }

    /// Keeps as many calls in flight as the destination finishes in half of their timeout. With more, a sequential
    /// handler would let them time out while they queue, and they would be repeated without end.
    fn fit_window(&mut self, now: Instant, flight: &Flight) {
        let took = now
            .saturating_duration_since(flight.departure.started)
            .as_micros();
        let fitting =
            flight.concurrent as u128 * (flight.departure.timeout.as_micros() / 2) / took.max(1);
        let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
        self.window = fitting.max(MIN_WINDOW).min(self.max_window);
    }

    /// See [`Pacer::begin_inquiry`].
    pub(crate) fn begin_inquiry(&mut self, now: Instant) -> bool {
        self.pacer.begin_inquiry(now)
    }

    pub(crate) fn handle_queued(&mut self, queued: Queued) {
        self.pacer.handle_queued(queued);
    }

    pub(crate) fn handle_online(&mut self) {
        if self.health.is_away() {
            self.pacer.handle_online();
        }
        self.health.handle_online();
        self.cut_off.handle_online();
        (self.flights.values_mut()).for_each(|flight| flight.is_exposed = true);
    }

    /// Returns the next deadline after `now`. What is due earlier waits for a response, or for a later deadline.
    pub(crate) fn poll_timeout(&self, now: Instant) -> Option<Instant> {
        let deadlines = self.retries.deadlines().into_iter();
        let deadlines = deadlines
            .chain([
                self.health.next_probe(),
                self.pacer.next_inquiry(),
                self.cut_off.deadline(),
            ])
            .flatten();
        deadlines.filter(|deadline| *deadline > now).min()
    }
}
