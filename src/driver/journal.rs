//! What is stored of the jobs with a key, so that they go on after a restart.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hashbrown::HashMap;
use nacp_proto::{AppId, Headers, MessageId, Payload, Text};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use super::{JobKey, now};
use crate::Interrupted;
use crate::run::Run;
use crate::{Change, Entries, JobStorage, StorageError};

/// So many writes at most go together to the storage.
const TOGETHER: usize = 65_536;

/// The way to the storage. All that comes up while one write is under way makes the next.
pub(crate) struct Journal {
    /// No longer than what comes up during one write: each job waits for its own, but for what it is told.
    writes: mpsc::UnboundedSender<Write>,
    /// The wall clock at an instant, in microseconds since 1970.
    epoch: (Instant, u64),
}

struct Write {
    changes: Vec<Change>,
    written: oneshot::Sender<Result<(), Arc<str>>>,
}

/// One job as it was stored.
pub(crate) enum Stored {
    Unfinished(Box<Unfinished>),
    Done {
        key: JobKey,
        argument: Payload,
        result: Payload,
        until: Instant,
    },
}

/// A job that had begun and not ended.
pub(crate) struct Unfinished {
    pub(super) key: JobKey,
    pub(super) begun: Begun,
    /// Who asked for it, and the id of his request.
    pub(super) asker: (AppId, MessageId),
    pub(super) since: Instant,
    pub(super) argument: Payload,
    pub(super) checkpoint: Option<Payload>,
    pub(super) report: Option<Payload>,
    pub(super) is_paused: bool,
}

/// A job that has begun.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Begun {
    /// Who asked for it first, and the id of his request.
    from: AppId,
    id: MessageId,
    /// When that was, in microseconds since 1970.
    since: u64,
    /// How often it has been started since its last checkpoint, or [`ABORTED`].
    pub(super) starts: u32,
    #[serde(default, skip_serializing_if = "Headers::is_empty")]
    pub(super) headers: Headers,
}

/// In the place of a number of starts: it was told to end.
const ABORTED: u32 = u32::MAX;

type Parts = [Option<Payload>; PARTS.len()];

/// What stands under a job's name and key.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Part {
    Begun,
    Argument,
    Checkpoint,
    Result,
    /// When the result goes, in microseconds since 1970.
    Until,
    /// There while it is paused.
    Paused,
    /// The last report of its progress before the checkpoint.
    Report,
}

const PARTS: [Part; 7] = [
    Part::Begun,
    Part::Argument,
    Part::Checkpoint,
    Part::Result,
    Part::Until,
    Part::Paused,
    Part::Report,
];

impl Journal {
    /// Loads what is stored, and writes from now on.
    pub(crate) async fn open(
        storage: Arc<dyn JobStorage>,
        unix_us: u64,
    ) -> Result<(Self, Vec<Stored>), StorageError> {
        let (writes, to_write) = mpsc::unbounded_channel();
        let epoch = (now(), unix_us);
        let journal = Self { writes, epoch };
        let stored = journal.read(storage.load().await?)?;
        tokio::spawn(write_all(storage, to_write));
        Ok((journal, stored))
    }

    fn read(&self, entries: Entries) -> Result<Vec<Stored>, StorageError> {
        let mut jobs: HashMap<JobKey, Parts> = HashMap::new();
        for (key, value) in entries {
            if let Some((key, part)) = read_key(&key) {
                jobs.entry(key).or_default()[part as usize] = Some(payload(value)?);
            }
        }
        let stored = jobs.into_iter();
        let stored = stored.filter_map(|(key, parts)| self.read_job(key, parts).transpose());
        stored.collect()
    }

    /// `None` if nothing can be done with it.
    fn read_job(&self, key: JobKey, parts: Parts) -> Result<Option<Stored>, StorageError> {
        let [begun, argument, checkpoint, result, until, paused, report] = parts;
        let Some(argument) = argument else {
            return Ok(None);
        };
        if let Some((result, until)) = result.zip(until) {
            return Ok(Some(Stored::Done {
                key,
                argument,
                result,
                until: self.to_instant(until.decode()?),
            }));
        }
        let Some(begun) = begun else {
            return Ok(None);
        };
        let begun: Begun = begun.decode()?;
        Ok(Some(Stored::Unfinished(Box::new(Unfinished {
            key,
            asker: (begun.from.clone(), begun.id.clone()),
            since: self.to_instant(begun.since),
            begun,
            argument,
            checkpoint,
            report,
            is_paused: paused.is_some(),
        }))))
    }

    fn to_instant(&self, unix_us: u64) -> Instant {
        let (start, start_us) = self.epoch;
        let apart = Duration::from_micros(start_us.abs_diff(unix_us));
        let at = if unix_us < start_us {
            start.checked_sub(apart)
        } else {
            start.checked_add(apart)
        };
        at.unwrap_or(start)
    }

    fn to_unix_us(&self, at: Instant) -> u64 {
        let (start, start_us) = self.epoch;
        let micros = |apart: Duration| u64::try_from(apart.as_micros()).unwrap_or(u64::MAX);
        let before = micros(start.saturating_duration_since(at));
        let after = micros(at.saturating_duration_since(start));
        start_us.saturating_sub(before).saturating_add(after)
    }

    fn begun(&self, run: &Run, starts: u32) -> Payload {
        let is_aborted = run.interrupted() == Some(Interrupted::Aborted);
        encoded(&Begun {
            from: run.from.clone(),
            id: run.id.clone(),
            since: self.to_unix_us(run.since),
            starts: if is_aborted { ABORTED } else { starts },
            headers: run.headers.clone(),
        })
    }

    /// Completes when the changes would survive a power cut.
    async fn write(&self, changes: Vec<Change>) -> Result<(), Arc<str>> {
        let (written, done) = oneshot::channel();
        let write = Write { changes, written };
        let gone = || Arc::from("the storage has ended");
        self.writes.send(write).map_err(|_| gone())?;
        done.await.unwrap_or_else(|_| Err(gone()))
    }

    /// A job is asked for. Nothing that was left under its key counts any more.
    pub(super) async fn begin(
        &self,
        key: &JobKey,
        run: &Run,
        starts: u32,
        argument: &Payload,
    ) -> Result<(), Arc<str>> {
        let mut changes = gone(key);
        changes.push(change(key, Part::Begun, &self.begun(run, starts)));
        changes.push(change(key, Part::Argument, argument));
        // It may have been told so before.
        if run.is_paused() {
            changes.push(paused(key, true));
        }
        self.write(changes).await
    }

    /// A job starts for the `starts`th time since its last checkpoint.
    pub(super) async fn count_start(
        &self,
        key: &JobKey,
        run: &Run,
        starts: u32,
    ) -> Result<(), Arc<str>> {
        let begun = change(key, Part::Begun, &self.begun(run, starts));
        self.write(vec![begun]).await
    }

    /// A job has come so far; it begins there when it is started again.
    pub(super) async fn checkpoint(
        &self,
        key: &JobKey,
        run: &Run,
        state: &Payload,
    ) -> Result<(), Arc<str>> {
        let mut changes = vec![
            change(key, Part::Begun, &self.begun(run, 0)),
            change(key, Part::Checkpoint, state),
        ];
        changes.extend((run.latest()).map(|report| change(key, Part::Report, &report)));
        self.write(changes).await
    }

    /// A job is told to end. Should its process end first, it is not to start again.
    pub(super) fn abort(&self, key: &JobKey, run: &Run) {
        self.write_soon(vec![change(key, Part::Begun, &self.begun(run, ABORTED))]);
    }

    /// A job is paused or resumed, and stands so when it is started again.
    pub(super) fn pause(&self, key: &JobKey, is_paused: bool) {
        self.write_soon(vec![paused(key, is_paused)]);
    }

    /// A job has ended well.
    pub(super) async fn end(
        &self,
        key: &JobKey,
        result: &Payload,
        keep: Duration,
    ) -> Result<(), Arc<str>> {
        let until = now().checked_add(keep).map(|until| self.to_unix_us(until));
        let until = encoded(&until.unwrap_or(u64::MAX));
        let gone = [Part::Begun, Part::Checkpoint, Part::Paused, Part::Report]
            .map(|part| (name(key, part), None));
        let mut changes = gone.to_vec();
        changes.push(change(key, Part::Result, result));
        changes.push(change(key, Part::Until, &until));
        self.write(changes).await
    }

    /// Nothing of a job is needed any more.
    pub(super) async fn forget(&self, key: &JobKey) -> Result<(), Arc<str>> {
        self.write(gone(key)).await
    }

    /// The same, for whoever cannot wait.
    pub(super) fn forget_soon(&self, key: &JobKey) {
        self.write_soon(gone(key));
    }

    fn write_soon(&self, changes: Vec<Change>) {
        let (written, _) = oneshot::channel();
        let _ = self.writes.send(Write { changes, written });
    }
}

impl Begun {
    pub(super) const fn is_aborted(&self) -> bool {
        self.starts == ABORTED
    }
}

async fn write_all(storage: Arc<dyn JobStorage>, mut writes: mpsc::UnboundedReceiver<Write>) {
    let mut together = Vec::new();
    while writes.recv_many(&mut together, TOGETHER).await > 0 {
        let changes = together
            .iter_mut()
            .flat_map(|write| std::mem::take(&mut write.changes));
        let written = storage.write(changes.collect()).await;
        let written = written.map_err(|error| Arc::from(error.to_string()));
        if let Err(error) = &written {
            tracing::error!(%error, "jobs cannot be stored");
        }
        for write in together.drain(..) {
            // Whoever has gone does not want to know.
            let _ = write.written.send(written.clone());
        }
    }
}

fn payload(cbor: Vec<u8>) -> Result<Payload, StorageError> {
    Ok(Payload::from_cbor(Bytes::from(cbor))?)
}

fn encoded(value: &impl Serialize) -> Payload {
    Payload::new(value).unwrap_or_default()
}

fn change(key: &JobKey, part: Part, value: &Payload) -> Change {
    (name(key, part), Some(value.as_cbor().to_vec()))
}

fn paused(key: &JobKey, is_paused: bool) -> Change {
    let there = is_paused.then(|| Payload::empty().as_cbor().to_vec());
    (name(key, Part::Paused), there)
}

fn gone(key: &JobKey) -> Vec<Change> {
    PARTS.map(|part| (name(key, part), None)).to_vec()
}

/// The part, the length of the job's name in four bytes, its name and its key.
fn name((name, key): &JobKey, part: Part) -> Vec<u8> {
    let len = u32::try_from(name.len()).unwrap_or(u32::MAX).to_be_bytes();
    let pieces = [
        &[part as u8],
        len.as_slice(),
        name.as_bytes(),
        key.as_bytes(),
    ];
    pieces.concat()
}

fn read_key(bytes: &[u8]) -> Option<(JobKey, Part)> {
    let (part, rest) = bytes.split_first()?;
    let part = PARTS.into_iter().find(|known| *known as u8 == *part)?;
    let (len, rest) = rest.split_first_chunk::<4>()?;
    let (name, key) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
    let text = |bytes| std::str::from_utf8(bytes).ok().map(Text::new);
    Some(((text(name)?, text(key)?), part))
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").finish_non_exhaustive()
    }
}
