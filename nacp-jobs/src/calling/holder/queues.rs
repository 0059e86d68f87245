//! The order, the caps and the retry timers of what is held (specification, 18.2).

use std::collections::BTreeSet;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::{Refused, Token};
use nacp_proto::AppId;

use crate::io::{Alarm, Io, PROBE, Timer, backoff};

/// The approximate bytes of a held request beside its payload.
const ENTRY_COST: u64 = 512;

/// The bounds of the delay after a refusal, which is the age of the oldest refused request.
pub(super) const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

/// A request's place in the order of sends.
pub(super) type Position = (u64, Token);

#[derive(Debug, Default)]
pub(super) struct Queues {
    by_app: HashMap<AppId, Queue>,
    /// The apps whose queue may be able to advance.
    due: BTreeSet<AppId>,
    memory: u64,
    /// Whether a send has been refused for lack of room, and whether there is more room since.
    has_refused: bool,
    has_new_room: bool,
}

#[derive(Debug, Default)]
struct Queue {
    /// These leave as soon as the link takes them, and newer requests wait behind them.
    ready: BTreeSet<Position>,
    /// An online app has refused these. They hold up nothing, since the work that it is finishing may need newer requests.
    delayed: BTreeSet<Position>,
    bytes: u64,
    /// The next retry or probe.
    alarm: Alarm,
    probes: u32,
    /// The count and the bytes of the refused requests that are being retried. They keep their room, since they may return.
    retried: (usize, u64),
}

impl Queue {
    fn len(&self) -> usize {
        self.ready.len() + self.delayed.len()
    }

    fn is_empty(&self) -> bool {
        self.len() + self.retried.0 == 0
    }

    fn wake_after(&mut self, io: &mut Io, app: &AppId, delay: Duration) {
        io.set(
            &mut self.alarm,
            Timer::Holder(app.clone()),
            Some(io.after(delay)),
        );
    }
}

impl Queues {
    pub(super) fn has(&self, app: &AppId) -> bool {
        self.by_app.contains_key(app)
    }

    /// Fails unless a new request fits. As in a backlog, one above the byte cap fits if it is alone.
    pub(super) fn admit(&mut self, io: &Io, app: &AppId, bytes: u64) -> Result<(), Refused> {
        let (count, held) = self.by_app.get(app).map_or((0, 0), |queue| {
            (
                queue.len().max(queue.retried.0),
                queue.bytes.max(queue.retried.1),
            )
        });
        let (caps, memory) = (io.node.memory().backlog_caps(), self.memory.max(held));
        let fits = (count == 0 || (count < caps.count && held + bytes <= caps.bytes))
            && (memory == 0 || memory + bytes <= io.node.memory().max() / 4);
        self.has_refused |= !fits;
        fits.then_some(()).ok_or(Refused::Full)
    }

    /// Returns whether the refused sends should be tried again.
    pub(super) fn poll_room(&mut self) -> bool {
        std::mem::take(&mut self.has_new_room) && std::mem::take(&mut self.has_refused)
    }

    pub(super) fn insert(
        &mut self,
        io: &mut Io,
        app: &AppId,
        position: Position,
        bytes: u64,
        delay: Option<Duration>,
    ) {
        let queue = self.by_app.entry(app.clone()).or_default();
        queue.bytes += bytes;
        self.memory += bytes + ENTRY_COST;
        if let Some(delay) = delay {
            queue.delayed.insert(position);
            // One that is retried early must not postpone the others.
            let postpones = queue.delayed.len() > 1
                && queue
                    .alarm
                    .deadline()
                    .is_some_and(|at| at < io.after(delay));
            if queue.delayed.first() == Some(&position) && !postpones {
                queue.wake_after(io, app, delay);
            }
        } else {
            queue.ready.insert(position);
            self.due.insert(app.clone());
        }
    }

    pub(super) fn remove(&mut self, io: &mut Io, app: &AppId, position: Position, bytes: u64) {
        let Some(queue) = self.by_app.get_mut(app) else {
            return;
        };
        if queue.ready.remove(&position) || queue.delayed.remove(&position) {
            queue.bytes -= bytes;
            self.memory -= bytes + ENTRY_COST;
            self.has_new_room = true;
        }
        if queue.is_empty() {
            io.set(&mut queue.alarm, Timer::Holder(app.clone()), None);
            self.by_app.remove(app);
        }
    }

    /// Returns the request that leaves next.
    pub(super) fn first(&self, app: &AppId) -> Option<Token> {
        Some(self.by_app.get(app)?.ready.first()?.1)
    }

    pub(super) fn first_delayed(&self, app: &AppId) -> Option<Token> {
        Some(self.by_app.get(app)?.delayed.first()?.1)
    }

    pub(super) fn end_first_delay(&mut self, app: &AppId) {
        if let Some(queue) = self.by_app.get_mut(app) {
            queue.ready.extend(queue.delayed.pop_first());
            self.due.insert(app.clone());
        }
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Returns all that is held for an app.
    pub(super) fn tokens(&self, app: &AppId) -> Vec<Token> {
        let queue = self.by_app.get(app).into_iter();
        let positions = queue.flat_map(|queue| queue.delayed.iter().chain(&queue.ready));
        positions.map(|(_, token)| *token).collect()
    }

    pub(super) fn apps(&self) -> BTreeSet<AppId> {
        self.by_app.keys().cloned().collect()
    }

    /// Ends the delays of an app's requests. Returns whether it has any.
    pub(super) fn wake(&mut self, io: &mut Io, app: &AppId) -> bool {
        let Some(queue) = self.by_app.get_mut(app) else {
            return false;
        };
        io.set(&mut queue.alarm, Timer::Holder(app.clone()), None);
        self.has_new_room |= std::mem::take(&mut queue.retried).0 > 0;
        if queue.is_empty() {
            self.by_app.remove(app);
            return false;
        }
        if !queue.delayed.is_empty() && io.is_online(app) {
            queue.retried = (queue.len(), queue.bytes);
            queue.wake_after(io, app, RETRY.1);
        }
        queue.ready.extend(std::mem::take(&mut queue.delayed));
        self.due.insert(app.clone());
        true
    }

    pub(super) fn handle_room(&mut self, app: &AppId) {
        if self.first(app).is_some() {
            self.due.insert(app.clone());
        }
    }

    pub(super) fn poll_due(&mut self) -> Option<AppId> {
        self.due.pop_first()
    }

    pub(super) fn arm_probe(&mut self, io: &mut Io, app: &AppId) {
        if let Some(queue) = self.by_app.get_mut(app).filter(|it| !it.alarm.is_set()) {
            let delay = backoff(&mut queue.probes, PROBE);
            queue.wake_after(io, app, delay);
        }
    }
}
