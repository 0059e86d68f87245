//! The caps of one destination, and the sends that wait for them (specification, 19.1 and 19.4).

use std::collections::VecDeque;

use nacp::internal::Login;

use super::Context;
use crate::config::{Config, Overflow};
use crate::effect::{Effect, Notice, Ticket};
use crate::error::{SendError, StorageError};
use crate::log::{Load, Queue, Store, stored_len};
use crate::owner::Owner;
use crate::record::Destination;

/// Bounds what an eviction reads at a time.
const EVICTION_BYTES: u64 = 1 << 20;

pub(super) struct Admission<T> {
    waiting: VecDeque<(Owner, Vec<u8>, T)>,
    /// Whether [`Notice::Full`] has been given since a send last found the store at most half full.
    has_warned: bool,
}

impl<T: Ticket> Admission<T> {
    pub(super) const fn new() -> Self {
        Self {
            waiting: VecDeque::new(),
            has_warned: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn push(&mut self, owner: Owner, body: Vec<u8>, ticket: T) {
        // So sends that time out, one after another, take no more memory than those that still wait.
        if self.waiting.len() == self.waiting.capacity() {
            self.waiting.retain(|(.., ticket)| !ticket.is_cancelled());
        }
        self.waiting.push_back((owner, body, ticket));
    }

    /// Replaces the pending owners.
    pub(super) fn resolve(&mut self, mut owner_of: impl FnMut(Login) -> Owner) {
        for (owner, ..) in &mut self.waiting {
            if let Owner::Pending(login) = *owner {
                *owner = owner_of(login);
            }
        }
    }

    pub(super) fn run(
        &mut self,
        cx: &mut Context<T>,
        destination: &Destination,
        store: &mut Store,
    ) -> Option<Result<(), StorageError>> {
        let mut result = None;
        loop {
            let (owner, bodies, tickets) = self.take(cx, destination, store.load());
            if bodies.is_empty() {
                return result;
            }
            let (mut rest, must_sync) = (&bodies[..], cx.config.sync_interval.is_none());
            let bytes: u64 = bodies.iter().map(|body| stored_len(body)).sum();
            let appended = (cx.volume.fit_reserve(store.load().bytes + bytes)).and_then(|()| {
                store
                    .calls
                    .append(&mut cx.volume, owner, &mut rest, must_sync)
            });
            let stored = bodies.len() - rest.len();
            for (index, ticket) in tickets.into_iter().enumerate() {
                let result = if index < stored { &Ok(()) } else { &appended };
                let result = result.clone().map_err(SendError::Storage);
                cx.effects.push_back(Effect::Settle(ticket, result));
            }
            // Only now, so that a send which fails has cost nothing.
            if stored > 0 && cx.config.overflow == Overflow::Evict {
                let evicted = evict(cx, store);
                cx.notify(Some(destination), Notice::Evicted(evicted));
            }
            result = Some(cx.check(appended));
        }
    }

    /// Takes the sends that may be stored, in order and as far as they have one owner, and refuses those that must be.
    fn take(
        &mut self,
        cx: &mut Context<T>,
        destination: &Destination,
        mut load: Load,
    ) -> (Owner, Vec<Vec<u8>>, Vec<T>) {
        let (mut common, mut bodies, mut tickets) = (Owner::Unknown, Vec::new(), Vec::new());
        while let Some((owner, body, ticket)) =
            (self.waiting).pop_front_if(|it| bodies.is_empty() || it.0 == common)
        {
            if ticket.is_cancelled() {
                continue;
            }
            let bytes = stored_len(&body);
            let after = load + Load { records: 1, bytes };
            if is_within(&cx.config, after) || cx.config.overflow == Overflow::Evict {
                self.has_warned &= !is_within_half(&cx.config, load);
                (load, common) = (after, owner);
                bodies.push(body);
                tickets.push(ticket);
                continue;
            }
            if !std::mem::replace(&mut self.has_warned, true) {
                cx.notify(Some(destination), Notice::Full);
            }
            if cx.config.overflow == Overflow::Wait {
                self.waiting.push_front((owner, body, ticket));
                break;
            }
            (cx.effects).push_back(Effect::Settle(ticket, Err(SendError::Full)));
        }
        (common, bodies, tickets)
    }

    pub(super) fn close(&mut self, cx: &mut Context<T>) {
        let tickets = self.waiting.drain(..).map(|(.., ticket)| ticket);
        (cx.effects).extend(tickets.map(|it| Effect::Settle(it, Err(SendError::Closed))));
    }
}

const fn is_within(config: &Config, load: Load) -> bool {
    load.records <= config.max_records && load.bytes <= config.max_bytes
}

fn is_within_half(config: &Config, load: Load) -> bool {
    is_within(config, load + load)
}

/// Removes the oldest dead letters, and then the oldest records, until the store is within its caps. Returns their number.
fn evict<T>(cx: &mut Context<T>, store: &mut Store) -> u64 {
    let calls = store.calls.load();
    let dead = evict_from(cx, &mut store.dead, calls);
    dead + evict_from(cx, &mut store.calls, store.dead.load())
}

fn evict_from<T>(cx: &mut Context<T>, queue: &mut Queue, other: Load) -> u64 {
    let (mut count, mut rest) = (0, queue.span());
    while !is_within(&cx.config, queue.load() + other) && !rest.is_empty() {
        let load = queue.load() + other;
        let limit = Load {
            records: load.records.saturating_sub(cx.config.max_records).max(1),
            bytes: EVICTION_BYTES,
        };
        let read = queue.read(&mut cx.volume, rest.clone(), limit);
        let Ok(batch) = cx.check(read) else { break };
        rest.start = batch.next;
        for entry in batch.entries {
            // The read may have made room itself, by removing damaged records.
            if !is_within(&cx.config, queue.load() + other) {
                count += u64::from(queue.remove(entry.place, entry.len));
            }
        }
    }
    count
}
