//! The node's outputs: messages, events, timers and reports. Links and peers borrow it, so they need no reference to
//! the node.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use nacp_proto::{
    AppId, Body, Compact, Decoded, Encoded, Envelope, Instance, LinkId, Message, MessageId,
    MessageType, Payload, Text,
};
use nacp_queue::Place;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::arena::Arena;
use crate::ids::LinkKey;
use crate::info::Totals;
use crate::report::{Interest, MessageReport, Reason, Report, Subject};
use crate::sharing::Sharing;
use crate::timers::{Alarm, Timer, Timers};
use crate::wire_level::WireLevel;
use crate::{
    DialError, Event, LinkChange, LinkState, PeerId, RunningId, Settlement, StreamEnd, StreamId,
    Token, Transmit, Undelivered,
};

/// Bytes of the control lane that share one buffer.
const CONTROL_BUFFER: usize = 4096;

/// The sequence number in the ids of messages outside an outbox, whose ACKs are ignored.
pub(crate) const NO_PLACE: u64 = (1 << MessageId::SEQUENCE_BITS) - 1;

#[derive(Debug)]
pub(crate) struct Out {
    app: AppId,
    /// The time of the input or command that is handled.
    now: Instant,
    random: ChaCha8Rng,
    /// The wall clock at an instant, in milliseconds since 1970.
    epoch: (Instant, f64),
    /// The wall clock at `now`, and when it next changes.
    unix_ms: f64,
    next_ms: Instant,
    /// What each of our heartbeats carries: who asks.
    heartbeat: Payload,
    /// Where small messages are encoded, one behind the other.
    control: BytesMut,
    transmits: VecDeque<Transmit>,
    events: VecDeque<Event>,
    /// Links that have changed since the node looked at them last.
    touched: Vec<LinkKey>,
    /// Peers whose ACKs go out when the driver asks what to send.
    acking: Vec<PeerId>,
    /// Peers whose ACKs go out with whatever is said there next, or at the alarm.
    ack_later: Vec<PeerId>,
    ack_alarm: Alarm,
    /// Links whose heartbeats are out, and when their ACKs are missing.
    beats: VecDeque<(Instant, LinkKey)>,
    beat_alarm: Alarm,
    interest: Interest,
    is_ending: bool,
    pub(crate) reports_unsent: bool,
    /// The extension level that the node announces.
    pub(crate) wire: WireLevel,
    /// Set by [`Node::refuse_calls`](crate::Node::refuse_calls).
    pub(crate) refuses_calls: bool,
    pub(crate) arena: Arena,
    pub(crate) sharing: Sharing,
    pub(crate) timers: Timers,
    pub(crate) totals: Totals,
}

impl Out {
    pub(crate) fn new(app: AppId, epoch: (Instant, f64), seed: [u8; 32]) -> Self {
        let heartbeat = Payload::new(&HashMap::from([("from", app.as_str())]));
        Self {
            app,
            heartbeat: heartbeat.unwrap_or_default(),
            now: epoch.0,
            random: ChaCha8Rng::from_seed(seed),
            epoch: (epoch.0, epoch.1.round()),
            unix_ms: epoch.1.round(),
            next_ms: epoch.0,
            control: BytesMut::with_capacity(CONTROL_BUFFER),
            transmits: VecDeque::new(),
            events: VecDeque::new(),
            touched: Vec::new(),
            acking: Vec::new(),
            ack_later: Vec::new(),
            ack_alarm: Alarm::of(Timer::Acks),
            beats: VecDeque::new(),
            beat_alarm: Alarm::of(Timer::Beats),
            interest: Interest::NONE,
            is_ending: false,
            reports_unsent: false,
            wire: WireLevel::NOTICES,
            refuses_calls: false,
            arena: Arena::default(),
            sharing: Sharing::default(),
            timers: Timers::default(),
            totals: Totals::default(),
        }
    }

    pub(crate) fn has_fast_path(&self) -> bool {
        self.wire >= WireLevel::COMPACT
    }

    /// Time does not go back.
    pub(crate) fn set_now(&mut self, now: Instant) {
        self.now = self.now.max(now);
        if now >= self.next_ms {
            self.advance_wall_clock();
        }
    }

    #[cold]
    fn advance_wall_clock(&mut self) {
        let (start, unix_ms) = self.epoch;
        let elapsed = self.now.saturating_duration_since(start);
        self.unix_ms = unix_ms + elapsed.as_millis() as f64;
        let remaining = Duration::new(0, 1_000_000 - elapsed.subsec_nanos() % 1_000_000);
        self.next_ms = self.after(remaining).unwrap_or(self.now);
    }

    pub(crate) const fn now(&self) -> Instant {
        self.now
    }

    /// So much later than now. A time that no clock can show is never.
    pub(crate) fn after(&self, wait: Duration) -> Option<Instant> {
        self.now.checked_add(wait)
    }

    pub(crate) const fn set_interest(&mut self, interest: Interest) {
        self.interest = interest;
    }

    pub(crate) fn poll_transmit(&mut self) -> Option<Transmit> {
        self.transmits.pop_front()
    }

    pub(crate) fn events(&self) -> usize {
        self.events.len()
    }

    pub(crate) fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    pub(crate) fn transmit(&mut self, transmit: Transmit) {
        self.transmits.push_back(transmit);
    }

    pub(crate) fn tell(&mut self, event: Event) {
        self.events.push_back(event);
    }

    /// The node looks at the link again before it returns: what may go out does, and its alarm is set.
    pub(crate) fn touch(&mut self, link: LinkKey) {
        if self.touched.last() != Some(&link) {
            self.touched.push(link);
        }
    }

    pub(crate) const fn has_touched(&self) -> bool {
        !self.touched.is_empty()
    }

    pub(crate) fn next_touched(&mut self) -> Option<LinkKey> {
        self.touched.pop()
    }

    /// A peer owes ACKs, which go out when the driver asks what to send.
    pub(crate) fn acks_wait(&mut self, peer: PeerId) {
        self.acking.push(peer);
    }

    /// Schedules a peer's delayed ACKs.
    pub(crate) fn acks_wait_until(&mut self, peer: PeerId, limit: Option<Instant>) {
        self.ack_later.push(peer);
        self.timers.set(&mut self.ack_alarm, limit);
    }

    /// Nothing was said there meanwhile.
    pub(crate) fn acks_due(&mut self) {
        self.timers.clear(&mut self.ack_alarm);
        self.acking.append(&mut self.ack_later);
    }

    /// The link looks whether its heartbeat has its ACK when the limit is over. All wait equally long and
    /// nearly all for nothing: they stand in one line, which costs an idle link less than an alarm.
    pub(crate) fn beat_accepted(&mut self, link: LinkKey, ack_timeout: Duration) {
        if let Some(at) = self.after(ack_timeout) {
            self.beats.push_back((at, link));
            self.timers.set(&mut self.beat_alarm, Some(at));
        }
    }

    pub(crate) fn beats_due(&mut self) {
        self.timers.clear(&mut self.beat_alarm);
        let now = self.now;
        while let Some((at, link)) = self.beats.front().copied()
            && at <= now
        {
            self.beats.pop_front();
            self.touch(link);
        }
        let next = self.beats.front().map(|(at, _)| *at);
        self.timers.set(&mut self.beat_alarm, next);
    }

    pub(crate) fn next_acking(&mut self) -> Option<PeerId> {
        self.acking.pop()
    }

    pub(crate) fn settle(&mut self, token: Option<Token>, settlement: Settlement) {
        if let Some(token) = token {
            self.tell(Event::Settled { token, settlement });
        }
    }

    pub(crate) fn delivered(&mut self, token: Option<Token>) {
        self.settle(token, Settlement::Delivered);
    }

    /// A message has its ACK that was last sent then.
    pub(crate) fn acknowledged(&mut self, sent: Instant) {
        let took = self.now().saturating_duration_since(sent);
        self.totals.ack_times.add(took);
    }

    pub(crate) fn undelivered(&mut self, token: Option<Token>, reason: Undelivered) {
        let reason = self.reason(reason);
        self.settle(token, Settlement::Undelivered(reason));
    }

    pub(crate) fn unanswered(&mut self, token: Option<Token>, reason: Undelivered) {
        let reason = self.reason(reason);
        self.settle(token, Settlement::Unanswered(reason));
    }

    pub(crate) fn cancelled(&mut self, running: RunningId, reason: Undelivered) {
        let reason = self.reason(reason);
        self.tell(Event::Cancelled { running, reason });
    }

    pub(crate) fn stream_ended(&mut self, stream: StreamId, reason: StreamEnd) {
        let reason = match reason {
            StreamEnd::Undelivered(reason) => StreamEnd::Undelivered(self.reason(reason)),
            StreamEnd::Refused { .. } => reason,
        };
        self.tell(Event::StreamEnded { stream, reason });
    }

    /// Whatever ends after the node began to end, ends for that reason.
    const fn reason(&self, reason: Undelivered) -> Undelivered {
        if self.is_ending {
            Undelivered::Terminated
        } else {
            reason
        }
    }

    pub(crate) const fn begin_to_end(&mut self) {
        self.is_ending = true;
    }

    // ---- messages

    /// The id of a record at this place.
    pub(crate) fn id_at(&mut self, place: Place) -> MessageId {
        MessageId::sequenced(place.to_bits(), self.random.next_u64())
    }

    /// The id of a message that no outbox holds.
    pub(crate) fn id(&mut self) -> MessageId {
        MessageId::sequenced(NO_PLACE, self.random.next_u64())
    }

    pub(crate) fn instance(&mut self) -> Instance {
        Instance(self.random_bytes())
    }

    pub(crate) fn link_id(&mut self) -> LinkId {
        LinkId(self.random_bytes())
    }

    fn random_bytes(&mut self) -> [u8; 16] {
        let mut bytes = [0; 16];
        self.random.fill_bytes(&mut bytes);
        bytes
    }

    /// A message of this node, as of `now`.
    #[inline]
    pub(crate) fn message(&self, id: MessageId, to: &AppId, body: Body) -> Message {
        self.message_from(id, (&self.app, to), body)
    }

    #[inline]
    pub(crate) fn message_from(
        &self,
        id: MessageId,
        (from, to): (&AppId, &AppId),
        body: Body,
    ) -> Message {
        Message {
            id,
            from: from.clone(),
            to: to.clone(),
            time: Some(self.unix_ms),
            body,
        }
    }

    pub(crate) fn heartbeat(&self) -> Payload {
        self.heartbeat.clone()
    }

    /// Encodes a small message.
    pub(crate) fn encode(&mut self, message: &Message) -> Encoded {
        message.encode_into(&mut self.control);
        self.control.split().freeze().into()
    }

    pub(crate) fn encode_compact(&mut self, message: &Compact<'_>) -> Encoded {
        self.control.reserve(message.encoded_len());
        message.encode_into(&mut self.control);
        self.control.split().freeze().into()
    }

    // ---- reports, built only where somebody wants them, and their `tracing` events

    fn report(&mut self, report: Report) {
        self.tell(Event::Report(report));
    }

    fn report_peer(&mut self, report: Report) {
        if self.interest.contains(Interest::PEERS) {
            self.report(report);
        }
    }

    pub(crate) fn connected(&mut self, peer: PeerId) {
        tracing::debug!(?peer, "{}", Report::PEER_CONNECT);
        self.report_peer(Report::PeerConnect { peer });
    }

    pub(crate) fn disconnected(&mut self, peer: PeerId) {
        tracing::debug!(?peer, "{}", Report::PEER_DISCONNECT);
        self.report_peer(Report::PeerDisconnect { peer });
    }

    pub(crate) fn peer_error(&mut self, peer: PeerId, reason: &'static str) {
        tracing::warn!(?peer, reason, "{}", Report::PEER_ERROR);
        self.report_peer(Report::PeerError { peer, reason });
    }

    pub(crate) fn inbound(&mut self, peer: PeerId, decoded: &Decoded) {
        let (envelope, message_type) = (decoded.envelope(), decoded.message_type());
        tracing::debug!(?peer, ?message_type, id = %envelope.id, from = %envelope.from, "inbound");
        self.totals.received(message_type);
        if self.interest.contains(Interest::inbound(message_type)) {
            let subject = Box::new(decoded.into());
            self.report(Report::Inbound { peer, subject });
        }
    }

    pub(crate) fn outbound(&mut self, peer: Option<PeerId>, message: &Message) {
        let message_type = message.message_type();
        tracing::debug!(?peer, %message_type, id = %message.id, to = %message.to, "outbound");
        if self.interest.contains(Interest::outbound(message_type)) {
            let subject = Box::new(message.into());
            self.report(Report::Outbound { peer, subject });
        }
    }

    /// Reports an encoded message, decoding it only if the report is enabled.
    pub(crate) fn outbound_encoded(&mut self, peer: PeerId, encoded: &Encoded) {
        let is_wanted = self.interest.any_outbound() || tracing::enabled!(tracing::Level::DEBUG);
        if let Some(message) = is_wanted.then(|| read(encoded)).flatten() {
            self.outbound(Some(peer), &message);
        }
    }

    pub(crate) fn app_changed(&mut self, report: Report) {
        tracing::info!(?report, "{}", Report::APP);
        if self.interest.contains(Interest::APPS) {
            self.report(report);
        }
    }

    pub(crate) fn register_error(
        &mut self,
        peer: Option<PeerId>,
        from: Option<&AppId>,
        reason: DialError,
    ) {
        let shown = from.map(tracing::field::display);
        tracing::warn!(
            ?peer,
            from = shown,
            reason = reason.as_str(),
            "{}",
            Report::REGISTER_ERROR
        );
        if self.interest.contains(Interest::REGISTERS) {
            let from = from.cloned();
            self.report(Report::RegisterError { peer, from, reason });
        }
    }

    pub(crate) fn register_warning(&mut self, app: &AppId, reason: Reason) {
        tracing::warn!(%app, %reason, "{}", Report::REGISTER_WARNING);
        if self.interest.contains(Interest::REGISTERS) {
            let app = app.clone();
            self.report(Report::RegisterWarning { app, reason });
        }
    }

    /// Counts a reason, and returns whether its report is enabled.
    fn count(&mut self, kind: MessageReport, reason: Reason) -> bool {
        self.totals.count(reason);
        self.interest.contains(Interest::message(kind)) || is_traced(kind)
    }

    /// Describes an outgoing message whose body is not available.
    pub(crate) fn subject(&self, id: MessageId, to: &AppId, of: MessageType) -> Subject {
        Subject {
            envelope: Envelope {
                id,
                from: self.app.clone(),
                to: to.clone(),
                time: None,
            },
            type_name: Text::from_static(of.as_str()),
            body: None,
        }
    }

    /// A report about a message.
    pub(crate) fn report_message(
        &mut self,
        kind: MessageReport,
        peer: Option<PeerId>,
        reason: Reason,
        subject: impl Into<Subject>,
    ) {
        if self.count(kind, reason) {
            self.tell_message(kind, peer, reason, subject.into());
        }
    }

    fn tell_message(
        &mut self,
        kind: MessageReport,
        peer: Option<PeerId>,
        reason: Reason,
        subject: Subject,
    ) {
        trace(kind, &subject.envelope, reason);
        if self.interest.contains(Interest::message(kind)) {
            let subject = Box::new(subject);
            self.report(Report::Message {
                kind,
                peer,
                subject,
                reason,
            });
        }
    }

    /// The same of a message that is encoded already.
    pub(crate) fn report_encoded(
        &mut self,
        kind: MessageReport,
        encoded: &Encoded,
        reason: Reason,
    ) {
        let message = self.count(kind, reason).then(|| read(encoded)).flatten();
        if let Some(message) = message {
            self.tell_message(kind, None, reason, (&message).into());
        }
    }

    /// A message that found no way out.
    pub(crate) fn route_error(&mut self, message: &Message, reason: Reason) {
        self.outbound(None, message);
        self.report_message(MessageReport::RouteError, None, reason, message);
    }

    /// Something moved a link.
    pub(crate) fn link_changed(&mut self, change: LinkChange) {
        let reason = match change.state {
            LinkState::Online => Reason::Bound,
            LinkState::Offline => Reason::Offline,
            LinkState::Dropped => Reason::Dropped,
        };
        self.app_changed(Report::App {
            app: change.app.clone(),
            reason,
            cause: change.cause,
            is_gateway: change.is_gateway,
            resumed: change.resumed,
        });
        self.tell(Event::Link(change));
    }
}

/// Whether this is the id of a message that no outbox holds.
pub(crate) const fn is_aside(id: &MessageId) -> bool {
    matches!(id.sequence(), Some(NO_PLACE))
}

/// The message that was encoded.
pub(crate) fn read(encoded: &Encoded) -> Option<Message> {
    Message::decode(&encoded.to_bytes()).ok()?.into_message()
}

/// A response without a consumer follows every timeout and dropped call, which the caller knows of.
fn is_routine(kind: MessageReport) -> bool {
    [MessageReport::GatewaySuccess, MessageReport::ResponseError].contains(&kind)
}

/// Whether a subscriber of `tracing` may want a report.
fn is_traced(kind: MessageReport) -> bool {
    if is_routine(kind) {
        tracing::enabled!(tracing::Level::DEBUG)
    } else {
        tracing::enabled!(tracing::Level::WARN)
    }
}

fn trace(kind: MessageReport, envelope: &Envelope, reason: Reason) {
    let Envelope { id, from, to, .. } = envelope;
    if is_routine(kind) {
        tracing::debug!(%id, %from, %to, %reason, "{}", kind.as_str());
    } else {
        tracing::warn!(%id, %from, %to, %reason, "{}", kind.as_str());
    }
}
