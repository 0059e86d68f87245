//! One caller's handlers start in send order, and a handler that blocks does not stall the link.

use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp::{Change, Entries, HandlerError, JobContext, JobStorage, NApp, StorageError};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::support::{Heard, Net, Outcome, target, until, within};

const BLOCKED: Duration = Duration::from_millis(45);
const SLOW: Duration = Duration::from_micros(200);

/// Storage whose writes complete only while the flag is set.
struct Gated(watch::Receiver<bool>);

#[async_trait]
impl JobStorage for Gated {
    async fn load(&self) -> Result<Entries, StorageError> {
        Ok(Entries::default())
    }

    async fn write(&self, _: Vec<Change>) -> Result<(), StorageError> {
        self.0.clone().wait_for(|is_open| *is_open).await?;
        Ok(())
    }
}

/// A client, and a server whose handlers record their argument when they start.
struct Pair {
    _server: NApp,
    client: NApp,
    started: Heard,
    /// The time of the first send, and then of each start.
    times: Arc<Mutex<Vec<Instant>>>,
    storage_open: watch::Sender<bool>,
}

impl Pair {
    async fn new(net: Net) -> Self {
        let started = Heard::default();
        let (storage_open, gate) = watch::channel(true);
        let times = Arc::new(Mutex::new(vec![Instant::now()]));
        let (log, time_log) = (started.clone(), Arc::clone(&times));
        let record = move |n: u32| {
            let mut times = time_log.lock().unwrap();
            times.push(Instant::now());
            log.push(n);
            async move {
                if n % 5 == 4 {
                    tokio::task::yield_now().await;
                }
                Ok::<_, HandlerError>(n)
            }
        };
        let server = net.server("server").ability("set", record.clone());
        let job = move |_: JobContext, n: u32| record(n);
        let server = server
            .jobs(Gated(gate))
            .job("plain", job.clone())
            .job("stored", job.clone())
            .job("limited", job)
            .at_most(1000);
        let server = server.start().await.unwrap();
        let client = net.node("client").start().await.unwrap();
        client.connect(target(&server)).await.unwrap();
        Self {
            _server: server,
            client,
            started,
            times,
            storage_open,
        }
    }

    /// Requires one run in exact order. A run that the system has disturbed shows nothing either way.
    async fn expect_order(mut self, handlers: &[&str], count: u32) -> Outcome {
        for _ in 0..3 {
            self.send(handlers, count).await?;
            if self.is_in_order(handlers.len()) {
                assert_eq!(self.started.len(), count as usize);
                return Ok(());
            }
            self = Self::new(Net::Tcp).await;
        }
        Err("no run kept the order".into())
    }

    /// Sends `count` requests without waiting for responses, cycling through `handlers`.
    async fn send(&self, handlers: &[&str], count: u32) -> Outcome {
        self.times.lock().unwrap()[0] = Instant::now();
        let mut results = Vec::new();
        for (n, &name) in (0..count).zip(handlers.iter().cycle()) {
            let client = &self.client;
            let result = async move {
                let job = match name {
                    "set" => return client.request::<u32>("server", name, &n).await,
                    "stored" => client.run("server", name, &n).key(n.to_string()),
                    _ => client.run("server", name, &n),
                };
                job.await?.response::<u32>().await
            };
            results.push(result);
        }
        let expected: Vec<u32> = (0..count).collect();
        assert_eq!(within("results", try_join_all(results)).await?, expected);
        Ok(())
    }

    /// A handler whose thread the system preempts looks blocked or repeatedly slow, and may then be overtaken. Panics unless
    /// the times before a breach of the order allow for that.
    #[track_caller]
    fn is_in_order(&self, handlers: usize) -> bool {
        let (started, times) = (self.started.all(), self.times.lock().unwrap());
        let Some(breach) = (0..).zip(&started).position(|(place, n)| place != *n) else {
            return true;
        };
        let gaps = (0..=breach).rev().map(|n| times[n + 1] - times[n]);
        let longer = |limit, last| gaps.clone().take(last).filter(|gap| *gap > limit).count();
        let is_parallel = Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
        let is_disturbed = longer(BLOCKED, 1) == 1 || longer(SLOW, 33 * handlers) >= 4;
        assert!(is_parallel && is_disturbed, "{started:?}");
        false
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_first_calls_of_an_ability_start_in_send_order() -> Outcome {
    for _ in 0..20 {
        Pair::new(Net::Tcp).await.expect_order(&["set"], 3).await?;
    }
    Ok(())
}

over_both! {
    async fn pipelined_calls_start_in_send_order(net: Net) -> Outcome {
        Pair::new(net).await.expect_order(&["set"], 500).await
    }

    async fn calls_and_jobs_share_one_start_order(net: Net) -> Outcome {
        Pair::new(net).await.expect_order(&["set", "limited", "plain"], 90).await
    }

    async fn stored_jobs_start_in_send_order(net: Net) -> Outcome {
        Pair::new(net).await.expect_order(&["stored"], 90).await
    }

    async fn stalled_storage_delays_only_stored_jobs(net: Net) -> Outcome {
        let pair = Pair::new(net).await;
        pair.storage_open.send(false)?;
        let mut jobs = Vec::new();
        for n in 1..=20_u32 {
            let job = pair.client.run("server", "stored", &n).key(n.to_string());
            let mut job = job.into_future().boxed_local();
            let handle = (&mut job).now_or_never();
            jobs.push((job, handle));
        }
        let call = pair.client.request::<u32>("server", "set", &0);
        assert_eq!(within("the call", call.into_future()).await?, 0);
        pair.storage_open.send(true)?;
        until("the jobs to start", || pair.started.len() == 21).await;
        assert!(pair.is_in_order(1) || pair.started.all()[0] == 0);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_does_not_overtake_a_job_that_is_stored_promptly() -> Outcome {
    let pair = Pair::new(Net::Memory(nacp::MemoryTransport::new())).await;
    pair.expect_order(&["stored", "set"], 20).await
}

#[test]
fn a_usually_fast_handler_that_blocks_stalls_neither_heartbeats_nor_later_calls() -> Outcome {
    use tokio::runtime::Builder;

    let remote = Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let local = Builder::new_current_thread().enable_all().build()?;
    let (release, released) = channel::<()>();
    let released = Mutex::new(released);
    let handle = Arc::new(OnceLock::<NApp>::new());
    let emitter = Arc::clone(&handle);
    let server = Net::Tcp
        .server("server")
        .ability("maybe", move |blocks: bool| {
            if blocks {
                // This wakes the timer task on the thread that is about to block.
                emitter.get().unwrap().emit("blocked", &()).unwrap();
                let _ = released.lock().unwrap().recv();
            }
            async move { Ok::<_, HandlerError>(blocks) }
        });
    let server = remote.block_on(server.start())?;
    handle.set(server.to_unowned()).unwrap();
    local.block_on(async {
        let client = NApp::builder("client").start().await?;
        client.connect(target(&server)).await?;
        let mut blocked = client.subscribe("server", "blocked").await?;
        let call = |blocks: bool| {
            client
                .request::<bool>("server", "maybe", &blocks)
                .into_future()
        };
        for _ in 0..3 {
            for _ in 0..200 {
                assert!(!call(false).await?);
            }
            let mut blocking = Box::pin(call(true));
            assert!(futures_util::poll!(&mut blocking).is_pending());
            within("the handler to block", blocked.next())
                .await
                .unwrap();
            within("a heartbeat", client.heartbeat("server")).await?;
            assert!(!within("a later call", call(false)).await?);
            release.send(())?;
            assert!(within("the blocked call", blocking).await?);
        }
        Ok(())
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_handler_that_blocks_after_an_await_does_not_stall_the_calls_beside_it() -> Outcome {
    let (release, released) = channel::<()>();
    let released = Arc::new(Mutex::new(released));
    let server = Net::Tcp
        .server("server")
        .ability("maybe", move |blocks: bool| {
            let released = Arc::clone(&released);
            async move {
                tokio::task::yield_now().await;
                if blocks {
                    tokio::task::block_in_place(|| released.lock().unwrap().recv())?;
                }
                Ok::<_, HandlerError>(blocks)
            }
        });
    let server = server.start().await?;
    let client = NApp::builder("client").start().await?;
    client.connect(target(&server)).await?;
    // Only a task's requests are batched.
    let calls = tokio::spawn(async move {
        let call = |blocks: bool| {
            client
                .request::<bool>("server", "maybe", &blocks)
                .into_future()
        };

        for _ in 0..10 {
            try_join_all((0..200).map(|_| call(false))).await.unwrap();
            let mut calls: FuturesUnordered<_> = (0..17).map(|n| call(n == 8)).collect();
            for _ in 0..16 {
                assert!(!calls.next().await.unwrap().unwrap());
            }
            release.send(()).unwrap();
            assert!(calls.next().await.unwrap().unwrap());
        }
    });
    Ok(within("the calls", calls).await?)
}
