//! Handlers that compute run in parallel, and delay nothing else, also behind a gateway or a hub.
#![expect(
    clippy::disallowed_methods,
    reason = "sleeping occupies a thread as computing does, however many cores there are"
)]

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use futures_util::future::try_join_all;
use nacp::hub::{HubConfig, JobQuery};
use nacp::store::JobStore;
use nacp::{Builder, HandlerError, JobContext, NApp, RequestError};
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
        assert_matches!(outcome, Err(RequestError::Aborted(_)));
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
