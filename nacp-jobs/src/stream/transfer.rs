//! Sends and receives the segments of all streams (specification, 17.2 and 17.4).

use std::collections::VecDeque;

use nacp_link::{LinkChange, LinkState, Refused, Settlement, Token, Undelivered};
use nacp_proto::{Account, AppId, Compact, Payload};

use super::api::StreamFailure;
use super::entry::{Calling, Entry, Role};
use super::flight::{Flight, InFlight};
use super::pair::Pair;
use super::segment::{Header, Side};
use super::{Command, Streams};
use crate::ids::{CallId, StreamOwner};
use crate::io::{Io, Purpose};

/// With so many pairs waiting for a link, unknown ids get no response. It is the default of `max_requests`.
const MAX_TURNS: usize = 16_384;
/// The data that fits a compact message, after the byte string's head. The ACK of such a message needs no write of its own.
const COMPACT: usize = Compact::MAX_PAYLOAD - 3 - Header::LEN;
/// Up to this size, several compact messages cost less than that write.
const LIGHT: u64 = 3 * COMPACT as u64;

/// The streams' use of one link.
#[derive(Debug, Default)]
pub(super) struct Route {
    /// The entries that have a segment to send.
    turns: VecDeque<StreamOwner>,
    flight: Flight,
    /// Sums the large items that this app's handlers hold for the other, outside the node's accounts.
    pub(super) hoard: Account,
    /// The last entry that was granted an item beyond the usual budget.
    pub(super) lone_reader: Option<StreamOwner>,
}

impl Route {
    pub(super) fn push(&mut self, owner: StreamOwner) {
        self.turns.push_back(owner);
    }
}

impl Streams {
    pub(super) fn transmit(&mut self, io: &mut Io, app: &AppId) {
        let Some((route, limits)) = self.routes.get_mut(app).zip(io.node.segment_limits(app))
        else {
            return;
        };
        while let Some(max) = route.flight.admit(&limits)
            && let Some(owner) = route.turns.pop_front()
        {
            let Some(entry) = self.entries.change(owner) else {
                continue;
            };
            entry.has_turn = entry.pair.has_segment();
            if !entry.has_turn {
                continue;
            }
            let is_light =
                entry.pair.sender().sendable() <= LIGHT && !route.flight.is_filling(&limits, 0);
            let max = if is_light { max.min(COMPACT) } else { max };
            let (payload, span, is_awaited) = entry.pair.next_segment(max);
            let is_urgent = is_awaited || route.flight.is_filling(&limits, span.data.len());
            let sent = io.send(Purpose::Segment(app.clone()), |node, now, token| {
                node.send_segment(now, app, payload, is_urgent, token)
            });
            match sent {
                Ok(message) => route.flight.push(InFlight {
                    owner,
                    message,
                    span,
                    sent_at: io.now,
                }),
                Err(refused) => {
                    entry.pair.handle_lost(span);
                    route.turns.push_front(owner);
                    // Any other refusal ends with an event of the link.
                    if let Refused::Undelivered(reason @ Undelivered::TooLarge) = refused {
                        entry.pair.disconnect();
                        self.due.insert(app.clone());
                        self.fail(
                            owner,
                            StreamFailure::Undelivered(reason),
                            "the link's messages are too small for a stream",
                        );
                    }
                    return;
                }
            }
            entry.has_turn = entry.pair.has_segment();
            route.turns.extend(entry.has_turn.then_some(owner));
        }
    }

    pub(crate) fn handle_settled(
        &mut self,
        io: &Io,
        app: &AppId,
        token: Token,
        settlement: &Settlement,
    ) {
        let Some(route) = self.routes.get_mut(app) else {
            return;
        };
        let Some(segment) = route.flight.remove(token) else {
            return;
        };
        let entry = self.entries.change(segment.owner);
        if *settlement == Settlement::Delivered {
            route.flight.handle_acknowledged(io.now, &segment);
            if let Some(entry) = entry {
                entry.pair.handle_acknowledged(&segment.span);
            }
        } else if let Some(entry) = entry {
            entry.pair.handle_lost(segment.span);
        }
        self.handle_room(app);
    }

    pub(crate) fn handle_room(&mut self, app: &AppId) {
        if self
            .routes
            .get(app)
            .is_some_and(|route| !route.turns.is_empty())
        {
            self.due.insert(app.clone());
        }
    }

    pub(crate) fn handle_link(&mut self, io: &mut Io, change: &LinkChange) {
        if change.state == LinkState::Online {
            return self.handle_room(&change.app);
        }
        let Some(route) = self.routes.get_mut(&change.app) else {
            return;
        };
        for segment in route.flight.handle_offline() {
            io.abandon(&change.app, &segment.message);
            if let Some(entry) = self.entries.change(segment.owner) {
                entry.pair.handle_lost(segment.span);
            }
        }
        if change.state == LinkState::Dropped {
            for owner in route.turns.drain(..) {
                if let Some(entry) = self.entries.change(owner) {
                    entry.has_turn = false;
                }
            }
            self.routes.remove(&change.app);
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
        let Some(owner) = known.copied().or_else(|| self.disown(io, from, &header)) else {
            return;
        };
        let Some(entry) = self.entries.change(owner) else {
            return;
        };
        if let (StreamOwner::Call(call), false) = (owner, entry.pair.is_open()) {
            self.commands.push_back(Command::Pin(call));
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
        }
    }

    /// Makes an entry that only cancels a job which has started after its caller gave up.
    fn disown(&mut self, io: &mut Io, worker: &AppId, header: &Header) -> Option<StreamOwner> {
        let waiting = self.routes.get(worker).map_or(0, |route| route.turns.len());
        if header.from != Side::Worker || waiting >= MAX_TURNS {
            return None;
        }
        let mut pair = Pair::new(Side::Caller, header.id, 0, 0);
        pair.fail(StreamFailure::Closed);
        pair.send_cancel();
        let role = Role::Caller(Calling {
            has_used_input: false,
            is_finished: true,
            is_released: true,
        });
        let owner = StreamOwner::Call(CallId(io.next_id()));
        self.insert(io, owner, Entry::new(pair, worker.clone(), role));
        self.bind(owner, worker).then_some(owner)
    }
}
