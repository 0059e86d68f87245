//! The buffer of a call's unread items and its outcome.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};

use nacp_jobs::{JobState, Outcome, Part};
use nacp_link::RunningId;
use nacp_proto::{AppId, MessageId, Payload, Text};

use crate::events::observers::notices::{Notice, Notices, Overflow};
use crate::sync::queue::{ItemQueue, Pushed};
use crate::sync::watched::Watched;

/// An element of a job's stream.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::exhaustive_enums, reason = "a stream has these two kinds")]
pub enum Item {
    /// A progress update.
    Progress(Payload),
    /// A partial result.
    Part(Part),
}

/// An item, how many were missed before it, and the receipt of a part whose handler waits.
type Taken = (Item, Option<u64>, Option<RunningId>);

/// The last known status of a call.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct CallStatus {
    /// The worker and the id of the latest request; `None` until the dispatcher has chosen a worker.
    pub request: Option<(AppId, MessageId)>,
    /// The status of the job.
    pub state: JobState,
    /// Whether a worker has accepted the job or returned a result.
    pub is_accepted: bool,
    /// Whether the call has started its job, if a worker has said so.
    pub is_created: Option<bool>,
    pub(crate) outcome: Option<Outcome>,
    /// Whether it has ended without a response. Unlike `outcome`, no reader takes this.
    pub(crate) is_unanswered: bool,
}

#[derive(Debug)]
pub(crate) struct Inbox {
    name: Text,
    /// Progress, and parts whose handler no longer waits. The oldest are dropped at capacity.
    items: ItemQueue<Item>,
    /// Parts whose handler waits until they are read, so nothing arrives behind one.
    parts: ItemQueue<(Part, RunningId)>,
    /// Whether the user waits for the response only, so that parts must not wait to be read.
    is_buffering: AtomicBool,
    pub(crate) status: Watched<CallStatus>,
}

impl Inbox {
    pub(crate) fn new(name: Text, capacity: usize) -> Self {
        Self {
            name,
            items: ItemQueue::new(capacity),
            parts: ItemQueue::new(usize::MAX),
            is_buffering: AtomicBool::new(false),
            status: Watched::new(CallStatus {
                request: None,
                state: JobState::Runs,
                is_accepted: false,
                is_created: None,
                outcome: None,
                is_unanswered: false,
            }),
        }
    }

    pub(crate) fn push(&self, item: Item, missed: Option<u64>, notices: &mut Notices) -> Pushed {
        let pushed = self.items.push(item, missed);
        if let Some(dropped) = pushed.overflowed
            && let Some((app, id)) = self.status.lock().request.clone()
        {
            notices.push(Notice::Overflow(Overflow {
                app,
                sub_id: id.to_text(),
                name: self.name.clone(),
                dropped,
            }));
        }
        pushed
    }

    /// Returns the receipt if the handler need not wait for the part to be read.
    pub(crate) fn push_part(
        &self,
        part: Part,
        receipt: RunningId,
        notices: &mut Notices,
    ) -> (Pushed, Option<RunningId>) {
        let missed = part.missed;
        if self.is_buffering.load(Ordering::Acquire) {
            return (self.push(Item::Part(part), missed, notices), Some(receipt));
        }
        let pushed = self.parts.push((part, receipt.clone()), missed);
        let receipt = (!pushed.is_kept).then_some(receipt);
        (pushed, receipt)
    }

    /// Buffers parts until the next read, and returns the receipts of those that were waiting. Requires the driver's lock.
    pub(crate) fn buffer(&self, notices: &mut Notices) -> Vec<RunningId> {
        self.is_buffering.store(true, Ordering::Release);
        let waiting = self.parts.take_all().into_iter();
        waiting
            .filter_map(|((part, receipt), _)| self.push_part(part, receipt, notices).1)
            .collect()
    }

    pub(crate) fn finish(&self, outcome: Outcome) -> [Option<Waker>; 2] {
        let mut status = self.status.lock();
        status.is_accepted |=
            matches!(&outcome, Outcome::Response { outcome, .. } if outcome.is_ok());
        status.is_unanswered = matches!(
            outcome,
            Outcome::Unanswered(_) | Outcome::TimedOutAfterRefusal(_)
        );
        (status.state, status.outcome) = (JobState::Ended, Some(outcome));
        [self.items.end(()), self.parts.end(())]
    }

    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Taken>> {
        self.is_buffering.store(false, Ordering::Release);
        // Checked first: whatever preceded a part or the end is then certain to be visible.
        let has_part = self.parts.is_ready(cx);
        if let Poll::Ready(Some((item, missed))) = self.items.poll(cx) {
            return Poll::Ready(Some((item, missed, None)));
        }
        if !has_part {
            return Poll::Pending;
        }
        let part = ready!(self.parts.poll(cx));
        Poll::Ready(part.map(|((part, receipt), missed)| (Item::Part(part), missed, Some(receipt))))
    }

    /// Discards items from now on, and returns the receipts of the parts that were waiting.
    pub(crate) fn close(&self) -> Vec<RunningId> {
        self.items.abandon();
        self.parts
            .abandon()
            .into_iter()
            .map(|((_, receipt), _)| receipt)
            .collect()
    }
}

/// Wakes the futures that wait for its status.
impl Wake for Inbox {
    fn wake(self: Arc<Self>) {
        self.status.wake();
    }
}
