//! Sends and receives the segments of all streams (specification, 17.2 and 17.4).

use std::collections::{BTreeSet, VecDeque};

use nacp_link::{
    LinkChange, LinkState, Node, Refused, SegmentLimits, Settlement, Token, Undelivered,
};
use nacp_proto::{AppId, Charge, Compact, Payload};

use super::api::StreamFailure;
use super::budget::MemoryMax;
use super::entry::Role;
use super::flight::{Content, Flight};
use super::marker::Marker;
use super::pace::Pace;
use super::segment::{Header, Side};
use super::{Command, Entries, Streams};
use crate::effect::Effect;
use crate::ids::StreamOwner;
use crate::io::{Io, Purpose};

/// With so many cancels waiting for a link, unknown ids get no response. It is the default of `max_requests`.
const MAX_CANCELS: usize = 16_384;
/// The approximate bytes of a waiting cancel, and those of a segment in flight beside its message.
const CANCEL_COST: usize = 24;
const SEGMENT_COST: usize = 256;
/// The data that fits a compact message, after the byte string's head. The ACK of such a message needs no write of its own.
const COMPACT: usize = Compact::MAX_PAYLOAD - 3 - Header::LEN;
/// Up to this size, several compact messages cost less than that write.
const LIGHT: u64 = 3 * COMPACT as u64;

/// The streams' use of one link.
#[derive(Debug, Default)]
pub(super) struct LinkUse {
    /// The entries that have a segment to send.
    turns: VecDeque<StreamOwner>,
    flight: Flight,
    /// `Some` if the last segment was sent through a gateway, which may drop it.
    marker: Option<Box<Marker>>,
    pace: Pace,
    /// The largest window that a stream from the app has been widened to.
    widest: u64,
    /// The unknown ids that have yet to be cancelled.
    cancels: BTreeSet<u64>,
    charge: Option<Charge>,
}

impl LinkUse {
    pub(super) fn push(&mut self, owner: StreamOwner) {
        if self.turns.capacity() == 0 {
            self.turns.reserve_exact(1);
        }
        self.turns.push_back(owner);
    }

    pub(super) fn handle_widened(&mut self, window: u64) {
        self.widest = self.widest.max(window);
    }

    pub(super) fn account(&mut self, node: &Node, app: &AppId) {
        let bytes = (self.cancels.len() * CANCEL_COST + self.flight.len() * SEGMENT_COST) as u64;
        match &mut self.charge {
            Some(charge) => charge.resize(bytes),
            None => self.charge = node.memory().account_of(app).map(|link| link.charge(bytes)),
        }
    }

    /// Takes the next segment, with at most `max` bytes of data. Returns also whether its ACK is awaited.
    fn next_segment(
        &mut self,
        entries: &mut Entries,
        limits: &SegmentLimits,
        max: usize,
    ) -> Option<(Payload, Content, bool)> {
        if let Some(id) = self.cancels.pop_first() {
            let payload = Payload::byte_string(Header::cancel(id).to_bytes().to_vec());
            return Some((payload, Content::Cancel(id), false));
        }
        loop {
            let owner = self.turns.pop_front()?;
            let Some(entry) = entries.change(owner) else {
                continue;
            };
            entry.has_turn = entry.pair.has_segment();
            if entry.has_turn {
                let is_light =
                    entry.pair.sender().sendable() <= LIGHT && !self.flight.is_filling(limits, 0);
                let max = if is_light { max.min(COMPACT) } else { max };
                let (payload, span, is_awaited) = entry.pair.next_segment(max);
                return Some((payload, Content::Span(owner, span), is_awaited));
            }
        }
    }

    /// Sends a stream that has more to the back of the line.
    fn end_turn(&mut self, entries: &mut Entries, content: &Content) {
        if let Content::Span(owner, _) = *content
            && let Some(entry) = entries.change(owner)
        {
            entry.has_turn = entry.pair.has_segment();
            self.turns.extend(entry.has_turn.then_some(owner));
        }
    }

    fn handle_lost(&mut self, entries: &mut Entries, content: Content) {
        match content {
            Content::Span(owner, span) => {
                if let Some(entry) = entries.change(owner) {
                    entry.pair.handle_lost(span);
                }
            }
            Content::Cancel(id) => drop(self.cancels.insert(id)),
            Content::Marker => {}
        }
    }

    const fn is_relayed(&self) -> bool {
        self.marker.is_some()
    }

    /// Notes the present route. A direct connection replaces a gateway without the link going offline.
    fn follow(&mut self, io: &mut Io, app: &AppId, limits: &SegmentLimits) {
        self.flight.follow(limits);
        if limits.is_relayed {
            self.marker.get_or_insert_default();
        } else if let Some(mut marker) = self.marker.take() {
            marker.stop(io, app);
        }
    }

    /// Takes back the segments that an acknowledged one has overtaken, to send their content again.
    fn withdraw_overtaken(
        &mut self,
        io: &mut Io,
        entries: &mut Entries,
        app: &AppId,
        acknowledged: Token,
    ) {
        for lost in self.flight.take_overtaken(io.now, acknowledged) {
            let (id, token) = lost.message;
            io.take(token);
            io.node.jobs().withdraw_segment(io.now, app, &id);
            // Another message may have waited for its room in the relay window.
            io.emit(Effect::Transmit);
            self.handle_lost(entries, lost.content);
        }
    }
}

/// Returns the limits of a link that is online, as far as memory allows them.
fn limits_of(node: &Node, app: &AppId) -> Option<SegmentLimits> {
    let limits = node.apps().segment_limits(app)?;
    Some(MemoryMax(node.memory().max()).restrict(limits, node.memory().used()))
}

impl Streams {
    /// Returns the first grant for a stream from this app.
    pub(super) fn first_window(&mut self, io: &Io, app: &AppId) -> u64 {
        let widest = self.routes.get(app).map_or(0, |route| route.widest);
        self.holdings.first_window(&io.node, app, widest)
    }

    pub(super) fn transmit(&mut self, io: &mut Io, app: &AppId) {
        let Some((route, limits)) = self.routes.get_mut(app).zip(limits_of(&io.node, app)) else {
            return;
        };
        route.follow(io, app, &limits);
        while let Some(max) = route.flight.admit(&limits)
            && let Some((payload, content, is_awaited)) =
                route.next_segment(&mut self.entries, &limits, max)
        {
            let is_urgent = is_awaited || route.flight.is_filling(&limits, content.len());
            let sent = io.send(Purpose::Segment(app.clone()), |node, now, token| {
                node.jobs()
                    .send_segment(now, app, payload, is_urgent, token)
            });
            let refused = match sent {
                Ok(message) => {
                    route.end_turn(&mut self.entries, &content);
                    route.flight.push(io.now, content, message);
                    if let Some(marker) = &mut route.marker {
                        marker.handle_sent(io, app);
                    }
                    continue;
                }
                Err(refused) => refused,
            };
            // Any other refusal ends with an event of the link.
            let is_final = refused == Refused::Undelivered(Undelivered::TooLarge);
            match content {
                Content::Cancel(_) if is_final => {}
                Content::Cancel(_) | Content::Marker => {
                    return route.handle_lost(&mut self.entries, content);
                }
                Content::Span(owner, _) => {
                    route.handle_lost(&mut self.entries, content);
                    route.turns.push_front(owner);
                    if is_final {
                        self.handle_too_large(app, owner);
                    }
                    return;
                }
            }
        }
    }

    fn handle_too_large(&mut self, app: &AppId, owner: StreamOwner) {
        if let Some(entry) = self.entries.change(owner) {
            entry.pair.disconnect();
        }
        self.due.insert(app.clone());
        let failure = StreamFailure::Undelivered(Undelivered::TooLarge);
        self.fail(
            owner,
            failure,
            "the link's messages are too small for a stream",
        );
    }

    pub(crate) fn handle_settled(
        &mut self,
        io: &mut Io,
        app: &AppId,
        token: Token,
        settlement: &Settlement,
    ) {
        let Some(route) = self.routes.get_mut(app) else {
            return;
        };
        let is_delivered = *settlement == Settlement::Delivered;
        if is_delivered && route.is_relayed() {
            route.withdraw_overtaken(io, &mut self.entries, app, token);
        }
        let Some(segment) = route.flight.remove(token) else {
            return;
        };
        if let Some(marker) = &mut route.marker {
            if route.flight.len() == 0 {
                marker.stop(io, app);
            } else if is_delivered {
                marker.handle_acknowledged(io, app, &segment);
            }
        }
        if is_delivered {
            route.flight.handle_acknowledged(io.now, &segment);
            if let Content::Span(owner, span) = &segment.content
                && let Some(entry) = self.entries.change(*owner)
            {
                entry.pair.handle_acknowledged(span);
                // The next value of a watch will find a dead connection, and until then nothing waits for it here.
                if !span.data.is_empty() && !entry.is_watch() {
                    route.pace.handle_data(io, app, *owner);
                }
            }
        } else {
            route.handle_lost(&mut self.entries, segment.content);
        }
        route.account(&io.node, app);
        self.handle_room(app);
    }

    fn handle_room(&mut self, app: &AppId) {
        if self
            .routes
            .get(app)
            .is_some_and(|route| !route.turns.is_empty() || !route.cancels.is_empty())
        {
            self.due.insert(app.clone());
        }
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, change: &LinkChange) {
        if change.state == LinkState::Online {
            return self.handle_room(&change.app);
        }
        self.handle_offline(io, &change.app);
        if change.state == LinkState::Dropped {
            self.handle_dropped(&change.app);
        }
    }

    /// Handles [`Event::Room`](nacp_link::Event::Room), which is the only sign that a link has ended without ever being online.
    pub(crate) fn handle_room_event(&mut self, io: &mut Io, app: &AppId) {
        if io.node.link_state(app).is_some() {
            return self.handle_room(app);
        }
        self.handle_offline(io, app);
        self.handle_dropped(app);
    }

    fn handle_offline(&mut self, io: &mut Io, app: &AppId) {
        let Some(route) = self.routes.get_mut(app) else {
            return;
        };
        for segment in route.flight.handle_offline() {
            io.abandon(app, &segment.message);
            route.handle_lost(&mut self.entries, segment.content);
        }
        if let Some(marker) = &mut route.marker {
            marker.stop(io, app);
        }
        route.pace.handle_offline(io, app);
    }

    fn handle_dropped(&mut self, app: &AppId) {
        self.holdings.handle_link_dropped(app);
        for owner in self.routes.remove(app).into_iter().flat_map(|it| it.turns) {
            if let Some(entry) = self.entries.change(owner) {
                entry.has_turn = false;
            }
        }
    }

    pub(crate) fn handle_marker_due(&mut self, io: &mut Io, app: &AppId) {
        let Some(route) = self.routes.get_mut(app) else {
            return;
        };
        let Some(marker) = &mut route.marker else {
            return;
        };
        let Some(limits) = limits_of(&io.node, app).filter(|limits| limits.is_relayed) else {
            return marker.stop(io, app);
        };
        marker.back_off(io, app);
        if route.flight.len() < limits.count
            && let Some(message) = Marker::send(io, app)
        {
            route.flight.push(io.now, Content::Marker, message);
            route.account(&io.node, app);
        }
    }

    /// Checks a link whose transfer has paused, unless that is because its only job has finished.
    pub(crate) fn handle_pause_due(&mut self, io: &mut Io, app: &AppId) {
        let route = self.routes.get_mut(app);
        let Some(last) = route.and_then(|route| route.pace.handle_due(io, app)) else {
            return;
        };
        let role = self.entries.all.get(&last).map(|entry| &entry.role);
        let is_finished = matches!(role, Some(Role::Caller(calling)) if calling.is_finished);
        if self.holdings.pairs_of(app) > usize::from(is_finished) {
            io.node.apps_mut().check_link(io.now, app);
        }
    }

    pub(crate) fn handle_segment(&mut self, io: &mut Io, from: &AppId, payload: &Payload) {
        let bytes = payload.as_byte_string().unwrap_or_default();
        let Some((header, data)) = Header::read(&bytes) else {
            return tracing::debug!(%from, "ignoring a malformed segment");
        };
        let known = self
            .by_id
            .get(&(from.clone(), (header.from.other(), header.id)));
        let Some(owner) = known.copied() else {
            return self.disown(io, from, &header);
        };
        let Some(entry) = self.entries.change(owner) else {
            return;
        };
        if let (StreamOwner::Call(call), false) = (owner, entry.pair.is_open()) {
            self.commands.push_back(Command::Pin(call));
        }
        if !data.is_empty() {
            let route = self.routes.entry(from.clone()).or_default();
            route.pace.handle_data(io, from, owner);
        }
        if header.cancels {
            entry.pair.end_sending(Err(StreamFailure::Closed));
            self.commands.push_back(Command::Abort(owner));
        } else if let Err(violation) =
            entry
                .pair
                .handle_segment(&header, data, io.node.max_message_bytes())
        {
            tracing::warn!(%from, violation, "ending a job whose peer has broken the rules of streams");
            self.fail(owner, StreamFailure::Violation(violation), violation);
        } else if let (StreamOwner::Call(call), Some(Ok(()))) = (owner, entry.pair.received()) {
            self.commands.push_back(Command::Succeed(call));
        }
    }

    /// Cancels a job that has started after its caller gave up.
    fn disown(&mut self, io: &Io, worker: &AppId, header: &Header) {
        if header.from == Side::Worker && io.node.link_state(worker).is_some() {
            let route = self.routes.entry(worker.clone()).or_default();
            if route.cancels.len() < MAX_CANCELS {
                route.cancels.insert(header.id);
            }
            self.due.insert(worker.clone());
        }
    }
}
