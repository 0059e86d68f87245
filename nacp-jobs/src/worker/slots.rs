//! The job handlers, and which job takes each one's next slot.

mod queue;
mod sharing;

use hashbrown::HashMap;
use nacp_link::Answer;
use nacp_proto::Text;

use super::job::Job;
use super::state::State;
use crate::effect::Effect;
use crate::failure;
use crate::ids::{HandlerId, IdSet, JobId};
use crate::io::{Io, Timer};
use crate::owner::positions::Throttle;
use crate::owner::scope;
use crate::stream::Streaming;
use crate::wire::Shared;
use queue::{Queue, User};
pub use sharing::SharedSlots;
use sharing::Sharing;

#[derive(Debug, Default)]
pub(super) struct Slots {
    registered: HashMap<Text, HandlerId>,
    /// Also those that have been removed, while they have users.
    handlers: HashMap<HandlerId, Handler>,
    /// The handlers that may have a job to start, or positions to refresh.
    changed: IdSet<HandlerId>,
    sharing: Sharing,
    /// The latest turn of any user. Handlers that share slots give a user the same one.
    turns: u64,
}

#[derive(Debug)]
struct Handler {
    limit: Option<usize>,
    /// The slots in use.
    busy: usize,
    queue: Queue,
    throttle: Throttle,
    streaming: Option<Streaming>,
    is_cancellable: bool,
    /// Jobs and runs that need the handler, plus one while it is registered.
    users: usize,
}

impl Handler {
    fn has_slot(&self) -> bool {
        self.limit.is_none_or(|limit| self.busy < limit)
    }

    /// Returns the job that may start now, with its turn.
    fn next(&self) -> Option<(u64, JobId)> {
        self.queue.first().filter(|_| self.has_slot())
    }

    /// Returns whose turns a job takes. Without a limit, nobody waits for another.
    fn user_of(&self, job: &Job) -> User {
        self.limit.and(job.scope.as_ref()).map(scope::share)
    }
}

impl Slots {
    /// Registers a handler in place of any other of its name.
    pub(super) fn add_handler(
        &mut self,
        io: &mut Io,
        name: Text,
        limit: Option<usize>,
        shared: Option<SharedSlots>,
    ) -> HandlerId {
        self.remove_handler(io, &name);
        let id = HandlerId(io.next_id());
        if let Some(slots) = shared {
            self.sharing.insert(id, slots, name.clone());
        }
        let handler = Handler {
            limit: (limit.or_else(|| Some(shared?.count))).map(|limit| limit.max(1)),
            busy: 0,
            queue: Queue::default(),
            throttle: Throttle::default(),
            streaming: None,
            is_cancellable: false,
            users: 1,
        };
        self.handlers.insert(id, handler);
        self.registered.insert(name, id);
        id
    }

    pub(super) fn remove_handler(&mut self, io: &mut Io, name: &str) {
        if let Some(id) = self.registered.remove(name) {
            self.remove_user(io, id);
        }
    }

    pub(super) fn has_handler(&self, name: &str) -> bool {
        self.registered.contains_key(name)
    }

    #[cfg(feature = "http")]
    pub(super) fn id_of(&self, name: &str) -> Option<HandlerId> {
        self.registered.get(name).copied()
    }

    pub(super) fn set_streaming(&mut self, id: HandlerId, streaming: Streaming) {
        if let Some(handler) = self.handlers.get_mut(&id) {
            handler.streaming = Some(streaming);
        }
    }

    pub(super) fn streaming(&self, id: HandlerId) -> Option<Streaming> {
        self.handlers.get(&id)?.streaming
    }

    pub(super) fn set_cancellable(&mut self, id: HandlerId) {
        if let Some(handler) = self.handlers.get_mut(&id) {
            handler.is_cancellable = true;
        }
    }

    pub(super) fn is_cancellable(&self, id: HandlerId) -> bool {
        self.handlers.get(&id).is_some_and(|it| it.is_cancellable)
    }

    /// Returns whether a caller must be asked to abort a job that it drops. It does so unasked if its streams have had no input.
    pub(super) fn asks_for_abort(&self, name: &str, has_streams: bool) -> bool {
        let handler = self
            .registered
            .get(name)
            .and_then(|id| self.handlers.get(id));
        handler.is_some_and(|it| {
            it.is_cancellable && (!has_streams || it.streaming == Some(Streaming::Input))
        })
    }

    pub(super) fn is_reopenable(&self, name: &str) -> bool {
        let streaming = self.registered.get(name).and_then(|id| self.streaming(*id));
        streaming.is_some_and(Streaming::is_reopenable)
    }

    pub(super) fn describe_shared(&self) -> Vec<Shared> {
        self.sharing.describe()
    }

    // ---- which requests a handler accepts (specification, 17.1)

    /// Checks a request without a key or streams.
    pub(super) fn check_plain(&self, name: &str) -> Result<(), Answer> {
        if self.streaming_of(name)? == Some(Streaming::Input) {
            return Err(failure::mismatch(format!(
                "the job '{name}' reads a stream: the caller must open one, as `nacp-cli call --pipe` does"
            )));
        }
        Ok(())
    }

    pub(super) fn check_keyed(&self, name: &str) -> Result<(), Answer> {
        match self.streaming_of(name)? {
            Some(_) => Err(failure::unrepeatable()),
            None => Ok(()),
        }
    }

    pub(super) fn check_streams(&self, name: &str) -> Result<(), Answer> {
        match self.streaming_of(name)? {
            Some(_) => Ok(()),
            None => Err(failure::mismatch(format!(
                "the job '{name}' has no streams: run it without opening any"
            ))),
        }
    }

    pub(super) fn streaming_of(&self, name: &str) -> Result<Option<Streaming>, Answer> {
        match self.registered.get(name) {
            Some(id) => Ok(self.streaming(*id)),
            None => Err(failure::not_found(format!(
                "no job handler registered for '{name}'"
            ))),
        }
    }

    // ---- a handler's users

    /// Gives a job the handler of its name. It keeps that one, even if it is removed later.
    pub(super) fn bind(&mut self, job: &mut Job) {
        if job.handler.is_none()
            && let Some(id) = self.registered.get(&job.name)
            && let Some(handler) = self.handlers.get_mut(id)
        {
            job.handler = Some(*id);
            handler.users += 1;
        }
    }

    pub(super) fn unbind(&mut self, io: &mut Io, job: &mut Job) {
        if let Some(id) = job.handler.take() {
            self.remove_user(io, id);
        }
    }

    /// Takes a slot for a run. Returns whether the handler's slots are limited.
    pub(super) fn acquire(&mut self, id: HandlerId) -> bool {
        let Some(handler) = self.handlers.get_mut(&id) else {
            return false;
        };
        handler.busy += 1;
        handler.users += 1;
        handler.limit.is_some()
    }

    /// Frees the slot of a run that has returned.
    pub(super) fn release(&mut self, io: &mut Io, id: HandlerId) {
        if let Some(handler) = self.change(id) {
            handler.busy -= 1;
        }
        self.remove_user(io, id);
    }

    fn remove_user(&mut self, io: &mut Io, id: HandlerId) {
        if let Some(handler) = self.handlers.get_mut(&id) {
            handler.users -= 1;
            if handler.users == 0 {
                self.handlers.remove(&id);
                self.changed.extend(self.sharing.remove(id));
                io.emit(Effect::HandlerReleased(id));
            }
        }
    }

    // ---- queues

    pub(super) fn enqueue(&mut self, id: JobId, job: &mut Job) {
        self.bind(job);
        let Some((own, handler)) = job.handler.and_then(|it| self.handlers.get_key_value(&it))
        else {
            return;
        };
        let (own, user) = (*own, handler.user_of(job));
        self.turns += 1;
        let open = self.sharers(own).filter(|it| it.has_slot());
        let shared = open.filter_map(|it| it.queue.turn_of(&user)).max();
        let turn = shared.unwrap_or(self.turns);
        if let Some(handler) = self.change(own) {
            job.place = handler.queue.push(user, turn, id);
        }
    }

    /// Takes a job out of its queue, and reserves or frees its slot, as its new state requires.
    pub(super) fn handle_transition(&mut self, id: JobId, job: &Job, from: State) {
        let Some((own, handler)) = job.handler.and_then(|it| Some((it, self.change(it)?))) else {
            return;
        };
        match (from.reserves_slot(), job.state.reserves_slot()) {
            (false, true) => handler.busy += 1,
            (true, false) => handler.busy -= 1,
            _ => {}
        }
        if from == State::Queued {
            let user = handler.user_of(job);
            handler.queue.remove(&user, id);
            if job.state.reserves_slot() {
                self.end_turn(own, &user);
            }
        }
    }

    /// Sends a user to the back, at a handler and at those that share its slots. At one that is at its own limit, it has had no turn.
    fn end_turn(&mut self, own: HandlerId, user: &User) {
        self.turns += 1;
        for id in self.sharing.sharers(own).chain([own]) {
            if let Some(handler) = self.handlers.get_mut(&id)
                && (id == own || handler.has_slot())
            {
                handler.queue.set_turn(user, self.turns);
                self.changed.insert(id);
            }
        }
    }

    fn sharers(&self, id: HandlerId) -> impl Iterator<Item = &Handler> {
        (self.sharing.sharers(id)).filter_map(|id| self.handlers.get(&id))
    }

    /// Returns how many of the slots that a handler shares are not in use.
    fn free_shared(&self, id: HandlerId) -> Option<usize> {
        let slots = self.sharing.slots_of(id)?;
        Some((slots.count).saturating_sub(self.sharers(id).map(|it| it.busy).sum()))
    }

    /// Returns the job that may take one of a handler's slots now. Of the handlers that share them, a user's oldest job is first.
    pub(super) fn next_job(&self, id: HandlerId) -> Option<JobId> {
        let (_, job) = match self.free_shared(id) {
            None => self.handlers.get(&id)?.next(),
            Some(0) => None,
            Some(_) => self.sharers(id).filter_map(Handler::next).min(),
        }?;
        Some(job)
    }

    /// Returns how many more jobs of a name would start at once, or `None` if it has no handler.
    pub(super) fn free(&self, name: &str) -> Option<usize> {
        let id = *self.registered.get(name)?;
        let Handler {
            limit, busy, queue, ..
        } = self.handlers.get(&id)?;
        let own = limit
            .unwrap_or(usize::MAX)
            .saturating_sub(busy + queue.len());
        Some(own.min(self.free_shared(id).unwrap_or(usize::MAX)))
    }

    /// Returns the queue positions to publish now.
    pub(super) fn refresh_positions(&mut self, io: &mut Io, id: HandlerId) -> Vec<(JobId, u64)> {
        self.handlers.get_mut(&id).map_or_default(|it| {
            (it.throttle).pass(io, || it.queue.refresh(), || Timer::Positions(id))
        })
    }

    pub(super) fn handle_positions_due(&mut self, id: HandlerId) {
        if let Some(handler) = self.change(id) {
            handler.throttle.end();
        }
    }

    /// Returns a handler whose queue or slots have changed.
    #[inline]
    pub(super) fn poll_changed(&mut self) -> Option<HandlerId> {
        self.changed.pop_first()
    }

    /// Returns a handler, and marks it as changed.
    fn change(&mut self, id: HandlerId) -> Option<&mut Handler> {
        let handler = self.handlers.get_mut(&id)?;
        self.changed.insert(id);
        Some(handler)
    }
}
