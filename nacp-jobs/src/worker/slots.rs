//! The job handlers, and which job takes each one's next slot.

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
use crate::owner::pool::Pool;
use crate::stream::Streaming;
use crate::wire::Shared;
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
}

#[derive(Debug)]
struct Handler {
    pool: Pool,
    streaming: Option<Streaming>,
    is_cancellable: bool,
    /// Jobs and runs that need the handler, plus one while it is registered.
    users: usize,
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
            pool: Pool::new(limit.or_else(|| Some(shared?.count))),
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
        handler.pool.acquire();
        handler.users += 1;
        handler.pool.is_limited()
    }

    /// Frees the slot of a run that has returned.
    pub(super) fn release(&mut self, io: &mut Io, id: HandlerId) {
        if let Some(pool) = self.change(id) {
            pool.release();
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
        if let Some(pool) = job.handler.and_then(|handler| self.change(handler)) {
            job.place = pool.push(id);
        }
    }

    /// Takes a job out of its queue, and reserves or frees its slot, as its new state requires.
    pub(super) fn handle_transition(&mut self, id: JobId, job: &Job, from: State) {
        let Some(pool) = job.handler.and_then(|handler| self.change(handler)) else {
            return;
        };
        if from == State::Queued {
            pool.remove(id);
        }
        match (from.reserves_slot(), job.state.reserves_slot()) {
            (false, true) => pool.acquire(),
            (true, false) => pool.release(),
            _ => {}
        }
    }

    /// Returns the job that may take one of a handler's slots now. Of the handlers that share them, the oldest job is first.
    pub(super) fn next_job(&self, id: HandlerId) -> Option<JobId> {
        let pool = |id| Some(&self.handlers.get(&id)?.pool);
        let Some(slots) = self.sharing.slots_of(id) else {
            return pool(id)?.next();
        };
        let pools = || self.sharing.handlers(slots).filter_map(pool);
        let has_slot = pools().map(Pool::busy).sum::<usize>() < slots.count;
        pools().filter_map(Pool::next).min().filter(|_| has_slot)
    }

    /// Returns how many more jobs of a name would start at once, or `None` if it has no handler.
    pub(super) fn free(&self, name: &str) -> Option<usize> {
        let pool = |id| Some(&self.handlers.get(&id)?.pool);
        let id = *self.registered.get(name)?;
        let shared = self.sharing.slots_of(id).map_or(usize::MAX, |slots| {
            let pools = self.sharing.handlers(slots).filter_map(pool);
            slots.count.saturating_sub(pools.map(Pool::busy).sum())
        });
        Some(pool(id)?.free().min(shared))
    }

    /// Returns the queue positions to publish now.
    pub(super) fn refresh_positions(&mut self, io: &mut Io, id: HandlerId) -> Vec<(JobId, u64)> {
        match self.handlers.get_mut(&id) {
            Some(handler) => handler.pool.refresh_throttled(io, || Timer::Positions(id)),
            None => Vec::new(),
        }
    }

    pub(super) fn handle_positions_due(&mut self, id: HandlerId) {
        if let Some(pool) = self.change(id) {
            pool.is_throttled = false;
        }
    }

    /// Returns a handler whose queue or slots have changed.
    #[inline]
    pub(super) fn poll_changed(&mut self) -> Option<HandlerId> {
        self.changed.pop_first()
    }

    /// Returns a handler's pool, and marks it as changed.
    fn change(&mut self, id: HandlerId) -> Option<&mut Pool> {
        let handler = self.handlers.get_mut(&id)?;
        self.changed.insert(id);
        Some(&mut handler.pool)
    }
}
