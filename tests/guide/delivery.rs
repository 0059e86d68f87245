//! The message table of `docs/guide/delivery.md`. Each column is a test that sends every kind of message into one failure.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use nacp::Undelivered::{self, Evicted, PeerGone, SessionLost};
use nacp::connection::Reconnect;
use nacp::events::{StreamEnd, Subscription};
use nacp::jobs::Signal;
use nacp::{HandlerError, Job, JobContext, NApp, Payload, RequestError, SendError};
use nacp_test_support::deadline::if_ready;
use nacp_test_support::faults::{Faults, Flow};
use nacp_test_support::wire::Wire;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::sleep;

const BEYOND_GRACE: Duration = Duration::from_secs(121);

type Sent = JoinHandle<Result<(), Undelivered>>;

/// Runs all tasks until they are idle, which is when the paused clock advances.
async fn settle() {
    sleep(Duration::from_millis(50)).await;
}

/// Starts a send, and lets it get as far as it can.
async fn send(future: impl Future<Output = Result<(), SendError>> + Send + 'static) -> Sent {
    let sent = tokio::spawn(future.map(|result| match result {
        Ok(()) => Ok(()),
        Err(SendError::Undelivered(reason)) => Err(reason),
        Err(error) => panic!("{error}"),
    }));
    settle().await;
    sent
}

async fn call(caller: &NApp, name: &str) -> Sent {
    let call = caller.request::<()>("worker", name, &()).into_future();
    send(async {
        call.await
            .map_err(|error| error.undelivered().unwrap().into())
    })
    .await
}

#[track_caller]
fn outcomes<const N: usize>(sends: [Sent; N]) -> [Result<(), Undelivered>; N] {
    sends.map(|sent| sent.now_or_never().expect("still pending").unwrap())
}

/// Starts a worker whose jobs pass their context to the test, and whose ability counts its calls.
async fn start_worker(
    wire: &Wire,
    cap: usize,
    calls: &Arc<AtomicU32>,
) -> (NApp, mpsc::UnboundedReceiver<JobContext>) {
    let (sender, contexts) = mpsc::unbounded_channel();
    let calls = Arc::clone(calls);
    let worker = NApp::builder("worker")
        .transport(wire.clone())
        .listen("here")
        .config(|config| config.queue_max_count(cap))
        .ability("count", move |(): ()| {
            calls.fetch_add(1, Ordering::Relaxed);
            async { Ok::<_, HandlerError>(()) }
        })
        .ability("hang", |(): ()| {
            std::future::pending::<Result<(), HandlerError>>()
        })
        .job("job", move |ctx: JobContext, (): ()| {
            sender.send(ctx).unwrap();
            std::future::pending::<Result<(), HandlerError>>()
        });
    (worker.start().await.unwrap(), contexts)
}

/// A caller with a running job and a subscription at a worker.
struct Pair {
    wire: Wire,
    faults: Arc<Faults>,
    worker: NApp,
    caller: NApp,
    calls: Arc<AtomicU32>,
    ctx: JobContext,
    job: Job,
    /// A second job, so that a result can be in transit while the first is still running.
    finishing: (JobContext, Job),
    subscription: Subscription,
}

impl Pair {
    async fn new(cap: usize) -> Self {
        Self::with(cap, NApp::builder("caller")).await
    }

    async fn with(cap: usize, caller: nacp::Builder) -> Self {
        let (wire, calls) = (Wire::default(), Arc::default());
        let (worker, mut contexts) = start_worker(&wire, cap, &calls).await;
        let caller = caller
            .transport(wire.clone())
            .reconnect(Reconnect::OFF)
            .config(|config| config.queue_max_count(cap));
        let caller = caller.start().await.unwrap();
        let (address, faults) = wire.line_to("here");
        caller.connect(format!("worker@{address}")).await.unwrap();
        let mut start_job = async || {
            let job = caller.run("worker", "job", &()).await.unwrap();
            (contexts.recv().await.unwrap(), job)
        };
        let ((ctx, job), finishing) = (start_job().await, start_job().await);
        let subscription = caller.subscribe("worker", "event").await.unwrap();
        settle().await;
        Self {
            wire,
            faults,
            worker,
            caller,
            calls,
            ctx,
            job,
            finishing,
            subscription,
        }
    }

    async fn disconnect(&self) {
        self.faults.cut();
        settle().await;
    }

    async fn reconnect(&self) {
        self.caller.connect("worker@here").await.unwrap();
        settle().await;
    }

    async fn restart_worker(&mut self) {
        self.disconnect().await;
        self.worker.terminate_now();
        settle().await;
        self.worker = start_worker(&self.wire, 16, &self.calls).await.0;
        self.reconnect().await;
    }

    async fn call(&self, name: &str) -> Sent {
        call(&self.caller, name).await
    }

    async fn signal(&self) -> Sent {
        let (caller, id) = (self.caller.clone(), self.job.id());
        let signal = Signal::Normal(Payload::new("input").unwrap());
        send(async move { caller.signal("worker", id, signal).await }).await
    }

    async fn part(&self) -> Sent {
        let ctx = self.ctx.clone();
        send(async move { ctx.part(&100).await }).await
    }

    async fn respond(&self) -> Sent {
        let ctx = self.finishing.0.clone();
        send(async move { ctx.respond(&42).await }).await
    }

    async fn emit(&self, n: u32) {
        self.worker.emit("event", &n).unwrap();
        settle().await;
    }

    /// Sends event 1 and updates 1 to 3, then a call, a signal, a part and a result, whose sends it returns.
    async fn send_everything(&self) -> [Sent; 4] {
        self.emit(1).await;
        self.ctx.progress(&1).unwrap();
        let ctx = self.ctx.clone();
        drop(send(async move { ctx.progress_and_wait(&2).await }).await);
        self.ctx.progress(&3).unwrap();
        [
            self.call("count").await,
            self.signal().await,
            self.part().await,
            self.respond().await,
        ]
    }

    /// Returns how many calls the worker has handled, and how many signals await its job.
    fn handled(&self) -> (u32, usize) {
        let signals = std::iter::from_fn(|| self.ctx.next_signal().now_or_never()?);
        (self.calls.load(Ordering::Relaxed), signals.count())
    }

    /// Returns the received events, each with its `missed`.
    fn events(&mut self) -> Vec<(u32, Option<u64>)> {
        let events = std::iter::from_fn(|| if_ready(self.subscription.next())?);
        events
            .map(|event| (event.decode().unwrap(), event.missed))
            .collect()
    }

    /// Returns the received updates and parts, each with its `missed`.
    async fn items(&mut self) -> Vec<(u32, u64)> {
        let items = std::iter::from_fn(|| if_ready(self.job.next())?);
        let items = items
            .map(|item| (item.decode().unwrap(), item.missed.unwrap()))
            .collect();
        settle().await;
        items
    }

    fn result(&mut self) -> Result<u32, RequestError> {
        self.finishing.1.response().now_or_never().unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn messages_sent_while_offline_arrive_after_the_reconnect() {
    let mut pair = Pair::new(16).await;
    pair.disconnect().await;
    let sends = pair.send_everything().await;
    assert_eq!(pair.handled(), (0, 0));
    pair.reconnect().await;
    assert_eq!(pair.handled(), (1, 1));
    assert_eq!(pair.events(), [(1, Some(0))]);
    assert_eq!(pair.items().await, [(1, 0), (2, 0), (3, 0), (100, 0)]);
    assert_eq!(pair.result(), Ok(42));
    assert_eq!(outcomes(sends), [Ok(()); 4]);
}

#[tokio::test(start_paused = true)]
async fn only_notifies_are_lost_in_transit() {
    let mut pair = Pair::new(16).await;
    pair.faults.both(Flow::Swallow);
    let sends = pair.send_everything().await;
    pair.disconnect().await;
    pair.reconnect().await;
    pair.emit(2).await;
    assert_eq!(pair.handled(), (1, 1));
    assert_eq!(pair.events(), [(2, Some(1))]);
    assert_eq!(pair.items().await, [(3, 2), (100, 0)]);
    assert_eq!(pair.result(), Ok(42));
    assert_eq!(outcomes(sends), [Ok(()); 4]);
}

#[tokio::test(start_paused = true)]
async fn a_full_offline_backlog_drops_notifies_and_then_the_oldest_message() {
    let mut pair = Pair::new(2).await;
    pair.disconnect().await;
    let oldest = [pair.call("count").await, pair.signal().await];
    let newest = [pair.call("count").await, pair.signal().await];
    assert_eq!(outcomes(oldest), [Err(Evicted); 2]);
    for n in 1..=3 {
        pair.emit(n).await;
    }
    for n in 1..=3 {
        pair.ctx.progress(&n).unwrap();
    }
    let results = [pair.part().await, pair.respond().await];
    pair.reconnect().await;
    pair.emit(4).await;
    assert_eq!(pair.handled(), (1, 1));
    assert_eq!(pair.events(), [(2, Some(1)), (4, Some(1))]);
    assert_eq!(pair.items().await, [(3, 2), (100, 0)]);
    assert_eq!(pair.result(), Ok(42));
    assert_eq!([outcomes(newest), outcomes(results)], [[Ok(()); 2]; 2]);
}

#[tokio::test(start_paused = true)]
async fn everything_fails_when_the_grace_period_expires() {
    let mut pair = Pair::new(16).await;
    pair.disconnect().await;
    let sends = pair.send_everything().await;
    sleep(BEYOND_GRACE).await;
    pair.reconnect().await;
    assert_eq!(pair.handled(), (0, 0));
    assert_eq!(pair.events(), []);
    assert_eq!(
        pair.subscription.ended(),
        Some(StreamEnd::Undelivered(PeerGone))
    );
    assert_eq!(if_ready(pair.job.next()), Some(None));
    assert_eq!(pair.result(), Err(RequestError::Gone(PeerGone)));
    assert_eq!(outcomes(sends), [Err(PeerGone); 4]);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_worker_receives_no_transmitted_call() {
    let mut pair = Pair::new(16).await;
    let acknowledged = pair.call("hang").await;
    pair.faults.both(Flow::Swallow);
    let [call, signal, ..] = pair.send_everything().await;
    pair.restart_worker().await;
    pair.emit(2).await;
    assert_eq!(pair.handled(), (0, 0));
    assert_eq!(pair.events(), [(2, None)]);
    assert_eq!(if_ready(pair.job.next()), Some(None));
    assert_eq!(pair.result(), Err(RequestError::Gone(SessionLost)));
    assert_eq!(
        outcomes([call, acknowledged, signal]),
        [Err(SessionLost); 3]
    );
}

#[tokio::test(start_paused = true)]
async fn a_lost_ack_causes_no_duplicate() {
    let pair = Pair::new(16).await;
    pair.faults.down(Flow::Swallow);
    let sends = [pair.call("count").await, pair.signal().await];
    assert_eq!(pair.handled(), (1, 1));
    pair.disconnect().await;
    pair.reconnect().await;
    assert_eq!(pair.handled(), (1, 0));
    assert_eq!(outcomes(sends), [Ok(()); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_transmitted_call_is_replayed_only_to_the_same_process() {
    for (restarts, expected) in [(false, Ok(())), (true, Err(SessionLost))] {
        let mut pair = Pair::new(16).await;
        pair.faults.down(Flow::Swallow);
        let transmitted = pair.call("count").await;
        pair.disconnect().await;
        let waiting = pair.call("count").await;
        if restarts {
            pair.restart_worker().await;
        } else {
            pair.reconnect().await;
        }
        assert_eq!(pair.handled(), (2, 0));
        assert_eq!(outcomes([transmitted, waiting]), [expected, Ok(())]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_keyed_job_reaches_a_restarted_worker() {
    let mut pair = Pair::new(16).await;
    pair.faults.down(Flow::Swallow);
    let mut job = pair
        .caller
        .run("worker", "job", &())
        .key("a")
        .await
        .unwrap();
    settle().await;
    pair.disconnect().await;
    pair.worker.terminate_now();
    settle().await;
    let mut contexts;
    (pair.worker, contexts) = start_worker(&pair.wire, 16, &pair.calls).await;
    pair.reconnect().await;
    let ctx = contexts.try_recv().unwrap();
    ctx.respond(&42).await.unwrap();
    assert_eq!(job.response::<u32>().await, Ok(42));
}

#[nacp::service(prefix = "")]
trait Counter {
    #[nacp(idempotent)]
    async fn count(&self) -> Result<(), HandlerError>;
}

#[tokio::test(start_paused = true)]
async fn an_unacknowledged_call_runs_again_only_if_it_is_idempotent_or_the_policy_is_strict() {
    for way in ["option", "method", "strict"] {
        let caller = match way {
            "strict" => NApp::builder("caller").overflow(nacp::connection::OverflowPolicy::Strict),
            _ => NApp::builder("caller"),
        };
        let mut pair = Pair::with(16, caller).await;
        pair.faults.down(Flow::Swallow);
        let (client, request) = (
            CounterClient::new(&pair.caller, "worker"),
            pair.caller.request::<()>("worker", "count", &()),
        );
        let call = tokio::spawn(async move {
            match way {
                "option" => request.idempotent().await.is_ok(),
                "method" => client.count().await.is_ok(),
                _ => request.await.is_ok(),
            }
        });
        settle().await;
        pair.restart_worker().await;
        assert_eq!(
            (pair.handled(), call.await.unwrap()),
            ((2, 0), true),
            "{way}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn through_a_gateway_neither_a_reconnect_nor_a_restart_repeats_the_calls_of_two_callers() {
    for (restarts, outcome) in [(false, Ok(())), (true, Err(SessionLost))] {
        let (wire, calls) = (Wire::default(), Arc::default());
        let app = |name| NApp::builder(name).transport(wire.clone());
        let gateway = app("gateway").gateway().listen("gateway");
        let _gateway = gateway.start().await.unwrap();
        let (address, faults) = wire.line_to("gateway");
        let mut worker = start_worker(&wire, 16, &calls).await.0;
        worker.connect(address).await.unwrap();
        let mut callers = Vec::new();
        for name in ["a", "b"] {
            let caller = app(name).start().await.unwrap();
            caller.connect("gateway").await.unwrap();
            // The first message establishes the link.
            drop(caller.subscribe("worker", "event").await.unwrap());
            callers.push(caller);
        }
        settle().await;

        faults.up(Flow::Swallow);
        let sends = [
            call(&callers[0], "count").await,
            call(&callers[1], "count").await,
        ];
        assert_eq!(calls.load(Ordering::Relaxed), 2);

        if restarts {
            worker.terminate_now();
            settle().await;
            worker = start_worker(&wire, 16, &calls).await.0;
        }
        faults.cut();
        settle().await;
        worker.connect("gateway").await.unwrap();
        settle().await;
        assert_eq!(calls.load(Ordering::Relaxed), 2);
        assert_eq!(outcomes(sends), [outcome; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_call_may_have_been_handled() {
    let pair = Pair::new(16).await;
    pair.faults.down(Flow::Swallow);
    let call = pair.call("count").await;
    pair.disconnect().await;
    sleep(BEYOND_GRACE).await;
    assert_eq!(pair.handled(), (1, 0));
    assert_eq!(outcomes([call]), [Err(PeerGone)]);
}
