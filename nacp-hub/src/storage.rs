//! A hub's view of its store: what it writes under which key, and the commits that follow.

mod archived;
pub(crate) mod format;
pub(crate) mod keys;
pub(crate) mod load;
mod purge;
mod reads;
mod relocation;

use std::time::{Duration, Instant};

use nacp_jobs::Effect;
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::journal::Journal;
use nacp_jobs::owner::log::{Log, MAX_BYTES};
use nacp_jobs::owner::set::JobSet;
use nacp_jobs::wire::encode;
use nacp_proto::{Instance, Payload};

use crate::awaited::HubTimer;
use crate::catalog::{Group, Job, Losses, Stub};
use crate::job::record::{Field, Record};
use crate::scheduler::Limiter;
use crate::schedules::Cursor;
use format::{Evicted, FORMAT, Meta};
use keys::{
    Location, MAX_CHUNKS, MEMBERS, META, PACES, SCHEDULES, STUBS, chunk_key, evicted_key,
    job_of_value, losses_key, segment_key,
};
use purge::Purge;
use reads::{Entry, Reads};
use relocation::{Leftovers, Relocation};

/// A log that fits in a page, or is mostly new, is as cheap to rewrite as to append to.
const SHORT_LOG: usize = 4096;

/// The most job numbers reserved in advance.
const MAX_RESERVED: u64 = 4096;

/// The newest jobs never move, since this many share a few pages.
const NEWEST: u64 = 256;

/// How long no stubs are stored once they may have been too large for the store.
const SEGMENT_PAUSE: Duration = Duration::from_secs(60);

/// About the size of a record.
const RECORD_BYTES: u64 = 512;

/// `C` waits for a commit and `R` for a read. Each kind completes in order.
#[derive(Debug)]
pub(crate) struct Store<C, R> {
    pub(crate) meta: Meta,
    /// Whether the store is still empty. Its first write must hold `meta`, without which it is no hub's store.
    lacks_meta: bool,
    /// Part of each new attempt key, so that a restored store cannot repeat one.
    pub(crate) run: u64,
    /// The last job numbers at the start and now.
    numbers: (u64, u64),
    journal: Journal<C>,
    /// The jobs whose records belong to the next write. One may change several times before that begins.
    unencoded: JobSet,
    reads: Reads<R>,
    relocation: Relocation,
    purge: Purge,
    omits_stubs_until: Option<Instant>,
    /// Why the last check of the store has failed. Only a failed read or write refuses jobs.
    outage: Option<String>,
}

impl<C, R> Store<C, R> {
    pub(crate) fn new(stored: Option<Meta>, instance: Instance, relocation: Relocation) -> Self {
        let lacks_meta = stored.is_none();
        let meta = stored.unwrap_or_else(|| Meta::new(instance));
        Self {
            lacks_meta,
            numbers: (meta.last_job, meta.last_job),
            meta,
            journal: Journal::default(),
            unencoded: JobSet::default(),
            run: format::run_of(instance),
            reads: Reads::new(),
            relocation,
            purge: Purge::default(),
            omits_stubs_until: None,
            outage: None,
        }
    }

    pub(crate) fn error(&self) -> Option<&str> {
        self.journal.error().or_else(|| self.reads.error())
    }

    /// As [`error`](Self::error), or why the last check has failed.
    pub(crate) fn any_error(&self) -> Option<&str> {
        self.error().or(self.outage.as_deref())
    }

    pub(crate) fn handle_checked(&mut self, result: Result<(), &str>) {
        match (result, &self.outage) {
            (Err(error), None) => tracing::error!(error, "the job store is unavailable"),
            (Ok(()), Some(_)) => tracing::warn!("the job store is available again"),
            (Err(_), Some(_)) | (Ok(()), None) => {}
        }
        self.outage = result.err().map(str::to_owned);
    }

    pub(crate) fn is_write_failing(&self) -> bool {
        self.journal.error().is_some()
    }

    pub(crate) fn is_read_failing(&self) -> bool {
        self.reads.error().is_some()
    }

    pub(crate) const fn can_write(&self) -> bool {
        self.journal.is_ready()
    }

    pub(crate) fn is_blocked_by(&self, location: Location, field: Field) -> bool {
        self.journal.is_blocked_by(&location.value_key(field))
    }

    /// Returns the jobs with a value whose size may be why writes are failing.
    pub(crate) fn blocking_jobs(&self) -> Vec<JobId> {
        self.journal.blocking().filter_map(job_of_value).collect()
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.error().is_none()
            && !(self.journal.is_idle() && self.unencoded.is_empty() && self.reads.is_empty())
    }

    /// Reserves numbers in growing blocks. A database keeps each version of a row while another session holds a snapshot.
    pub(crate) fn next_job(&mut self) -> JobId {
        self.numbers.1 += 1;
        let (first, last) = self.numbers;
        if last > self.meta.last_job {
            self.meta.last_job = last + MAX_RESERVED.min((last - first) / 4);
            self.save_meta();
        }
        JobId(last)
    }

    pub(crate) fn save_meta(&mut self) {
        self.lacks_meta = false;
        self.journal.put(META.to_vec(), Some(encode(&self.meta)));
    }

    pub(crate) const fn last_job(&self) -> u64 {
        self.numbers.1
    }

    /// A store of an earlier format is also a valid one of the current format, so only its number changes.
    pub(crate) fn raise_format(&mut self) {
        if self.meta.format < FORMAT {
            let from = std::mem::replace(&mut self.meta.format, FORMAT);
            tracing::info!(from, "raising the store to {}", format::StoreFormat(FORMAT));
            self.save_meta();
        }
    }

    pub(crate) fn save_cursor(&mut self, schedule: &str, cursor: Option<&Cursor>) {
        let key = [SCHEDULES, schedule.as_bytes()].concat();
        self.journal.put(key, cursor.map(encode));
    }

    pub(crate) fn save_losses(&mut self, group: &Group, losses: Option<&Losses>) {
        self.journal.put(losses_key(group), losses.map(encode));
    }

    /// Stores the key of a job that is about to be [purged](Self::purge).
    pub(crate) fn save_evicted(&mut self, id: JobId, key: &Evicted) {
        self.journal.put(evicted_key(id), Some(encode(key)));
    }

    pub(crate) fn delete_evicted(&mut self, id: JobId) {
        self.journal.put(evicted_key(id), None);
        self.purge(Location::original(id), Vec::new());
    }

    pub(crate) fn save_pace(&mut self, limiter: &Limiter, date: Option<u64>) {
        let key = [PACES, encode(limiter).as_cbor()].concat();
        self.journal.put(key, date.as_ref().map(encode));
    }

    pub(crate) fn save_segment(&mut self, io: &Io, number: u32, stubs: Payload) {
        if self.omits_stubs_until.is_none_or(|until| until <= io.now) {
            self.journal.put(segment_key(STUBS, number), Some(stubs));
        }
    }

    /// Stubs must not keep results out of a full store. Without them, the next start only has more records to load.
    fn omit_blocking_stubs(&mut self, io: &Io) {
        let key = self.journal.blocking().find(|key| key.starts_with(STUBS));
        if let Some(key) = key.map(<[u8]>::to_vec) {
            self.journal.put(key, None);
            self.omits_stubs_until = Some(io.after(SEGMENT_PAUSE));
        }
    }

    /// `None` deletes the segment.
    pub(crate) fn save_members(&mut self, number: u32, members: Option<Payload>) {
        if members.is_none() {
            self.journal.put(segment_key(STUBS, number), None);
        }
        self.journal.put(segment_key(MEMBERS, number), members);
    }

    /// Has the next write store a record, as it is when [`encode_records`](Self::encode_records) is called.
    pub(crate) fn save(&mut self, id: JobId) {
        self.unencoded.insert(id);
    }

    /// Call it before each [`flush`](Self::flush) that [can write](Self::can_write).
    pub(crate) fn encode_records<'a>(&mut self, record_of: impl Fn(JobId) -> Option<&'a Record>) {
        for id in std::mem::take(&mut self.unencoded).iter() {
            if let Some(record) = record_of(id) {
                let started = record.as_if_started();
                let record = started.as_ref().unwrap_or(record);
                self.journal
                    .put(Location::of(id, record).record_key(), Some(encode(record)));
            }
        }
    }

    /// Changes a value. The record must be [saved](Self::save) too.
    pub(crate) fn set(
        &mut self,
        id: JobId,
        record: &mut Record,
        field: Field,
        value: Option<Payload>,
    ) {
        if value.is_none() && record.size(field) == 0 {
            return;
        }
        record.sizes[field as usize] = value
            .as_ref()
            .map_or(0, |value| u32::try_from(value.len()).unwrap_or(u32::MAX));
        record.is_fresh[field as usize] = true;
        self.put(Location::of(id, record).value_key(field), value);
    }

    /// Adds text to `log`, which is the job's stored one. The record must be [saved](Self::save) too.
    pub(crate) fn append_log(
        &mut self,
        id: JobId,
        record: &mut Record,
        log: &mut Log,
        skipped: u64,
        text: String,
    ) {
        log.append(skipped, &text);
        let (count, bytes) = record.chunks.unwrap_or_default();
        let bytes = text.len().saturating_add(bytes as usize);
        let is_cheap = log.text.len() <= SHORT_LOG.max(2 * text.len());
        if is_cheap || count >= MAX_CHUNKS || bytes > 2 * MAX_BYTES {
            return self.rewrite_log(id, record, log);
        }
        let chunk = Log {
            start: skipped,
            text,
        };
        self.put(chunk_key(id, count), Some(encode(&chunk)));
        record.chunks = Some((count + 1, bytes as u32));
    }

    pub(crate) fn rewrite_log(&mut self, id: JobId, record: &mut Record, log: &mut Log) {
        log.trim();
        self.delete_chunks(id, record);
        self.set(id, record, Field::Log, Some(encode(log)));
    }

    fn delete_chunks(&mut self, id: JobId, record: &mut Record) {
        for index in 0..record.chunks.take().unwrap_or_default().0 {
            self.put(chunk_key(id, index), None);
        }
    }

    fn put(&mut self, key: Vec<u8>, value: Option<Payload>) {
        self.reads.note_change(&key);
        self.journal.put(key, value);
    }

    pub(crate) fn delete(&mut self, id: JobId, record: &mut Record) {
        for field in Field::INPUTS.into_iter().chain(Field::OUTPUTS) {
            self.set(id, record, field, None);
        }
        self.delete_chunks(id, record);
        self.journal
            .put(Location::of(id, record).record_key(), None);
        self.delete_leftovers(id);
    }

    pub(crate) fn delete_archived(&mut self, stub: &Stub) {
        let fields = Field::INPUTS.into_iter().chain(Field::OUTPUTS);
        let fields = fields.filter(|field| stub.fields & 1 << *field as u8 != 0);
        let chunks = (0..stub.chunks).map(|index| chunk_key(stub.job, index));
        for key in Location::of_stub(stub).keys(fields).chain(chunks) {
            self.put(key, None);
        }
        self.delete_leftovers(stub.job);
    }

    fn delete_leftovers(&mut self, id: JobId) {
        let Some(left) = self.relocation.take_leftovers(id) else {
            return;
        };
        for key in Location::original(id).keys(left.fields().iter().copied()) {
            self.put(key, None);
        }
    }

    /// Reads the inputs of a job that starts. The argument of `read` says whether to pass them to [`relocate`](Self::relocate).
    pub(crate) fn read_inputs(&mut self, id: JobId, job: &Job, read: impl FnOnce(bool) -> R) {
        let (first, last) = self.numbers;
        let is_old = id.0 <= first.max(last.saturating_sub(NEWEST));
        // A restart finds leftovers by their record, so that must be stored.
        let may_move = is_old && job.is_accepted && relocation::can_move(&job.record);
        let moves = self.relocation.is_scattered(id) && may_move && self.error().is_none();
        self.read(id, &job.record, &Field::INPUTS, read(moves));
        if moves {
            self.reads.note_move();
        }
    }

    /// Moves a job and its inputs, unless its start has been written in place meanwhile.
    pub(crate) fn relocate(&mut self, id: JobId, record: &mut Record, inputs: &[Option<Payload>]) {
        let original = Location::original(id).record_key();
        if relocation::can_move(record)
            && (self.journal.withdraw(&original).is_some() || self.unencoded.contains(id))
        {
            record.position = Some(self.relocation.relocate(id, Leftovers::of(record)));
            for (field, value) in Field::INPUTS.into_iter().zip(inputs) {
                self.set(id, record, field, value.clone());
            }
            self.save(id);
        }
    }

    /// Lets the [deletion](Self::delete) of a job be committed before earlier changes. `groups` count it as lost.
    pub(crate) fn purge(&mut self, location: Location, groups: Vec<Group>) {
        self.purge.push(location, groups);
    }

    /// Has a [purge](Self::purge) of this job count it as lost to a batch that it has just left.
    pub(crate) fn note_departure(&mut self, id: JobId, group: Group) {
        self.purge.note_departure(id, group);
    }

    /// Returns whether the next write has room for more deletions.
    pub(crate) fn takes_deletions(&self) -> bool {
        self.purge.has_room(self.is_write_failing())
    }

    /// Waits for all changes so far. It always causes a write, so a fenced hub never gets past it.
    pub(crate) fn after_commit(&mut self, commit: C) {
        if !self.journal.has_changes() && self.unencoded.is_empty() {
            self.save_meta();
        }
        self.journal.after_commit(commit);
    }

    pub(crate) fn read(&mut self, id: JobId, record: &Record, fields: &[Field], read: R) {
        let entries = fields.iter().map(|field| Entry::of(id, record, *field));
        self.read_entries(entries, read);
    }

    /// Reads values of several jobs. Without a field, the value is `None`.
    pub(crate) fn read_many<'a>(
        &mut self,
        values: impl Iterator<Item = (JobId, &'a Record, Option<Field>)>,
        read: R,
    ) {
        let entries = values.map(|(id, record, field)| {
            field.map_or_else(Entry::default, |field| Entry::of(id, record, field))
        });
        self.read_entries(entries, read);
    }

    pub(crate) fn read_records(&mut self, locations: Vec<Location>, read: R) {
        let keys = locations.into_iter().map(Location::record_key);
        self.read_entries(keys.map(|key| Entry::estimated(key, RECORD_BYTES)), read);
    }

    /// Stops all reads and writes, because a value contradicts what this run has committed.
    pub(crate) fn handle_rewind(&mut self, io: &mut Io) {
        self.reads.handle_rewind(io);
    }

    /// Completes a read with values that were read ahead, in its turn.
    pub(crate) fn read_known(&mut self, values: Vec<Option<Payload>>, read: R) {
        self.reads.push_known(values, read);
    }

    /// Returns what waits for a read.
    pub(crate) fn reads(&self) -> impl Iterator<Item = &R> {
        self.reads.waiting()
    }

    pub(crate) fn reads_mut(&mut self) -> impl Iterator<Item = &mut R> {
        self.reads.waiting_mut()
    }

    /// Reads the values that [`log`](format::log) joins.
    pub(crate) fn read_log(&mut self, id: JobId, record: &Record, read: R) {
        let (count, bytes) = record.chunks.unwrap_or_default();
        let size = || u64::from(bytes) / u64::from(count) + 1;
        let chunks = (0..count).map(|index| Entry::estimated(chunk_key(id, index), size()));
        let start = Entry::of(id, record, Field::Log);
        self.read_entries(std::iter::once(start).chain(chunks), read);
    }

    fn read_entries(&mut self, entries: impl Iterator<Item = Entry>, read: R) {
        self.reads.push(entries, &self.journal, read);
    }

    /// Returns the next completed read. A value is `None` if it is absent or damaged.
    pub(crate) fn poll_read(&mut self) -> Option<(R, Vec<Option<Payload>>)> {
        self.reads.poll()
    }

    pub(crate) const fn note_start(&mut self, io: &Io) {
        self.journal.note_start(io.now);
    }

    /// Starts the reads and the write that are due. The number of `unfinished` jobs bounds the leftovers of moved ones.
    /// `only_accepts` is as for [`Journal::lingers`].
    pub(crate) fn flush(
        &mut self,
        io: &mut Io,
        unfinished: u64,
        only_accepts: impl FnOnce(&[C]) -> bool,
    ) {
        if self.reads.is_rewound() {
            return;
        }
        self.reads.start(io);
        if self.reads.blocks_write()
            || self.awaits_moves()
            || self.journal.lingers(io, only_accepts)
        {
            return;
        }
        if self.lacks_meta && self.journal.has_changes() {
            self.save_meta();
        }
        if self.journal.is_due() && !self.is_write_failing() {
            for id in self.relocation.sweep(unfinished) {
                self.delete_leftovers(id);
            }
        }
        if !self.reads.blocks_write()
            && let Some(changes) = self.purge.next_write(&mut self.journal)
        {
            self.reads.note_write();
            io.emit(Effect::HubWrite(changes));
        }
    }

    fn awaits_moves(&self) -> bool {
        self.reads.has_moves() && self.journal.is_due() && self.error().is_none()
    }

    pub(crate) fn handle_written(&mut self, io: &mut Io, result: Result<(), &str>) -> Vec<C> {
        self.purge.handle_written(result.is_ok());
        let Err(error) = result else {
            if self.is_write_failing() {
                self.outage = None;
            }
            return self.journal.committed();
        };
        let retry = (!self.purge.is_advancing()).then_some(HubTimer::WriteRetry.into());
        for commit in self.journal.failed(io, error, retry) {
            self.journal.after_commit(commit);
        }
        self.omit_blocking_stubs(io);
        Vec::new()
    }

    pub(crate) fn handle_read(
        &mut self,
        io: &mut Io,
        result: Result<Vec<Option<Vec<u8>>>, String>,
    ) {
        self.reads.handle_read(io, result, self.awaits_moves());
    }

    pub(crate) fn retry_write(&mut self) {
        self.journal.end_backoff();
    }

    pub(crate) const fn retry_read(&mut self) {
        self.reads.end_backoff();
    }

    /// Returns what waits for an operation that has not begun, or may not end.
    pub(crate) fn abandon(&mut self) -> (Vec<C>, Vec<R>) {
        (self.journal.take_waiters(), self.reads.abandon())
    }
}
