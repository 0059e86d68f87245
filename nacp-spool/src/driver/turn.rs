//! The part of the driver that blocks on the disk.

use std::iter;
use std::path::Path;
use std::time::Instant;

use nacp::{AppId, NApp};
use tokio::sync::oneshot;

use crate::config::Config;
use crate::disk::Disk as _;
use crate::disk::folder::Folder;
use crate::effect::{AttemptKey, Effect, Outcome, Ticket};
use crate::engine::Engine;
use crate::error::{OpenErrorKind, SendError, StorageError};
use crate::log::check_format;
use crate::owner::Owner;
use crate::record::{CallId, Destination};
use crate::schedule::Queued;
use crate::status::Changes;

pub(super) type Confirmation = oneshot::Sender<Result<CallId, SendError>>;

pub(crate) struct Receipt(CallId, Confirmation);

impl Receipt {
    pub(super) fn settle(self, result: Result<(), SendError>) {
        drop(self.1.send(result.map(|()| self.0)));
    }
}

impl Ticket for Receipt {
    fn is_cancelled(&self) -> bool {
        self.1.is_closed()
    }
}

/// Works on the engine, and returns what delivers its result once the status shows it.
pub(super) type Question = Box<dyn FnOnce(&mut Engine<Receipt>, Instant) -> Reply + Send>;
pub(super) type Reply = Box<dyn FnOnce() + Send>;

pub(super) enum Input {
    Send((Destination, Owner), Vec<u8>, Confirmation),
    Ask(Question),
    Outcome(Outcome),
    /// The unacknowledged bytes on the way to a lane's destination.
    Queued(u64, Queued),
    /// A connection has ended while this call was its oldest unacknowledged message.
    Cut(AttemptKey),
    /// An app has come online, and whether it is a gateway.
    Online(AppId, bool),
    /// A send has been cancelled.
    Cancelled,
    Terminated,
}

pub(super) struct Output {
    pub(super) effects: Vec<Effect<Receipt>>,
    pub(super) replies: Vec<Reply>,
    pub(super) changes: Changes,
    pub(super) deadline: Option<Instant>,
    pub(super) closed: Option<Result<(), StorageError>>,
}

/// The engine, which is closed when this is dropped.
pub(super) struct Core {
    engine: Engine<Receipt>,
    is_closed: bool,
}

impl Core {
    pub(super) fn open(
        now: Instant,
        app: NApp,
        path: &Path,
        config: Config,
    ) -> Result<Box<Self>, OpenErrorKind> {
        Folder::create(path)?;
        let mut folder = Folder::open(path)?;
        // Before the lock file is created in what may be somebody else's folder.
        check_format(&folder.list().map_err(StorageError::of)?)?;
        folder.lock()?;
        let seed = getrandom::u64().map_err(|error| StorageError::of(error.into()))?;
        Ok(Box::new(Self {
            engine: Engine::open(now, Box::new(folder), Box::new(app), config, seed)?,
            is_closed: false,
        }))
    }

    pub(super) fn take_changes(&mut self) -> Changes {
        self.engine.take_changes()
    }

    /// After a closing turn, the files are unlocked and no core is returned.
    pub(super) fn turn(
        mut self: Box<Self>,
        now: Instant,
        inputs: Vec<Input>,
        is_closing: bool,
    ) -> (Option<Box<Self>>, Output) {
        let (engine, mut replies) = (&mut self.engine, Vec::new());
        let mut ids = draw_ids(&inputs).map(Vec::into_iter);
        for input in inputs {
            match input {
                Input::Send(to, mut body, sender) => match ids.as_mut().map(Iterator::next) {
                    Ok(Some(random)) => {
                        let id = CallId::new(random);
                        id.stamp(&mut body);
                        engine.handle_send(now, to, body, Receipt(id, sender));
                    }
                    Ok(None) => {}
                    Err(error) => drop(sender.send(Err(error.clone().into()))),
                },
                Input::Ask(question) => replies.push(question(engine, now)),
                Input::Outcome(outcome) => engine.handle_outcome(now, outcome),
                Input::Queued(lane, queued) => engine.handle_queued(lane, queued),
                Input::Cut(key) => engine.handle_cut(key),
                Input::Online(app, is_gateway) => engine.handle_online(&app, is_gateway),
                Input::Cancelled => engine.handle_cancelled(),
                Input::Terminated => engine.stop_delivering(),
            }
        }
        if is_closing {
            engine.stop_delivering();
        }
        engine.advance(now);
        let output = Output {
            closed: is_closing.then(|| engine.close()),
            effects: iter::from_fn(|| engine.poll_effect()).collect(),
            replies,
            changes: engine.take_changes(),
            deadline: engine.poll_timeout(),
        };
        self.is_closed = is_closing;
        ((!is_closing).then_some(self), output)
    }
}

/// Asks the system once for all sends of a turn. Nothing is kept for later, since a snapshot of a running machine would clone it.
fn draw_ids(inputs: &[Input]) -> Result<Vec<[u8; 16]>, StorageError> {
    let sends = inputs.iter().filter(|it| matches!(it, Input::Send(..)));
    let mut ids = vec![[0; 16]; sends.count()];
    getrandom::fill(ids.as_flattened_mut()).map_err(|error| StorageError::of(error.into()))?;
    Ok(ids)
}

/// A `main` that returns drops the task. Without this, the next start would repeat the last second's calls.
impl Drop for Core {
    fn drop(&mut self) {
        if !self.is_closed
            && !std::thread::panicking()
            && let Err(error) = self.engine.close()
        {
            tracing::warn!(%error, "cannot save the spool at its close");
        }
    }
}
