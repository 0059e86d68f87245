//! Handlers that compute run in parallel, and delay nothing else.
#![expect(
    clippy::disallowed_methods,
    reason = "sleeping occupies a thread as computing does, however many cores there are"
)]

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Wake};
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp::{Builder, HandlerError, HubConfig, JobContext, JobQuery, JobStore, NApp, RequestError};
use nacp_test_support::stopwatch::Stopwatch;
use tokio::runtime::Runtime;
use tokio::task::block_in_place;

use crate::support::{Net, Outcome, app, target, within};

const MS: Duration = Duration::from_millis(1);

/// The path from a caller to the worker.
#[derive(Clone, Copy, PartialEq)]
enum Via {
    Direct,
    Gateway,
    Hub,
}

/// A worker on a runtime of its own.
struct Site {
    worker: NApp,
    /// The app that callers connect to.
    entry: NApp,
    /// The app that callers address.
    to: &'static str,
    runtime: Option<Runtime>,
    _folder: tempfile::TempDir,
}

impl Site {
    async fn start(via: Via, threads: usize, worker: Builder) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(threads)
            .enable_all()
            .build()
            .unwrap();
        let worker = runtime.spawn(worker.start()).await.unwrap().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let middle = Net::Tcp.server("middle");
        let middle = match via {
            Via::Direct => None,
            Via::Gateway => Some(middle.gateway()),
            Via::Hub => {
                let store = JobStore::open(folder.path().join("hub")).unwrap();
                Some(middle.hub(store, HubConfig::new(["work"])))
            }
        };
        let mut entry = worker.clone();
        if let Some(middle) = middle {
            entry = middle.start().await.unwrap();
            let connect = worker.connect(target(&entry)).into_future();
            runtime.spawn(connect).await.unwrap().unwrap();
        }
        Self {
            worker,
            entry,
            to: if via == Via::Hub { "middle" } else { "worker" },
            runtime: Some(runtime),
            _folder: folder,
        }
    }

    async fn caller(&self) -> NApp {
        let caller = NApp::builder("caller").start().await.unwrap();
        caller.connect(target(&self.entry)).await.unwrap();
        caller
    }

    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> tokio::task::JoinHandle<T> {
        self.runtime.as_ref().unwrap().spawn(task)
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.runtime.take().unwrap().shutdown_background();
    }
}

fn worker() -> Builder {
    Net::Tcp.server("worker")
}

/// Counts the computations that overlap.
#[derive(Clone, Default)]
struct Load(Arc<(AtomicUsize, AtomicUsize)>);

impl Load {
    fn compute(&self, time: Duration) {
        let (running, peak) = &*self.0;
        peak.fetch_max(running.fetch_add(1, SeqCst) + 1, SeqCst);
        std::thread::sleep(time);
        running.fetch_sub(1, SeqCst);
    }

    fn peak(&self) -> usize {
        self.0.1.load(SeqCst)
    }
}

/// Lets a computation last until the test has seen what it must see meanwhile.
#[derive(Clone)]
struct Steps(Arc<Mutex<mpsc::Receiver<()>>>);

impl Steps {
    fn new() -> (mpsc::Sender<()>, Self) {
        let (finish, steps) = mpsc::channel();
        (finish, Self(Arc::new(Mutex::new(steps))))
    }

    fn compute(&self) -> Result<(), mpsc::RecvError> {
        self.0.lock().unwrap().recv()
    }
}

#[tokio::test]
async fn one_callers_slow_calls_run_in_parallel() -> Outcome {
    for (via, is_in_place) in [
        (Via::Direct, false),
        (Via::Direct, true),
        (Via::Gateway, false),
    ] {
        let load = Load::default();
        let work = move |load: Load, n: u32| async move {
            let compute = || load.compute(20 * MS);
            if is_in_place {
                block_in_place(compute);
            } else {
                compute();
            }
            Ok::<_, HandlerError>(n)
        };
        let site = Site::start(via, 8, worker().ability("work", (load.clone(), work))).await;
        let caller = site.caller().await;
        let calls = (0..64).map(|n| caller.request::<u32>("worker", "work", &n));
        let results = within("the calls", try_join_all(calls)).await?;
        assert_eq!(results, Vec::from_iter(0..64));
        assert!(load.peak() >= 4, "{} ran at once", load.peak());
    }
    Ok(())
}

#[tokio::test]
async fn one_callers_slow_jobs_run_in_parallel() -> Outcome {
    for via in [Via::Direct, Via::Gateway, Via::Hub] {
        let load = Load::default();
        let work = async |load: Load, _: JobContext, n: u32| {
            load.compute(20 * MS);
            Ok::<_, HandlerError>(n)
        };
        let worker = worker().job("work", (load.clone(), work)).at_most(32);
        let site = Site::start(via, 8, worker).await;
        let caller = site.caller().await;
        let run = async |n: u32| {
            let mut job = caller.run(site.to, "work", &n).await?;
            job.response::<u32>().await
        };
        let results = within("the jobs", try_join_all((0..32).map(run))).await?;
        assert_eq!(results, Vec::from_iter(0..32));
        assert!(load.peak() >= 4, "{} ran at once", load.peak());
    }
    Ok(())
}

#[tokio::test]
async fn calls_that_need_two_threads_in_all_do_not_pile_up() -> Outcome {
    let work = async |n: u32| {
        std::thread::sleep(20 * MS);
        Ok::<_, HandlerError>(n)
    };
    let site = Site::start(Via::Direct, 8, worker().ability("work", work)).await;
    let caller = site.caller().await;
    let call = async |n: u32| {
        tokio::time::sleep(n * 10 * MS).await;
        let stopwatch = Stopwatch::start();
        let result = caller.request::<u32>("worker", "work", &n).await;
        let took = stopwatch.elapsed();
        assert!(took < 1000 * MS, "call {n} took {took:?}");
        result
    };
    let results = within("the calls", try_join_all((0..150).map(call))).await?;
    assert_eq!(results, Vec::from_iter(0..150));
    Ok(())
}

#[tokio::test]
async fn a_backlog_of_slow_calls_lets_a_heartbeat_through_on_a_single_thread() -> Outcome {
    let started = Arc::new(AtomicUsize::new(0));
    let work = async |started: Arc<AtomicUsize>, (): ()| {
        started.fetch_add(1, SeqCst);
        std::thread::sleep(3 * MS);
        Ok::<_, HandlerError>(())
    };
    let worker = worker().ability("work", (Arc::clone(&started), work));
    let worker = worker.start().await?;
    let caller = NApp::builder("caller").start().await?;
    caller.connect(target(&worker)).await?;
    let calls = (0..60).map(|_| caller.request::<()>("worker", "work", &()));
    let mut calls = FuturesUnordered::from_iter(calls);
    // By then the handler counts as slow.
    for _ in 0..8 {
        calls.next().await.unwrap()?;
    }
    within("a heartbeat", caller.heartbeat("worker")).await?;
    // I/O runs before each handler. Tokio alone would poll it after 61.
    let started = started.load(SeqCst);
    assert!(started <= 30, "{started} calls came first");
    Ok(())
}

#[tokio::test]
async fn a_quick_response_of_a_slow_handler_leaves_before_its_next_call_blocks() -> Outcome {
    let (received, wait) = mpsc::channel();
    let work = async |wait: Arc<Mutex<mpsc::Receiver<()>>>, kind: String| {
        match kind.as_str() {
            "slow" => std::thread::sleep(MS),
            "blocked" => wait.lock().unwrap().recv_timeout(10_000 * MS)?,
            _ => {}
        }
        Ok::<_, HandlerError>(())
    };
    let worker = worker().ability("work", (Arc::new(Mutex::new(wait)), work));
    let worker = worker.start().await?;
    let target = target(&worker);
    let calls = async move {
        let caller = NApp::builder("caller").start().await.unwrap();
        caller.connect(target).await.unwrap();
        let call = |kind: &str| caller.request::<()>("worker", "work", &kind);
        for _ in 0..8 {
            call("slow").await?;
        }
        let quick = async { call("quick").await.map(|()| received.send(()).unwrap()) };
        futures_util::future::try_join3(call("slow"), quick, call("blocked")).await
    };
    tokio::task::spawn_blocking(|| Runtime::new().unwrap().block_on(calls)).await??;
    Ok(())
}

#[tokio::test]
async fn a_computing_job_reports_at_once_and_delays_nothing_else() -> Outcome {
    async fn work(steps: Steps, ctx: JobContext, (): ()) -> Result<(), HandlerError> {
        tokio::task::yield_now().await;
        for step in 0_u32.. {
            ctx.pause_point().await?;
            ctx.progress(&step)?;
            ctx.log(&format!("{step} "));
            ctx.napp().emit("step", &step)?;
            steps.compute()?;
        }
        Ok(())
    }

    for via in [Via::Direct, Via::Gateway, Via::Hub] {
        let (finish, steps) = Steps::new();
        let site = Site::start(via, 8, worker().job("work", (steps, work))).await;
        let caller = site.caller().await;
        let hang = async |(): ()| std::future::pending::<Result<(), HandlerError>>().await;
        let other = NApp::builder("other").ability("hang", hang).start().await?;
        other.connect(target(&site.worker)).await?;
        let mut events = other.subscribe("worker", "step").await?;
        let mut job = caller.run(site.to, "work", &()).await?;
        for step in 0_u32..3 {
            if step > 0 {
                finish.send(())?;
            }
            let update = within("progress", job.next()).await.unwrap();
            let event = within("an event", events.next()).await.unwrap();
            assert_eq!((update.decode()?, event.decode()?), (step, step));
        }
        if via == Via::Hub {
            let page = caller.job_history("middle", &JobQuery::default()).await?;
            let log = async || caller.job_log("middle", &page.jobs[0], 0).await.unwrap();
            within("the log", async { while log().await.text != "0 1 2 " {} }).await;
        }
        let unrelated = site.worker.request::<()>("other", "hang", &());
        let unrelated = within("a timeout", unrelated.timeout(20 * MS)).await;
        assert_eq!(unrelated, Err(RequestError::TimedOut));
        within("a heartbeat", other.heartbeat("worker")).await?;

        within("the abort", job.abort()).await?;
        // A hub confirms an abort before its worker has received it.
        let mut last = 2;
        loop {
            let _ = finish.send(());
            match within("the job's end", job.next()).await {
                Some(update) => last = update.decode()?,
                None => break,
            }
        }
        assert!(via == Via::Hub || last == 2, "step {last} ran");
        let outcome = job.response::<()>().await;
        assert!(matches!(outcome, Err(RequestError::Aborted(_))));
    }
    Ok(())
}

/// Reports and computes until it is aborted. Returns if nothing else on its threads has run for seconds.
async fn busy(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    for step in 0_u32..2000 {
        ctx.pause_point().await?;
        ctx.progress(&step)?;
        std::thread::sleep(2 * MS);
    }
    Ok(())
}

async fn abort_busy_jobs(caller: &NApp, count: usize) -> Outcome {
    let mut jobs = Vec::new();
    for _ in 0..count {
        let mut job = caller.run("worker", "work", &()).await?;
        assert_eq!(job.next().await.unwrap().decode::<u32>()?, 0);
        jobs.push(job);
    }
    tokio::time::sleep(5 * MS).await;
    for mut job in jobs {
        job.abort().await?;
        let outcome = job.response::<()>().await;
        assert!(
            matches!(outcome, Err(RequestError::Aborted(_))),
            "{outcome:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_pause_point_lets_io_and_timers_run_on_a_single_thread() -> Outcome {
    let worker = worker().job("work", busy).start().await?;
    let caller = NApp::builder("caller").start().await?;
    caller.connect(target(&worker)).await?;
    abort_busy_jobs(&caller, 1).await
}

#[tokio::test(start_paused = true)]
async fn a_pause_point_yields_although_the_clock_is_paused() -> Outcome {
    let spin = async |ctx: JobContext, (): ()| {
        ctx.progress(&())?;
        for _ in 0..1_000_000 {
            ctx.pause_point().await?;
        }
        Ok::<_, HandlerError>(())
    };
    let net = Net::Memory(nacp::MemoryTransport::new());
    let worker = net.server("worker").job("work", spin).start().await?;
    let caller = net.node("caller").start().await?;
    caller.connect(target(&worker)).await?;
    let mut job = caller.run("worker", "work", &()).await?;
    job.next().await.unwrap();
    job.abort().await?;
    let outcome = job.response::<()>().await;
    assert!(matches!(outcome, Err(RequestError::Aborted(_))));
    Ok(())
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

#[tokio::test]
async fn a_pause_point_completes_under_an_executor_that_the_handler_nests() -> Outcome {
    let work = async |ctx: JobContext, (): ()| {
        std::thread::sleep(2 * MS);
        let woken = Arc::new(Woken::default());
        let waker = Arc::clone(&woken).into();
        let mut point = std::pin::pin!(ctx.pause_point());
        while point
            .poll_unpin(&mut Context::from_waker(&waker))
            .is_pending()
        {
            if !woken.0.swap(false, SeqCst) {
                return Ok(false);
            }
        }
        Ok::<_, HandlerError>(true)
    };
    let worker = worker().job("work", work).start().await?;
    let caller = NApp::builder("caller").start().await?;
    caller.connect(target(&worker)).await?;
    assert!(
        caller
            .run("worker", "work", &())
            .await?
            .response::<bool>()
            .await?
    );
    Ok(())
}

#[tokio::test]
async fn pause_points_keep_an_app_responsive_with_more_jobs_than_threads() -> Outcome {
    for threads in [1, 2] {
        let site = Site::start(Via::Direct, threads, worker().job("work", busy)).await;
        abort_busy_jobs(&site.caller().await, 4).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_task_that_computes_after_a_send_holds_up_neither_it_nor_the_timers() -> Outcome {
    const LARGE: usize = 16 << 20;

    let site = Site::start(Via::Direct, 8, worker()).await;
    let (sizes, mut received) = tokio::sync::mpsc::unbounded_channel();
    let take = move |_, payload: nacp::Payload| {
        sizes.send(payload.len()).unwrap();
        async { Ok(nacp::Payload::empty()) }
    };
    let caller = NApp::builder("caller")
        .job_raw("take", take)
        .start()
        .await?;
    caller.connect(target(&site.worker)).await?;
    let mut events = caller.subscribe("worker", "step").await?;
    site.worker.wait_online(&app("caller")).await?;

    let ((finish, steps), worker) = (Steps::new(), site.worker.clone());
    let task = site.spawn(async move {
        worker.emit("step", &0).unwrap();
        steps.compute().unwrap();
        // More than a socket takes at once, so the connection's writer task must finish it.
        let large = nacp::Payload::byte_string(vec![0; LARGE]);
        let _job = worker.run_raw("caller", "take", large).await.unwrap();
        steps.compute().unwrap();
    });
    within("the event", events.next()).await.unwrap();
    finish.send(())?;
    assert_eq!(within("the job", received.recv()).await, Some(LARGE + 5));
    finish.send(())?;
    Ok(task.await?)
}
