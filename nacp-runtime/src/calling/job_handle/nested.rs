//! Requests that inherit the deadline and the cancellation of a handler, their *parent*.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, MaybeDone, maybe_done, select};
use nacp_jobs::{JobState, Outcome, Submission};
use nacp_link::Undelivered;
use nacp_proto::{Payload, RequestKind, Signal};

use super::Call;
use crate::clock::now;
use crate::error::request::RequestError;
use crate::handler::invocation::Invocation;
use crate::sync::mutex::Mutex;

/// Ties a submission's call to its parent. Without a parent, it changes nothing.
pub(crate) struct Nesting {
    parent: Option<Invocation>,
    deadline: Option<Instant>,
    is_job: bool,
    has_max_away: bool,
}

impl Nesting {
    /// Call it before submitting, so that its deadline has passed by the time the call times out.
    pub(crate) fn new(parent: Option<Invocation>, submission: &Submission) -> Self {
        let limit = submission.request.limit.filter(|_| parent.is_some());
        Self {
            parent,
            deadline: limit.and_then(|limit| now().checked_add(limit)),
            is_job: submission.request.kind == RequestKind::Event,
            has_max_away: submission.max_away.is_some(),
        }
    }

    /// Makes both the work and the handle's waits end with the parent.
    pub(crate) fn adopt(self, mut call: Call) -> Arc<Call> {
        if self.is_job && call.key.is_none() {
            return self.supervise_apart(call, true);
        }
        call.parent = self.parent.as_ref().map(Parent::new);
        self.supervise(call)
    }

    /// As [`adopt`](Self::adopt). Dropping the handle must still release the streams.
    pub(crate) fn adopt_streams(self, call: Call) -> Arc<Call> {
        self.supervise_apart(call, false)
    }

    /// Gives the supervisor a handle of its own, so that the drop of the user's is noticed.
    fn supervise_apart(self, mut call: Call, defers_release: bool) -> Arc<Call> {
        if let Some(mut parent) = self.parent.as_ref().map(Parent::new) {
            parent.defers_release = defers_release;
            parent.supervised = Some(self.supervise(Call {
                driver: Arc::clone(&call.driver),
                inbox: Arc::clone(&call.inbox),
                key: None,
                parent: None,
                ..call
            }));
            call.parent = Some(parent);
        }
        Arc::new(call)
    }

    /// Waits for the result. Cancelling withdraws the request, except for a nested job, which continues as a service's does.
    pub(crate) async fn result(self, mut call: Call) -> Result<Payload, RequestError> {
        if self.parent.is_some() && self.is_job {
            let job = self.adopt(call);
            return job.result_of(job.outcome().await);
        }
        call.parent = self.parent.as_ref().map(Parent::new);
        call.into_result().await
    }

    /// Stops the work with the parent, unless it is a keyed job, which may have other callers. This needs a task, since the work
    /// continues whether or not its handle is polled.
    pub(crate) fn supervise(self, call: Call) -> Arc<Call> {
        let call = Arc::new(call);
        if self.parent.is_some() && (call.key.is_none() || !self.is_job) {
            call.driver.spawn(self.stop_with_parent(Arc::clone(&call)));
        }
        call
    }

    async fn stop_with_parent(self, call: Arc<Call>) {
        let Some(parent) = &self.parent else { return };
        tokio::select! {
            biased;
            () = parent.abandoned() => {}
            _ = call.wait_for(|_| false) => {}
        }
        // A timeout ends only the call, and would leave the job running beyond its parent's reach. So does `max_away`.
        let has_expired = self.deadline.is_some_and(|deadline| deadline <= now());
        let has_left = self.has_max_away && call.inbox.status.lock().is_unanswered;
        if !self.is_job {
            cancel(&call, reason(parent));
        } else if has_expired || has_left || parent.is_abandoned() {
            abort(&call).await;
        }
    }
}

/// What a nested [`Call`] keeps.
pub(super) struct Parent {
    pub(super) invocation: Invocation,
    /// The supervisor's own handle, which still needs the inbox after this one is dropped.
    pub(super) supervised: Option<Arc<Call>>,
    /// Whether only that handle releases the call, after which the endpoint would not report the end of the job.
    pub(super) defers_release: bool,
    abandoned: Mutex<MaybeDone<BoxFuture<'static, Undelivered>>>,
}

impl Parent {
    fn new(invocation: &Invocation) -> Box<Self> {
        Box::new(Self {
            invocation: invocation.clone(),
            supervised: None,
            defers_release: false,
            abandoned: Mutex::new(maybe_done(abandoned(invocation.clone()))),
        })
    }

    /// Wakes only the last task that has polled it, which is the reader of the call's items.
    pub(super) fn poll_abandoned(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.abandoned.lock().poll_unpin(cx)
    }
}

impl fmt::Debug for Parent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parent").finish_non_exhaustive()
    }
}

/// Returns the time until the parent's deadline, or fails if it has been abandoned.
pub(crate) fn time_left(parent: &Invocation) -> Result<Option<Duration>, Undelivered> {
    if parent.is_abandoned() {
        return Err(reason(parent));
    }
    Ok(parent
        .deadline()
        .map(|at| at.saturating_duration_since(now())))
}

/// Waits for `work`, or fails if the parent is abandoned first.
pub(crate) async fn unless_abandoned<T>(
    parent: Option<&Invocation>,
    work: impl Future<Output = T> + Unpin,
) -> Result<T, Undelivered> {
    let Some(parent) = parent else {
        return Ok(work.await);
    };
    match select(work, abandoned(parent.clone())).await {
        Either::Left((output, _)) => Ok(output),
        Either::Right((reason, _)) => Err(reason),
    }
}

/// It is boxed, so that the futures of requests without a parent need no space for its timer.
fn abandoned(parent: Invocation) -> BoxFuture<'static, Undelivered> {
    Box::pin(async move {
        parent.abandoned().await;
        reason(&parent)
    })
}

fn reason(parent: &Invocation) -> Undelivered {
    if parent.run.has_expired() {
        Undelivered::Timeout
    } else {
        Undelivered::Discarded
    }
}

/// A call that times out withdraws its untransmitted abort. A second one then goes straight to its last request.
async fn abort(call: &Call) {
    if call.signal(Signal::Abort).await == Err(Undelivered::Timeout) {
        _ = call.signal(Signal::Abort).await;
    }
}

/// Cancels an unfinished ability call whose handle is still held. The endpoint reports no outcome after that, so this sets one.
fn cancel(call: &Call, reason: Undelivered) {
    let readers = call.driver.drive(|state, now| {
        if call.inbox.status.lock().state == JobState::Ended {
            return [None, None];
        }
        state.pending.inboxes.remove(call.id);
        state.endpoint.cancel(now, call.id);
        call.inbox.finish(Outcome::Unanswered(reason))
    });
    readers.into_iter().flatten().for_each(Waker::wake);
    call.inbox.status.wake();
}
