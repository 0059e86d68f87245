//! Group commit with retry: the changes made during one write form the next (specification, 15.4).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nacp_link::Token;
use nacp_proto::Payload;

use super::record::{FIELDS, Field, entry_key};
use crate::effect::Change;
use crate::ids::{JobId, JobKey};
use crate::io::{Io, Timer, backoff};

pub const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));

/// A value of at most so many bytes is no more likely to fail a write than the record of an abort.
pub const SMALL: usize = 1024;

/// Fewer consecutive failures, which span less than 350 ms, may be a reconnect and are no reason to discard a value.
const PERSISTENT_FAILURES: u32 = 4;

/// How long after a start a write that only accepts jobs waits for that job's result.
const LINGER: Duration = Duration::from_millis(1);

/// What happens to a job once a batch is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiter {
    Accept,
    Abort,
    /// The job leaves the state that it entered with this transition count.
    Advance(u32),
    Checkpoint(Token),
    /// The id is that of a deletion, and not of a job.
    Delete,
}

#[derive(Debug)]
struct Batch<W> {
    /// Only the last change to each entry is kept, so a failing store does not make this grow without bound.
    /// A B-tree, because keys are inserted in random order and a batch can hold millions.
    changes: BTreeMap<Vec<u8>, Option<Payload>>,
    waiters: Vec<W>,
    /// Its success says nothing about the changes that it has overtaken.
    is_partial: bool,
}

impl<W> Default for Batch<W> {
    fn default() -> Self {
        Self {
            changes: BTreeMap::new(),
            waiters: Vec::new(),
            is_partial: false,
        }
    }
}

#[derive(Debug)]
enum Phase<W> {
    Ready,
    Writing(Batch<W>),
    Backoff,
}

/// `W` is what waits for a commit.
#[derive(Debug)]
pub struct Journal<W = (JobId, Waiter)> {
    next: Batch<W>,
    phase: Phase<W>,
    /// The waiters of a committed batch that has not been reported, although the next write has begun.
    unreported: Option<Vec<W>>,
    failures: u32,
    error: Option<String>,
    /// When a job last started, unless a write has begun since.
    started_at: Option<Instant>,
}

impl<W> Default for Journal<W> {
    fn default() -> Self {
        Self {
            next: Batch::default(),
            phase: Phase::Ready,
            unreported: None,
            failures: 0,
            error: None,
            started_at: None,
        }
    }
}

/// The entries of a worker.
impl Journal {
    pub(crate) fn set(&mut self, job: &JobKey, field: Field, value: Option<Payload>) {
        self.next.changes.insert(entry_key(job, field as u8), value);
    }

    pub(crate) fn delete(&mut self, job: &JobKey) {
        self.delete_fields(job, 0..FIELDS);
    }

    /// Deletes the entries that only a newer format can have written.
    pub(crate) fn delete_unknown(&mut self, job: &JobKey) {
        self.delete_fields(job, FIELDS..=u8::MAX);
    }

    fn delete_fields(&mut self, job: &JobKey, fields: impl Iterator<Item = u8>) {
        self.next
            .changes
            .extend(fields.map(|field| (entry_key(job, field), None)));
    }

    /// Returns whether the next write holds up more than the acceptance of queued jobs.
    pub(crate) fn is_urgent(&self) -> bool {
        self.next
            .waiters
            .iter()
            .any(|(_, waiter)| *waiter != Waiter::Accept)
    }

    /// Returns the tokens of a job's checkpoints that wait for the next write, which no longer confirms them.
    pub(crate) fn take_checkpoints(&mut self, job: JobId) -> Vec<Token> {
        let mut tokens = Vec::new();
        self.next.waiters.retain(|waiter| match *waiter {
            (id, Waiter::Checkpoint(token)) if id == job => {
                tokens.push(token);
                false
            }
            _ => true,
        });
        tokens
    }

    /// Waits for the changes made so far, of which there must be at least one.
    pub(crate) fn wait(&mut self, job: JobId, waiter: Waiter) {
        self.after_commit((job, waiter));
    }
}

impl<W> Journal<W> {
    pub fn put(&mut self, key: Vec<u8>, value: Option<Payload>) {
        self.next.changes.insert(key, value);
    }

    /// Takes a change out of the next write.
    pub fn withdraw(&mut self, key: &[u8]) -> Option<Option<Payload>> {
        self.next.changes.remove(key)
    }

    pub fn after_commit(&mut self, waiter: W) {
        self.next.waiters.push(waiter);
    }

    pub fn has_changes(&self) -> bool {
        !self.next.changes.is_empty()
    }

    /// Returns the entries of the next write whose keys have this prefix.
    pub fn pending(&self, prefix: &'static [u8]) -> impl Iterator<Item = &Vec<u8>> {
        let keys = self
            .next
            .changes
            .range(prefix.to_vec()..)
            .map(|(key, _)| key);
        keys.take_while(move |key| key.starts_with(prefix))
    }

    /// Returns the latest change to an entry that is not known to be committed.
    pub fn uncommitted(&self, key: &[u8]) -> Option<&Option<Payload>> {
        self.next.changes.get(key).or_else(|| match &self.phase {
            Phase::Writing(batch) => batch.changes.get(key),
            Phase::Ready | Phase::Backoff => None,
        })
    }

    /// Returns whether writes keep failing, and the size of an entry's new value may be the cause.
    pub fn is_blocked_by(&self, key: &[u8]) -> bool {
        self.failures >= PERSISTENT_FAILURES
            && matches!(self.uncommitted(key), Some(Some(value)) if value.len() > SMALL)
    }

    /// Returns the entries of the next write by which it [is blocked](Self::is_blocked_by).
    pub fn blocking(&self) -> impl Iterator<Item = &[u8]> {
        let keys = self.error.iter().flat_map(|_| self.next.changes.keys());
        keys.map(Vec::as_slice)
            .filter(|key| self.is_blocked_by(key))
    }

    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub fn is_idle(&self) -> bool {
        self.next.changes.is_empty() && !matches!(self.phase, Phase::Writing(_))
    }

    pub const fn note_start(&mut self, now: Instant) {
        self.started_at = Some(now);
    }

    /// Returns whether the next write waits for the result of a job that has just started, and if so sets a timer.
    /// `only_accepts` says whether the write's waiters are all for jobs that must queue anyway.
    pub fn lingers(&self, io: &mut Io, only_accepts: impl FnOnce(&[W]) -> bool) -> bool {
        let left = self
            .started_at
            .map_or(Duration::ZERO, |at| LINGER.saturating_sub(io.now - at));
        let lingers = !left.is_zero() && self.is_due() && only_accepts(&self.next.waiters);
        if lingers {
            io.wake_after(left, Timer::StoreLinger);
        }
        lingers
    }

    /// Returns the next write if one is due.
    pub fn flush(&mut self) -> Option<Vec<Change>> {
        if !self.is_due() {
            return None;
        }
        let batch = std::mem::take(&mut self.next);
        Some(self.start(batch))
    }

    /// Like [`flush`](Self::flush), but leaves the changes to other entries, and what waits for them, to a later write.
    /// `interim` has values for some of those entries, which stand until then.
    pub fn flush_only(
        &mut self,
        keys: impl Iterator<Item = Vec<u8>>,
        interim: Vec<Change>,
    ) -> Option<Vec<Change>> {
        if !self.is_due() {
            return None;
        }
        let changes = keys
            .filter_map(|key| self.next.changes.remove(&key).map(|value| (key, value)))
            .chain(interim)
            .collect();
        let is_partial = self.has_changes();
        let waiters = if is_partial {
            Vec::new()
        } else {
            self.take_waiters()
        };
        Some(self.start(Batch {
            changes,
            waiters,
            is_partial,
        }))
    }

    /// Returns whether a write could begin now.
    pub const fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Ready)
    }

    pub fn is_due(&self) -> bool {
        self.is_ready() && self.has_changes()
    }

    fn start(&mut self, batch: Batch<W>) -> Vec<Change> {
        let mut changes = Vec::with_capacity(batch.changes.len());
        for (key, value) in &batch.changes {
            changes.push((key.clone(), value.clone()));
        }
        (self.phase, self.started_at) = (Phase::Writing(batch), None);
        changes
    }

    /// Returns the next write when the current one has succeeded, ahead of [`committed`](Self::committed).
    pub(crate) fn flush_early(&mut self) -> Option<Vec<Change>> {
        if !self.has_changes()
            || self.unreported.is_some()
            || !matches!(self.phase, Phase::Writing(_))
        {
            return None;
        }
        self.unreported = Some(self.committed());
        self.flush()
    }

    pub fn committed(&mut self) -> Vec<W> {
        if let Some(waiters) = self.unreported.take() {
            return waiters;
        }
        let Phase::Writing(batch) = std::mem::replace(&mut self.phase, Phase::Ready) else {
            return Vec::new();
        };
        if batch.is_partial {
            return batch.waiters;
        }
        if self.error.take().is_some() {
            tracing::warn!(failed_writes = self.failures, "the job store has recovered");
        }
        self.failures = 0;
        batch.waiters
    }

    /// Schedules a retry, which is due at once without a timer, and returns all waiters.
    /// Those that keep waiting must be registered again.
    pub fn failed(&mut self, io: &mut Io, error: &str, retry: Option<Timer>) -> Vec<W> {
        if let Phase::Writing(mut batch) = std::mem::replace(&mut self.phase, Phase::Backoff) {
            batch.changes.extend(std::mem::take(&mut self.next.changes));
            batch.waiters.append(&mut self.next.waiters);
            batch.is_partial = false;
            self.next = batch;
        }
        let retry_in = backoff(&mut self.failures, RETRY) * u32::from(retry.is_some());
        tracing::error!(
            error,
            ?retry_in,
            "cannot write to the job store; refusing new keyed jobs"
        );
        match retry {
            Some(timer) => io.wake_after(retry_in, timer),
            None => self.end_backoff(),
        }
        self.error = Some(error.to_owned());
        self.take_waiters()
    }

    /// Returns what waits for the next write.
    pub fn take_waiters(&mut self) -> Vec<W> {
        std::mem::take(&mut self.next.waiters)
    }

    pub fn end_backoff(&mut self) {
        if matches!(self.phase, Phase::Backoff) {
            self.phase = Phase::Ready;
        }
    }
}
