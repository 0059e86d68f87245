//! The dispatchers that wait to hear of a free slot (specification, 15.5.9).
//!
//! No slot is reserved for them, since each waits at many workers and needs only one.

use std::time::{Duration, Instant};

use nacp_link::{Answer, RunningId};
use nacp_proto::Text;

use crate::io::{Alarm, Io, Timer, after};
use crate::wire::{Located, encode};

/// How long the dispatchers that were told have to take the slots, before the next are told.
const TURN: Duration = Duration::from_millis(100);

/// The most requests that wait for one name. A further one hears that no slot is free.
const MAX_WAITING: usize = 4096;

/// The most slots in one response.
const MAX_FREE: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Vacancies {
    lines: Vec<Line>,
    alarm: Alarm,
}

/// The requests for one name.
#[derive(Debug)]
struct Line {
    name: Text,
    /// Oldest first, each with how long a slot must have been free.
    waiting: Vec<(RunningId, Duration)>,
    free_since: Option<Instant>,
    next_turn: Instant,
}

impl Vacancies {
    /// `free` is `None` if no job of that name can start any more.
    pub(super) fn handle_request(
        &mut self,
        io: &mut Io,
        request: &RunningId,
        name: Text,
        wait: Duration,
        free: Option<usize>,
    ) {
        if wait.is_zero() || free.is_none() {
            return respond(io, request, free);
        }
        match self.lines.iter_mut().find(|line| line.name == name) {
            Some(line) if line.waiting.len() >= MAX_WAITING => respond(io, request, Some(0)),
            Some(line) => line.waiting.push((request.clone(), wait)),
            None => self.lines.push(Line {
                name,
                waiting: vec![(request.clone(), wait)],
                free_since: None,
                next_turn: io.now,
            }),
        }
    }

    /// Ends a request that nobody waits for. Returns `false` if it is not one of these.
    pub(super) fn dismiss(&mut self, io: &mut Io, request: &RunningId) -> bool {
        for line in &mut self.lines {
            if let Some(index) = line.waiting.iter().position(|(id, _)| id == request) {
                line.waiting.remove(index);
                respond(io, request, Some(0));
                return true;
            }
        }
        false
    }

    pub(super) fn advance(&mut self, io: &mut Io, free: impl Fn(&str) -> Option<usize>) {
        if self.lines.is_empty() {
            return;
        }
        let lines = self.lines.iter_mut();
        let next = lines
            .filter_map(|line| line.advance(io, free(&line.name)))
            .min();
        self.lines.retain(|line| !line.waiting.is_empty());
        io.set(&mut self.alarm, Timer::Vacancies, next);
    }
}

impl Line {
    /// Responds to those whose turn it is, and returns the time of the next turn.
    fn advance(&mut self, io: &mut Io, free: Option<usize>) -> Option<Instant> {
        let Some(free) = free else {
            for (request, _) in std::mem::take(&mut self.waiting) {
                respond(io, &request, None);
            }
            return None;
        };
        if free == 0 {
            (self.free_since, self.next_turn) = (None, io.now);
            return None;
        }
        let (now, since) = (io.now, *self.free_since.get_or_insert(io.now));
        if self.next_turn <= now {
            let share = free.div_ceil(self.waiting.len().max(1));
            let due = self
                .waiting
                .extract_if(.., |(_, wait)| after(since, *wait) <= now);
            for (request, _) in due.take(free) {
                respond(io, &request, Some(share));
                self.next_turn = after(now, TURN);
            }
        }
        let shortest = self.waiting.iter().map(|(_, wait)| *wait).min()?;
        Some(after(since, shortest).max(self.next_turn))
    }
}

fn respond(io: &mut Io, request: &RunningId, free: Option<usize>) {
    let located = Located {
        is_accepting: free.is_some(),
        free: Some(free.unwrap_or(0).min(MAX_FREE)),
        ..Located::default()
    };
    io.respond(request, Answer::ok(encode(&located)));
}
