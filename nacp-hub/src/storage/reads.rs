//! Batched reads, which see the values as they were when requested.

use std::collections::VecDeque;

use hashbrown::HashMap;
use nacp_jobs::Effect;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::{Io, backoff};
use nacp_jobs::owner::journal::{Journal, RETRY};
use nacp_proto::Payload;

use super::keys::Location;
use crate::awaited::HubTimer;
use crate::job::record::{Field, Record};

/// A batch of reads ends once it has so many keys or bytes.
const BATCH_KEYS: usize = 512;
const BATCH_BYTES: u64 = 16 << 20;

/// The most batches of reads that a write waits for, so that jobs can move with it.
const MAX_ROUNDS: u8 = 4;

#[derive(Debug)]
enum Value {
    Known(Option<Payload>),
    Stored(Entry),
}

#[derive(Debug, Default)]
pub(super) struct Entry {
    key: Vec<u8>,
    /// 0 if it is absent.
    size: u64,
    /// Whether this run of the hub has written it, with exactly that size.
    is_fresh: bool,
}

impl Entry {
    /// For a value whose size is only estimated.
    pub(super) const fn estimated(key: Vec<u8>, size: u64) -> Self {
        Self {
            key,
            size,
            is_fresh: false,
        }
    }

    pub(super) fn of(id: JobId, record: &Record, field: Field) -> Self {
        match record.size(field) {
            0 => Self::default(),
            size => Self {
                key: Location::of(id, record).value_key(field),
                size,
                is_fresh: record.is_fresh[field as usize],
            },
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reading {
    Idle,
    Keys(usize),
    Backoff,
    /// Nothing is read or written any more, since memory and the store disagree.
    Rewound,
}

/// The reads that have not completed, each with the `R` that waits for it.
#[derive(Debug)]
pub(super) struct Reads<R> {
    queue: VecDeque<(R, Vec<Value>)>,
    /// How many reads wait for each key.
    pinned: HashMap<Vec<u8>, usize>,
    /// How many reads must complete before the next write, which changes one of their keys.
    barrier: usize,
    /// How many reads the next write waits for unless they fail, because jobs move with those values.
    moving: usize,
    /// How many batches of reads it has waited for.
    rounds: u8,
    reading: Reading,
    failures: u32,
    error: Option<String>,
}

impl<R> Reads<R> {
    pub(super) fn new() -> Self {
        Self {
            queue: VecDeque::new(),
            pinned: HashMap::new(),
            barrier: 0,
            moving: 0,
            rounds: 0,
            reading: Reading::Idle,
            failures: 0,
            error: None,
        }
    }

    pub(super) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn is_rewound(&self) -> bool {
        self.reading == Reading::Rewound
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &R> {
        self.queue.iter().map(|(read, _)| read)
    }

    pub(super) fn waiting_mut(&mut self) -> impl Iterator<Item = &mut R> {
        self.queue.iter_mut().map(|(read, _)| read)
    }

    /// Notes that the next write changes a key.
    pub(super) fn note_change(&mut self, key: &[u8]) {
        if self.pinned.contains_key(key) {
            self.barrier = self.queue.len();
        }
    }

    pub(super) const fn blocks_write(&self) -> bool {
        self.barrier > 0
    }

    /// Notes that a job moves with the values of the last read.
    pub(super) fn note_move(&mut self) {
        self.moving = self.queue.len();
    }

    pub(super) const fn has_moves(&self) -> bool {
        self.moving > 0 && self.rounds < MAX_ROUNDS
    }

    pub(super) const fn note_write(&mut self) {
        self.rounds = 0;
    }

    pub(super) fn push<C>(
        &mut self,
        entries: impl Iterator<Item = Entry>,
        journal: &Journal<C>,
        read: R,
    ) {
        let values = entries.map(|entry| {
            if entry.size == 0 {
                return Value::Known(None);
            }
            if let Some(value) = journal.uncommitted(&entry.key) {
                return Value::Known(value.clone());
            }
            *self.pinned.entry(entry.key.clone()).or_default() += 1;
            Value::Stored(entry)
        });
        self.queue.push_back((read, values.collect()));
    }

    pub(super) fn push_known(&mut self, values: Vec<Option<Payload>>, read: R) {
        let values = values.into_iter().map(Value::Known);
        self.queue.push_back((read, values.collect()));
    }

    pub(super) fn poll(&mut self) -> Option<(R, Vec<Option<Payload>>)> {
        let is_known = |value: &Value| matches!(value, Value::Known(_));
        // Values arrive in order, so the last is the likeliest to be missing.
        let (read, values) = self
            .queue
            .pop_front_if(|(_, values)| values.iter().rev().all(is_known))?;
        self.barrier = self.barrier.saturating_sub(1);
        self.moving = self.moving.saturating_sub(1);
        let values = values.into_iter().map(|value| match value {
            Value::Known(value) => value,
            Value::Stored(_) => None,
        });
        Some((read, values.collect()))
    }

    /// Asks for the next batch, unless one is outstanding.
    pub(super) fn start(&mut self, io: &mut Io) {
        if self.reading == Reading::Idle {
            let (mut keys, mut bytes) = (Vec::new(), 0);
            for value in self.queue.iter().flat_map(|(_, values)| values) {
                if let Value::Stored(Entry { key, size, .. }) = value {
                    keys.push(key.clone());
                    bytes += size;
                }
                if keys.len() >= BATCH_KEYS || bytes >= BATCH_BYTES {
                    break;
                }
            }
            if !keys.is_empty() {
                self.reading = Reading::Keys(keys.len());
                io.emit(Effect::HubRead(keys));
            }
        }
    }

    pub(super) fn handle_read(
        &mut self,
        io: &mut Io,
        result: Result<Vec<Option<Vec<u8>>>, String>,
        delays_write: bool,
    ) {
        let Reading::Keys(count) = self.reading else {
            return;
        };
        self.rounds += u8::from(delays_write);
        let error = match result {
            Ok(found) if found.len() == count && self.has_lost_writes(&found) => {
                return self.handle_rewind(io);
            }
            Ok(found) if found.len() == count => return self.fill(found),
            Ok(found) => format!(
                "the storage returned {} values for {count} keys",
                found.len()
            ),
            Err(error) => error,
        };
        let retry_in = backoff(&mut self.failures, RETRY);
        tracing::error!(
            error,
            ?retry_in,
            "cannot read from the job store; refusing new jobs"
        );
        io.wake_after(retry_in, HubTimer::ReadRetry.into());
        (self.reading, self.error) = (Reading::Backoff, Some(error));
    }

    pub(super) fn handle_rewind(&mut self, io: &mut Io) {
        if !self.is_rewound() {
            let error = "the store has lost a write that it had confirmed";
            tracing::error!("{error}; stopping, so that a restart loads what it has");
            (self.reading, self.error) = (Reading::Rewound, Some(error.to_owned()));
            io.emit(Effect::HubRewound);
        }
    }

    /// Returns whether the values of the outstanding read contradict what this run has committed.
    fn has_lost_writes(&self, found: &[Option<Vec<u8>>]) -> bool {
        let values = self.queue.iter().flat_map(|(_, values)| values);
        let entries = values.filter_map(|value| match value {
            Value::Stored(entry) => Some(entry),
            Value::Known(_) => None,
        });
        entries.zip(found).any(|(entry, bytes)| {
            entry.is_fresh && bytes.as_ref().map_or(0, Vec::len) as u64 != entry.size
        })
    }

    fn fill(&mut self, found: Vec<Option<Vec<u8>>>) {
        (self.reading, self.failures, self.error) = (Reading::Idle, 0, None);
        let waiting = self
            .queue
            .iter_mut()
            .flat_map(|(_, values)| values)
            .filter(|value| matches!(value, Value::Stored(..)));
        for (bytes, value) in found.into_iter().zip(waiting) {
            let known = Value::Known(bytes.and_then(|bytes| Payload::from_received(bytes).ok()));
            if let Value::Stored(Entry { key, .. }) = std::mem::replace(value, known) {
                self.pinned
                    .entry(key)
                    .and_replace_entry_with(|_, count| (count > 1).then(|| count - 1));
            }
        }
    }

    pub(super) const fn end_backoff(&mut self) {
        self.reading = Reading::Idle;
    }

    pub(super) fn abandon(&mut self) -> Vec<R> {
        (self.barrier, self.moving) = (0, 0);
        self.queue.drain(..).map(|(read, _)| read).collect()
    }
}
