//! Runs handlers' futures on tokio, and reports their results to a [`Host`].
//!
//! A task for each handler would lose the order of a caller's requests, and spread short handlers over the threads. So a request
//! waits in its caller's [`queue`], and gets its first poll from [`dispatch`]. If it has not finished then, it continues in a
//! [`shared_task`] or in one of its own. The [`scheduler`] and the [`watchdog`] keep a long poll from delaying other work.

pub(crate) mod budget;
pub(crate) mod dispatch;
mod gate;
pub(crate) mod pace;
pub(crate) mod queue;
pub(crate) mod run_state;
pub(crate) mod scheduler;
mod shared_task;
pub(crate) mod start_order;
pub(crate) mod ticker;
pub(crate) mod watchdog;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use nacp_link::Answer;
use nacp_proto::Payload;

use pace::Pace;
use run_state::Run;
use scheduler::Scheduler;

/// The results of handlers that have returned.
pub(crate) type Answers = Vec<(Arc<Run>, Answer)>;

type Running = shared_task::Member<Arc<Run>, Answer>;

/// Receives the results. None of the executor's locks is held during these calls.
pub(crate) trait Host: Send + Sync + Sized + 'static {
    fn scheduler(&self) -> &Scheduler;

    /// Sends responses. With `may_batch`, they may wait for others to share their write.
    fn respond(self: &Arc<Self>, answers: Answers, may_batch: bool);

    /// Queues a response. Returns `true` if the task must yield to other handlers, and then call `end_gathering`.
    fn respond_or_gather(self: &Arc<Self>, run: &Run, answer: Answer) -> bool;

    fn end_gathering(self: &Arc<Self>);
}

pub(crate) type SharedHandler<H> = Arc<dyn DynHandler<H>>;

pub(crate) trait DynHandler<H>: Send + Sync {
    /// Runs no user code until the future is polled. The future must catch its own panics.
    fn start(
        self: Arc<Self>,
        host: &Arc<H>,
        run: &Arc<Run>,
        argument: Payload,
    ) -> BoxFuture<'static, Answer>;

    fn pace(&self) -> Pace;

    /// Returns whether its requests may share a task after their first poll.
    fn is_light(&self) -> bool {
        false
    }
}

/// Continues handlers in one task, and then gives a task to each one that is left.
fn spawn_shared<H: Host>(host: &Arc<H>, members: Vec<Running>) {
    let (owner, responder) = (Arc::clone(host), Arc::clone(host));
    let respond = move |answers: Answers| {
        let may_batch = matches!(&answers[..], [(run, _)] if !run.is_slow());
        responder.respond(answers, may_batch);
    };
    host.scheduler().spawn(async move {
        let sharing = shared_task::run(owner.scheduler(), members, |run| run.is_slow(), respond);
        for running in sharing.await {
            spawn_alone(&owner, running);
        }
    });
}

fn spawn_alone<H: Host>(host: &Arc<H>, (run, future): Running) {
    host.scheduler()
        .spawn(run_to_end(Arc::clone(host), run, future));
}

// Tokio copies a task's future several times, so the rare waits are boxed.
async fn run_to_end<H: Host>(host: Arc<H>, run: Arc<Run>, mut future: BoxFuture<'static, Answer>) {
    let gathers = loop {
        let poll = |cx: &mut Context<'_>| {
            if run.take_yield_request() {
                return Poll::Ready(None);
            }
            let polled = host.scheduler().watch(|| future.as_mut().poll(cx));
            polled.map(|answer| Some(host.respond_or_gather(&run, answer)))
        };
        if let Some(gathers) = poll_fn(poll).await {
            break gathers;
        }
        Box::pin(host.scheduler().yield_to_io()).await;
    };
    if gathers {
        Box::pin(host.scheduler().yield_now()).await;
        host.end_gathering();
    }
}
