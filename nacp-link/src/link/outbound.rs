//! The messages for the app, until they are acknowledged (specification, section 5).
//!
//! ```text
//!  push ──▶ backlog ── submit ──▶ in flight ── accept ──▶ ack-pending ── acknowledge ──▶
//!              ▲                      │                        │
//!              └─────── rewind ───────┴────────────────────────┘
//! ```
//!
//! A notify leaves when the transport accepts it. A replay has the same ids, by which the app deduplicates it.

mod capacity;
mod confirmation;
mod encoding;
mod overtaking;
mod poison;
mod submission;

pub(crate) use capacity::{Unread, cap_reason, evicting_rank};
pub(crate) use encoding::Outgoing;
pub(crate) use poison::Evidence;
pub(crate) use submission::{Acceptance, Submission};

use std::collections::VecDeque;
use std::time::Instant;

use hashbrown::HashSet;
use nacp_proto::{Account, Body, Headers, MessageId, MessageType, Payload};
use nacp_queue::{Caps, Load, Outbox, Part, Place};

use super::context::Context;
use crate::Config;
use crate::out::{self, Out};
use crate::record::{Record, Repeat};
use crate::report::{MessageReport, Reason};
use capacity::Backpressure;
use confirmation::Confirmation;
use overtaking::RelayedSignal;
use poison::PoisonDetector;

#[derive(Debug)]
pub(crate) struct Outbound {
    outbox: Outbox<Record>,
    /// Counts the rewinds, so that acceptance on an earlier connection starts no timeout.
    connection: u32,
    poison: PoisonDetector,
    backpressure: Backpressure,
    confirmation: Confirmation,
    /// Oldest first.
    waiting_signals: VecDeque<RelayedSignal>,
    /// The pauses (`true`) and resumes that have left the backlog on this route through a gateway, oldest first.
    pauses: VecDeque<(Place, bool)>,
    /// Counts the payloads that are charged once for all links that hold them.
    shared: Option<Account>,
    submitted: u64,
    replayed: u64,
}

impl Outbound {
    pub(super) fn new(config: &Config) -> Self {
        let caps = Caps::new(config.queue_max_count, config.queue_max_bytes);
        Self {
            outbox: Outbox::new(caps.unwrap_or(Caps::NONE)),
            connection: 0,
            poison: PoisonDetector::default(),
            backpressure: Backpressure::default(),
            confirmation: Confirmation::default(),
            waiting_signals: VecDeque::new(),
            pauses: VecDeque::new(),
            shared: None,
            submitted: 0,
            replayed: 0,
        }
    }

    // ---- acknowledgement

    /// Settles a record on its ACK or response. Returns it, unless there is none.
    #[inline]
    pub(super) fn acknowledge(
        &mut self,
        cx: &Context,
        id: &MessageId,
        out: &mut Out,
    ) -> Option<Record> {
        let record = self.remove(id)?;
        self.poison.acknowledged();
        if let Some(sent) = record.submitted_at
            && !encoding::has_patient_ack(cx, &record, out)
        {
            out.acknowledged(sent);
        }
        out.delivered(record.token);
        out.touch(cx.key);
        Some(record)
    }

    pub(super) fn ack_deadline(&self, cx: &Context) -> Option<Instant> {
        Some(self.outbox.next_deadline()?).max(self.signal_deadline(cx))
    }

    /// Returns whether the ACK timeout of any record is running.
    pub(crate) fn awaits_ack(&self) -> bool {
        self.outbox.next_deadline().is_some()
    }

    /// Returns the record whose ACK timeout has expired, and when it was submitted.
    pub(super) fn overdue(&self, cx: &Context, now: Instant) -> Option<(Place, Instant)> {
        let (place, record) = self.outbox.due(now)?;
        (self.ack_deadline(cx)? <= now).then_some((place, record.submitted_at?))
    }

    pub(crate) fn report_ack_timeout(&self, out: &mut Out) {
        if let Some((_, record)) = self.outbox.iter().next() {
            out.report_encoded(MessageReport::AckWarning, &record.encoded, Reason::Timeout);
        }
    }

    // ---- single records

    fn place_of(&self, id: &MessageId) -> Option<Place> {
        let place = Place::from_bits(id.sequence()?);
        (self.outbox.get(place)?.id == *id).then_some(place)
    }

    fn get_mut(&mut self, id: &MessageId) -> Option<&mut Record> {
        self.outbox.get_mut(self.place_of(id)?)
    }

    pub(super) fn holds(&self, id: &MessageId) -> bool {
        self.place_of(id).is_some()
    }

    /// Returns whether nothing shows yet that the app has read a message.
    pub(crate) fn is_unacknowledged(&self, id: &MessageId) -> bool {
        out::is_aside(id) || self.holds(id)
    }

    /// Returns whether a record is waiting for its first submission.
    pub(super) fn is_unsent(&self, id: &MessageId) -> bool {
        let record = self.place_of(id).and_then(|place| self.outbox.get(place));
        record.is_some_and(|record| record.submitted_at.is_none())
    }

    pub(super) fn is_in_backlog(&self, id: &MessageId) -> bool {
        self.place_of(id).and_then(|place| self.outbox.part(place)) == Some(Part::Backlog)
    }

    /// Returns whether a notify has left, and may be sent again: only a native app recognises a repeat, by its number.
    pub(super) fn needs_repeat(&self, cx: &Context, notify: &MessageId) -> bool {
        cx.session.is_native() && !self.holds(notify)
    }

    pub(super) fn remove(&mut self, id: &MessageId) -> Option<Record> {
        self.outbox.remove(self.place_of(id)?)
    }

    pub(super) fn remove_at(&mut self, place: Place) -> Option<Record> {
        self.outbox.remove(place)
    }

    /// Keeps a message from being sent or replayed. Returns `true` if it was never submitted.
    pub(super) fn cancel(&mut self, id: &MessageId) -> bool {
        if self.is_in_backlog(id) || self.is_unsent(id) {
            return self
                .remove(id)
                .is_some_and(|record| record.submitted_at.is_none());
        }
        if let Some(record) = self.get_mut(id) {
            (record.is_cancelled, record.token) = (true, None);
        }
        false
    }

    pub(super) fn set_repeat(&mut self, id: &MessageId, repeat: Repeat) {
        if let Some(record) = self.get_mut(id) {
            record.repeat = repeat;
        }
    }

    // ---- the end of the link, or of the app's session

    pub(super) fn drain(&mut self) -> Vec<Record> {
        self.outbox.drain()
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.outbox.iter().map(|(_, record)| record)
    }

    pub(crate) fn responses(&self) -> impl Iterator<Item = &Record> {
        self.records()
            .filter(|record| record.message_type == MessageType::Response)
    }

    /// Returns the records that a transport has seen.
    pub(super) fn transmitted(&self) -> impl Iterator<Item = &MessageId> {
        self.records()
            .filter_map(|record| record.submitted_at.map(|_| &record.id))
    }

    /// Returns the argument and the headers of the oldest record, if that is a request that a transport has seen.
    pub(crate) fn oldest_request(&self) -> Option<(Payload, Headers)> {
        let oldest = self
            .records()
            .next()
            .filter(|it| it.submitted_at.is_some())?;
        let Body::Request {
            payload, options, ..
        } = out::read(&oldest.encoded)?.body
        else {
            return None;
        };
        Some((payload, options.map(|it| it.headers).unwrap_or_default()))
    }

    /// Returns the requests that the link may still send, oldest first.
    pub(crate) fn requests(&self) -> impl Iterator<Item = &Record> {
        self.records()
            .filter(|record| record.message_type == MessageType::Request && !record.is_cancelled)
    }

    /// Returns our unregister if the transport has accepted it, and the app has not acknowledged it.
    pub(super) fn pending_unregister(&self) -> Option<&Record> {
        let (place, record) = self
            .outbox
            .iter()
            .find(|(_, it)| it.message_type == MessageType::Unregister)?;
        (self.outbox.part(place) == Some(Part::AckPending)).then_some(record)
    }

    pub(super) fn is_unregister(&self, place: Place) -> bool {
        let record = self.outbox.get(place);
        record.is_some_and(|it| it.message_type == MessageType::Unregister)
    }

    /// A new instance of the app has received nothing, so accepted records may be replayed to it.
    pub(super) fn forget_accepted(&mut self) {
        self.outbox.forget_accepted();
    }

    /// Removes what must not be replayed to an app that can no longer deduplicate it.
    pub(super) fn drain_unrepeatable(&mut self) -> Vec<Record> {
        let accepted = self.outbox.drain_accepted();
        self.drain_spent_after(accepted)
    }

    /// Removes the at-most-once requests that have been transmitted, and their signals.
    pub(super) fn drain_spent(&mut self) -> Vec<Record> {
        self.drain_spent_after(Vec::new())
    }

    /// Appends them to `records`, which may already have some of the requests.
    fn drain_spent_after(&mut self, mut records: Vec<Record>) -> Vec<Record> {
        records.extend(self.outbox.extract(|_, record| record.is_spent()));
        let spent = records.iter().filter(|record| record.is_spent());
        let spent: HashSet<_> = spent.map(|record| &record.id).collect();
        let signals = self
            .outbox
            .extract(|_, record| signalled_request(record).is_some_and(|id| spent.contains(&id)));
        drop(spent);
        records.extend(signals);
        records
    }

    /// Removes the responses and notifies from before `epoch`, and the signals for lost calls.
    pub(super) fn drain_obsolete(&mut self, epoch: u32, lost: &[MessageId]) -> Vec<Record> {
        self.outbox.extract(|_, record| {
            if let Some(request) = signalled_request(record) {
                return lost.contains(&request);
            }
            let is_reply = matches!(
                record.message_type,
                MessageType::Response | MessageType::Notify
            );
            is_reply && record.epoch != epoch
        })
    }

    // ---- counts

    pub(crate) fn len(&self) -> usize {
        self.outbox.len()
    }

    /// Returns the number of records outside the caps, which are mostly responses.
    pub(super) fn exempt(&self) -> usize {
        self.outbox.exempt()
    }

    pub(super) fn load(&self, part: Part) -> Load {
        self.outbox.load(part)
    }

    pub(super) const fn submitted(&self) -> u64 {
        self.submitted
    }

    pub(super) const fn replayed(&self) -> u64 {
        self.replayed
    }
}

/// Returns the request to which a record refers, if it is a signal.
fn signalled_request(record: &Record) -> Option<MessageId> {
    if record.message_type != MessageType::Signal {
        return None;
    }
    let Body::Signal { parent_id, .. } = out::read(&record.encoded)?.body else {
        return None;
    };
    Some(parent_id)
}
