//! One caller's handlers start in send order, and a handler that blocks does not stall the link.

use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp_store::{Change, Entries, JobStorage, StorageError};
use tokio::runtime::{Builder, Handle, RuntimeFlavor};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::support::{App, Heard, Net, Outcome, Remote, ability, job, payload, result, within};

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
    client: App,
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
        let record = move |_, n: u32| {
            let mut times = time_log.lock().unwrap();
            times.push(Instant::now());
            log.push(n);
            async move {
                if n % 5 == 4 {
                    tokio::task::yield_now().await;
                }
                n
            }
        };
        let mut limited = job("limited", record.clone());
        limited.entry.at_most = Some(1000);
        let handlers = vec![
            ability("set", record.clone()),
            job("plain", record.clone()),
            job("stored", record),
            limited,
        ];
        let server = net.server_with(handlers, |options| {
            options.storage = Some(Arc::new(Gated(gate)))
        });
        let client = server.await.client("client").await;
        Self {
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
                assert_eq!(self.started.all().len(), count as usize);
                return Ok(());
            }
            self = Self::new(Net::tcp()).await;
        }
        Err("no run kept the order".into())
    }

    /// Sends `count` requests without waiting for responses, cycling through `handlers`.
    async fn send(&self, handlers: &[&str], count: u32) -> Outcome {
        self.times.lock().unwrap()[0] = Instant::now();
        let mut results = Vec::new();
        for (n, &name) in (0..count).zip(handlers.iter().cycle()) {
            let client = &self.client;
            results.push(async move {
                match name {
                    "set" => client.call(name, n).await,
                    _ => result(&client.run(name, n).await).await,
                }
            });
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
        Pair::new(Net::tcp())
            .await
            .expect_order(&["set"], 3)
            .await?;
    }
    Ok(())
}

/// Runs a test over TCP on two threads, and in memory on one.
fn over_both(test: impl AsyncFn(Pair) -> Outcome) -> Outcome {
    for (net, mut runtime) in [
        (Net::tcp(), Builder::new_multi_thread()),
        (Net::memory(), Builder::new_current_thread()),
    ] {
        let runtime = runtime.worker_threads(2).enable_all().build()?;
        runtime.block_on(async { test(Pair::new(net).await).await })?;
    }
    Ok(())
}

#[test]
fn pipelined_calls_start_in_send_order() -> Outcome {
    over_both(|pair: Pair| pair.expect_order(&["set"], 500))
}

#[test]
fn calls_and_jobs_share_one_start_order() -> Outcome {
    over_both(|pair: Pair| pair.expect_order(&["set", "limited", "plain"], 90))
}

#[test]
fn stored_jobs_start_in_send_order() -> Outcome {
    over_both(|pair: Pair| pair.expect_order(&["stored"], 90))
}

#[test]
fn stalled_storage_delays_only_stored_jobs() -> Outcome {
    over_both(async |pair| {
        pair.storage_open.send(false)?;
        let mut jobs = Vec::new();
        for n in 1..=20 {
            jobs.push(pair.client.run("stored", n).await);
        }
        assert_eq!(within("the call", pair.client.call("set", 0)).await?, 0);
        assert_eq!(pair.started.all(), [0]);
        pair.storage_open.send(true)?;
        within("the jobs", try_join_all(jobs.iter().map(result))).await?;
        // This panics at a breach of the order that no preemption explains.
        pair.is_in_order(1);
        Ok(())
    })
}

#[tokio::test(start_paused = true)]
async fn a_call_does_not_overtake_a_job_when_the_budget_is_spent() -> Outcome {
    let pair = Pair::new(Net::memory()).await;
    while tokio::task::coop::has_budget_remaining() {
        tokio::task::coop::consume_budget().await;
    }
    pair.expect_order(&["plain", "set"], 2).await
}

#[tokio::test(start_paused = true)]
async fn a_call_does_not_overtake_a_job_that_is_stored_promptly() -> Outcome {
    let pair = Pair::new(Net::memory()).await;
    pair.expect_order(&["stored", "set"], 20).await
}

#[tokio::test]
async fn a_usually_fast_handler_that_blocks_stalls_neither_heartbeats_nor_later_calls() -> Outcome {
    let (release, released) = channel::<()>();
    let released = Mutex::new(released);
    let maybe = ability("maybe", move |ctx, blocks| {
        if blocks == 1 {
            // This wakes the timer task on the thread that is about to block.
            ctx.driver().emit("blocked", payload(0));
            let _ = released.lock().unwrap().recv();
        }
        async move { blocks }
    });
    let server = Remote::start(2, vec![maybe]).await;
    let client = server.0.client("client").await;
    let subscribing = client.subscribe(server.0.app_id().clone(), "blocked".into());
    let (blocked, _) = subscribing.await.unwrap();
    for _ in 0..3 {
        for _ in 0..200 {
            assert_eq!(client.call("maybe", 0).await?, 0);
        }
        let mut blocking = client.call("maybe", 1);
        assert_eq!((&mut blocking).now_or_never(), None);
        let event = std::future::poll_fn(|cx| blocked.poll_event(cx));
        within("the handler to block", event).await.unwrap();
        client.heartbeat().await;
        assert_eq!(within("a later call", client.call("maybe", 0)).await?, 0);
        release.send(())?;
        assert_eq!(within("the blocked call", blocking).await?, 1);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_handler_that_blocks_after_an_await_does_not_stall_the_calls_beside_it() -> Outcome {
    let (release, released) = channel::<()>();
    let released = Arc::new(Mutex::new(released));
    let maybe = ability("maybe", move |_, blocks| {
        let released = Arc::clone(&released);
        async move {
            tokio::task::yield_now().await;
            if blocks == 1 {
                tokio::task::block_in_place(|| released.lock().unwrap().recv()).unwrap();
            }
            blocks
        }
    });
    let client = Net::tcp().server(vec![maybe]).await.client("client").await;
    // Only a task's requests are batched.
    let calls = tokio::spawn(async move {
        let call = |blocks: bool| client.call("maybe", blocks.into());
        for _ in 0..10 {
            try_join_all((0..200).map(|_| call(false))).await.unwrap();
            let mut calls: FuturesUnordered<_> = (0..17).map(|n| call(n == 8)).collect();
            for _ in 0..16 {
                assert_eq!(calls.next().await, Some(Ok(0)));
            }
            release.send(()).unwrap();
            assert_eq!(calls.next().await, Some(Ok(1)));
        }
    });
    Ok(within("the calls", calls).await?)
}
