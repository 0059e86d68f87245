//! How a spool's clones reach its task.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use nacp::service::DetachedCall;
use nacp::{AppId, NApp, internal};
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use super::turn::{Input, Question, Receipt};
use crate::engine::Engine;
use crate::error::{SendError, SpoolError, StorageError};
use crate::owner::Owner;
use crate::record::{CallId, Destination};
use crate::status::Depth;

/// Bounds the questions that a stalled disk lets pile up, including the cancelled ones.
const MAX_QUESTIONS: usize = 16;

/// What the task publishes after each turn.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) depth: Depth,
    pub(crate) is_terminated: bool,
    pub(super) closed: Option<Result<(), StorageError>>,
}

/// Dropping it closes the spool.
pub(crate) struct Handle {
    app_id: AppId,
    inbox: Arc<Inbox>,
    state: watch::Receiver<State>,
    questions: Arc<Semaphore>,
    has_header_function: bool,
}

impl Handle {
    pub(super) fn new(
        app: &NApp,
        inbox: &Arc<Inbox>,
        state: watch::Receiver<State>,
        has_header_function: bool,
    ) -> Self {
        Self {
            app_id: app.app_id().clone(),
            inbox: Arc::clone(inbox),
            state,
            questions: Arc::new(Semaphore::new(MAX_QUESTIONS)),
            has_header_function,
        }
    }

    pub(crate) const fn app_id(&self) -> &AppId {
        &self.app_id
    }

    pub(crate) const fn has_header_function(&self) -> bool {
        self.has_header_function
    }

    pub(crate) const fn state(&self) -> &watch::Receiver<State> {
        &self.state
    }

    /// Returns whose a call is, unless the spool is closed. By the next turn, the app may have forgotten the previous user.
    pub(crate) fn owner_of(&self, to: &Destination, call: &DetachedCall) -> Option<Owner> {
        let app = self.inbox.lock().app.clone()?;
        Some(Owner::of(&app, to, internal::login_of(&app, call)))
    }

    /// Queues the record at the first poll, without a wait that could reorder concurrent sends.
    pub(crate) async fn send(
        &self,
        to: (Destination, Owner),
        body: Vec<u8>,
    ) -> Result<CallId, SendError> {
        let (ticket, confirmation) = oneshot::channel();
        self.inbox.push(Input::Send(to, body, ticket));
        let mut waiting = Waiting {
            confirmation,
            inbox: &self.inbox,
        };
        (&mut waiting.confirmation)
            .await
            .unwrap_or(Err(SendError::Closed))
    }

    pub(crate) async fn ask<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Engine<Receipt>, Instant) -> Result<R, StorageError> + Send + 'static,
    ) -> Result<R, SpoolError> {
        let permit = Arc::clone(&self.questions).acquire_owned().await;
        let (sender, answer) = oneshot::channel();
        let question: Question = Box::new(move |engine, now| {
            let result = work(engine, now);
            Box::new(move || drop((sender.send(result), permit)))
        });
        self.inbox.push(Input::Ask(question));
        Ok(answer.await.map_err(|_| SpoolError::Closed)??)
    }

    pub(crate) async fn close(&self) -> Result<(), SpoolError> {
        self.inbox.close();
        let mut state = self.state.clone();
        let closed = state.wait_for(|state| state.closed.is_some()).await;
        let result = closed.ok().and_then(|state| state.closed.clone());
        Ok(result.ok_or(SpoolError::Closed)??)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.inbox.close();
    }
}

/// A send that is cancelled starts a turn, since a smaller one behind it may fit.
struct Waiting<'a> {
    confirmation: oneshot::Receiver<Result<CallId, SendError>>,
    inbox: &'a Inbox,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if !self.confirmation.is_terminated() {
            self.confirmation.close();
            self.inbox.lock().has_cancelled = true;
            self.inbox.changed.notify_one();
        }
    }
}

/// The inputs that the task has not taken yet. Each send in it has a future that waits, or is about to be discarded.
pub(super) struct Inbox {
    queue: Mutex<Queue>,
    changed: Notify,
}

struct Queue {
    inputs: Vec<Input>,
    has_cancelled: bool,
    /// `None` once it is closed, so that a closed spool does not keep its app alive.
    app: Option<NApp>,
}

impl Inbox {
    pub(super) fn new(app: NApp) -> Self {
        Self {
            queue: Mutex::new(Queue {
                inputs: Vec::new(),
                has_cancelled: false,
                app: Some(app),
            }),
            changed: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Once closed, it drops the input, which fails what waits for it.
    fn push(&self, input: Input) {
        let mut queue = self.lock();
        if queue.app.is_none() {
            return;
        }
        let inputs = &mut queue.inputs;
        if inputs.len() == inputs.capacity() {
            inputs.retain(|it| !matches!(it, Input::Send(.., ticket) if ticket.is_closed()));
        }
        inputs.push(input);
        drop(queue);
        self.changed.notify_one();
    }

    pub(super) fn len(&self) -> usize {
        self.lock().inputs.len()
    }

    pub(super) fn close(&self) {
        // Dropped after the lock, since it may be the app's last handle.
        let _app = self.lock().app.take();
        self.changed.notify_one();
    }

    /// Moves the inputs to `inputs`. Returns whether they are the last.
    pub(super) fn take(&self, inputs: &mut Vec<Input>) -> bool {
        let mut queue = self.lock();
        inputs.append(&mut std::mem::take(&mut queue.inputs));
        inputs.extend(std::mem::take(&mut queue.has_cancelled).then_some(Input::Cancelled));
        queue.app.is_none()
    }

    /// Waits until there is something to take.
    pub(super) async fn changed(&self) {
        let is_idle =
            |queue: &Queue| queue.inputs.is_empty() && !queue.has_cancelled && queue.app.is_some();
        while is_idle(&self.lock()) {
            self.changed.notified().await;
        }
    }
}
