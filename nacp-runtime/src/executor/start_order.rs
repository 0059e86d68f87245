//! The queues of all callers, and the places that are reserved in them for jobs being stored.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp_proto::{AppId, Payload};

use super::queue::{Queue, Queues, Request};
use super::run_state::Run;
use super::ticker::TICK;
use super::watchdog::SECOND_REPORT_TICKS;
use super::{Host, SharedHandler};
use crate::sync::per_caller::PerCaller;

/// As long as a blocked handler delays its caller's next request.
const RESERVATION: Duration = TICK.saturating_mul(SECOND_REPORT_TICKS as u32);

/// It is used under the endpoint's lock, so the start order is the delivery order, even across connections.
pub(crate) struct StartOrder<H> {
    queues: PerCaller<Queue<H>>,
    /// A place belongs to a caller's queue rather than a job, so stored jobs stay in order when some places have expired.
    reserved: VecDeque<(Instant, Arc<Queue<H>>)>,
}

impl<H: Host> StartOrder<H> {
    pub(crate) fn new() -> Self {
        Self {
            queues: PerCaller::default(),
            reserved: VecDeque::new(),
        }
    }

    #[inline]
    pub(crate) fn push(
        &mut self,
        handler: SharedHandler<H>,
        (run, argument): (Arc<Run>, Payload),
        ready: &mut Queues<H>,
    ) {
        let request = Request {
            run,
            argument,
            handler,
        };
        let queue = self.queues.get(&request.run.from);
        let is_own = |(_, of): &(_, _)| Arc::ptr_eq(of, &queue);
        if request.run.job().is_some_and(|job| job.key.is_some())
            && let Some(index) = self.reserved.iter().position(is_own)
        {
            self.reserved.remove(index);
            queue.fill(Some(request));
        } else {
            queue.push(Some(request));
        }
        // Nearly all requests of a batch have one caller, and a repeated dispatch is harmless.
        if ready.last().is_none_or(|last| !Arc::ptr_eq(last, &queue)) {
            ready.push(queue);
        }
    }

    /// Keeps the place of a job that starts once it is stored.
    pub(crate) fn reserve(&mut self, now: Instant, caller: &AppId) {
        let queue = self.queues.get(caller);
        queue.push(None);
        self.reserved.push_back((now + RESERVATION, queue));
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.reserved.front().map(|(deadline, _)| *deadline)
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant, ready: &mut Queues<H>) {
        while let Some((_, queue)) = self.reserved.pop_front_if(|(due, _)| *due <= now) {
            queue.fill(None);
            ready.push(queue);
        }
    }

    /// Finds the queues whose work may be stuck behind a blocked poll at this tick of the watchdog.
    pub(crate) fn handle_blocked(&self, tick: u64, ready: &mut Queues<H>) {
        let stuck = self.queues.values().filter(|queue| queue.overtake(tick));
        ready.extend(stuck.cloned());
    }
}
