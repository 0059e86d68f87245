//! Jobs with a key that outlive their worker (specification, section 15).

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use nacp::connection::MemoryTransport;
use nacp::jobs::{JobState, Signal};
use nacp::store::{Change, Entries, JobStorage, JobStore, StorageError};
use nacp::{Builder, HandlerError, JobContext, NApp, RequestError, Undelivered};
use tokio::sync::Semaphore;

use crate::support::{Heard, Net, Outcome, quick, target, until, within};

/// A storage that outlives its apps, and writes when it is let.
#[derive(Clone)]
pub(crate) struct Shelf {
    entries: Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>,
    may_write: Arc<Semaphore>,
}

impl Shelf {
    pub(crate) fn new() -> Self {
        Self {
            entries: Arc::default(),
            may_write: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        }
    }

    fn len(&self) -> usize {
        self.entries.lock().unwrap().len()
    }
}

#[async_trait]
impl JobStorage for Shelf {
    async fn load(&self) -> Result<Entries, StorageError> {
        let entries = self.entries.lock().unwrap();
        let entries = entries.iter();
        Ok(entries
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }

    async fn write(&self, changes: Vec<Change>) -> Result<(), StorageError> {
        self.may_write.acquire().await?.forget();
        let mut entries = self.entries.lock().unwrap();
        for (key, value) in changes {
            match value {
                Some(value) => drop(entries.insert(key, value)),
                None => drop(entries.remove(&key)),
            }
        }
        Ok(())
    }
}

/// Does steps, keeps each, and stops behind one until it is let go on.
#[derive(Clone)]
struct Steps {
    done: Heard,
    committed: Heard,
    stops_behind: u32,
    goes_on: Arc<Semaphore>,
}

impl Steps {
    fn new(stops_behind: u32) -> Self {
        Self {
            done: Heard::default(),
            committed: Heard::default(),
            stops_behind,
            goes_on: Arc::new(Semaphore::new(0)),
        }
    }

    async fn run(self, ctx: JobContext, steps: u32) -> Result<u32, HandlerError> {
        let before = ctx.last_checkpoint::<u32>()?.unwrap_or(0);
        for step in before + 1..=steps {
            self.done.push(step);
            ctx.checkpoint(&step).await?;
            self.committed.push(step);
            if step == self.stops_behind {
                self.goes_on.acquire().await?.forget();
            }
        }
        Ok(steps)
    }

    fn job(&self, builder: Builder) -> Builder {
        let steps = self.clone();
        builder.job("steps", move |ctx: JobContext, n: u32| {
            steps.clone().run(ctx, n)
        })
    }
}

async fn client(net: &Net, worker: &NApp) -> Result<NApp, Box<dyn std::error::Error>> {
    let client = net.node("client").reconnect(quick()).start().await?;
    client.connect(target(worker)).await?;
    Ok(client)
}

over_both! {
    async fn a_job_starts_and_is_accepted_when_it_is_stored(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(1));
        shelf.may_write.forget_permits(Semaphore::MAX_PERMITS);
        let worker = steps.job(net.server("worker").jobs(shelf.clone())).start().await?;
        let client = client(&net, &worker).await?;
        let job = client.run("worker", "steps", &1).key("a").await?;
        // A call behind it is answered, so it has arrived.
        client.heartbeat("worker").await?;
        let mut accepted = std::pin::pin!(job.accepted());
        assert!(futures_util::poll!(accepted.as_mut()).is_pending());
        assert_eq!((steps.done.len(), shelf.len()), (0, 0));
        shelf.may_write.add_permits(2);
        within("the job's acceptance", accepted).await?;
        assert!(shelf.len() > 0);
        Ok(())
    }

    async fn a_result_answers_also_after_a_restart(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(0));
        for is_joined in [false, true] {
            let name = if is_joined { "again" } else { "worker" };
            let worker = steps.job(net.server(name).jobs(shelf.clone())).start().await?;
            let client = client(&net, &worker).await?;
            let mut job = client.run(name, "steps", &2).key("a").await?;
            assert_eq!(within("the answer", job.response::<u32>()).await?, 2);
            assert_eq!(job.is_joined(), Some(is_joined));
            client.terminate().await;
            worker.terminate().await;
        }
        assert_eq!(steps.done.all(), [1, 2]);
        Ok(())
    }

    async fn a_job_that_ends_its_process_again_and_again_is_set_aside(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(1));
        let begin = async |n: usize| -> Result<NApp, Box<dyn std::error::Error>> {
            let started = steps.clone();
            let hang = move |_: JobContext, n: u32| {
                started.done.push(n);
                std::future::pending::<Result<(), HandlerError>>()
            };
            let builder = net.server(&format!("worker{n}")).jobs(shelf.clone());
            Ok(builder.job("hang", hang).start().await?)
        };
        for start in 1..=5 {
            let worker = begin(start).await?;
            if start == 1 {
                let client = client(&net, &worker).await?;
                let job = client.run("worker1", "hang", &7).key("a").await?;
                within("the job's acceptance", job.accepted()).await?;
            }
            until("the start", || steps.done.len() == start).await;
            worker.terminate_now();
        }
        let worker = begin(6).await?;
        let client = client(&net, &worker).await?;
        let mut job = client.run("worker6", "hang", &7).key("a").await?;
        let failed = within("the answer", job.response::<()>()).await.unwrap_err();
        let told = failed.remote_error().unwrap();
        assert_eq!(told, "quarantined: started 5 times without a new checkpoint");
        assert_eq!(steps.done.len(), 5);
        let aside = client.jobs("worker6").await?;
        assert_eq!(aside[0].state, JobState::Paused);
        client.steer("worker6", &aside[0].id, Signal::Resume).await?;
        until("the next start", || steps.done.len() == 6).await;
        Ok(())
    }

    async fn jobs_that_wait_for_their_turn_survive_any_number_of_restarts_and_keep_their_order(net: Net) -> Outcome {
        let (shelf, started) = (Shelf::new(), Heard::default());
        let begin = async |n: usize, goes_on: bool| -> Result<NApp, Box<dyn std::error::Error>> {
            let job = move |started: Heard, ctx: JobContext, n: u32| async move {
                started.push(n);
                // Each start comes further, so none of them counts.
                ctx.checkpoint(&n).await?;
                if !goes_on {
                    return Err(ctx.interrupted().await.into());
                }
                Ok::<_, HandlerError>(n)
            };
            let builder = net.server(&format!("worker{n}")).jobs(shelf.clone());
            Ok(builder.job("one", (started.clone(), job)).at_most(1).start().await?)
        };
        for start in 0..7 {
            let worker = begin(start, false).await?;
            if start == 0 {
                let client = client(&net, &worker).await?;
                for n in 1..=4 {
                    let job = client.run("worker0", "one", &n).key(n.to_string()).await?;
                    within("the job's acceptance", job.accepted()).await?;
                }
            }
            until("the start", || started.len() == start + 1).await;
            worker.terminate_now();
        }
        let _worker = begin(7, true).await?;
        until("all", || started.len() == 11).await;
        assert_eq!(started.all(), [1, 1, 1, 1, 1, 1, 1, 1, 2, 3, 4]);
        Ok(())
    }

    async fn a_job_that_was_told_to_end_does_not_start_again(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(1));
        let worker = steps.job(net.server("worker").jobs(shelf.clone())).start().await?;
        let first = client(&net, &worker).await?;
        let job = first.run("worker", "steps", &2).key("a").await?;
        within("the job's acceptance", job.accepted()).await?;
        until("the checkpoint", || shelf.len() == 3).await;
        let before = shelf.load().await.map_err(|error| error.to_string())?;
        job.abort().await?;
        until("the mark", || shelf.entries.lock().unwrap().values().ne(before.iter().map(|(_, value)| value))).await;
        first.terminate().await;
        worker.terminate_now();
        let worker = steps.job(net.server("again").jobs(shelf.clone())).start().await?;
        let client = client(&net, &worker).await?;
        let mut job = client.run("again", "steps", &2).key("a").await?;
        let error = within("the answer", job.response::<u32>()).await.unwrap_err();
        assert_matches!(error, RequestError::Aborted(_));
        assert_eq!(steps.done.all(), [1]);
        Ok(())
    }

    async fn a_restart_in_good_order_is_no_sign_against_a_job(net: Net) -> Outcome {
        let (shelf, started) = (Shelf::new(), Heard::default());
        let job = async |started: Heard, ctx: JobContext, n: u32| {
            started.push(n);
            Err::<(), _>(HandlerError::from(ctx.interrupted().await))
        };
        for start in 1..=7 {
            let worker = net.server(&format!("worker{start}")).jobs(shelf.clone());
            let worker = worker.job("wait", (started.clone(), job)).start().await?;
            if start == 1 {
                let client = client(&net, &worker).await?;
                let job = client.run("worker1", "wait", &7).key("a").await?;
                within("the job's acceptance", job.accepted()).await?;
            }
            until("the start", || started.len() == start).await;
            within("the end", worker.terminate()).await;
        }
        Ok(())
    }

    async fn a_job_that_was_paused_stands_still_after_a_restart_until_it_is_resumed(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(1));
        let worker = steps.job(net.server("worker").jobs(shelf.clone())).start().await?;
        let first = client(&net, &worker).await?;
        let job = first.run("worker", "steps", &2).key("a").await?;
        until("the checkpoint", || shelf.len() == 3).await;
        job.pause().await?;
        until("the pause", || shelf.len() == 4).await;
        first.terminate().await;
        worker.terminate_now();
        let worker = steps.job(net.server("again").jobs(shelf.clone())).start().await?;
        let client = client(&net, &worker).await?;
        let mut job = client.run("again", "steps", &2).key("a").await?;
        let mut watch = job.watch();
        while within("the pause", watch.next()).await != Some(JobState::Paused) {}
        assert_eq!(steps.done.all(), [1]);
        job.resume().await?;
        assert_eq!(within("the answer", job.response::<u32>()).await?, 2);
        assert_eq!(steps.done.all(), [1, 2]);
        Ok(())
    }

    async fn an_answer_that_is_being_stored_counts_though_its_handler_waits_no_more(net: Net) -> Outcome {
        let shelf = Shelf::new();
        let waits = Shelf::clone(&shelf);
        let job = move |ctx: JobContext, (): ()| {
            let shelf = waits.clone();
            async move {
                // Its begin is stored; the answer has to wait.
                shelf.may_write.forget_permits(Semaphore::MAX_PERMITS);
                let given_up = futures_util::FutureExt::now_or_never(ctx.respond(&7));
                assert!(given_up.is_none());
                shelf.may_write.add_permits(1);
                Err::<u32, _>(HandlerError::failed("too late"))
            }
        };
        let worker = net.server("worker").jobs(shelf).job("early", job).start().await?;
        let client = client(&net, &worker).await?;
        let mut job = client.run("worker", "early", &()).key("a").await?;
        assert_eq!(within("the answer", job.response::<u32>()).await?, 7);
        Ok(())
    }

    async fn a_job_that_cannot_be_stored_is_not_accepted(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(0));
        let worker = steps.job(net.server("worker").jobs(shelf.clone())).start().await?;
        let client = client(&net, &worker).await?;
        shelf.may_write.close();
        let mut job = client.run("worker", "steps", &2).key("a").await?;
        assert_eq!(within("the refusal", job.accepted()).await, Err(Undelivered::Discarded));
        assert_matches!(job.response::<u32>().await, Err(RequestError::Failed(_)));
        assert_eq!(steps.done.len(), 0);
        Ok(())
    }

    async fn a_worker_that_drains_lets_jobs_end_and_those_that_are_stored_go_on_later(net: Net) -> Outcome {
        let (shelf, goes_on) = (Shelf::new(), Arc::new(Semaphore::new(0)));
        let brief = async |goes_on: Arc<Semaphore>, ctx: JobContext, (): ()| {
            ctx.progress(&0)?;
            goes_on.acquire().await?.forget();
            Ok::<_, HandlerError>(7)
        };
        let long = async |ctx: JobContext, is_over: bool| {
            let before = ctx.last_checkpoint::<u32>()?;
            if !is_over && before.is_none() {
                ctx.progress(&0)?;
                ctx.interrupted().await;
                ctx.checkpoint(&5).await?;
                ctx.check()?;
            }
            Ok::<_, HandlerError>(before)
        };
        let worker = |name: &str| {
            let builder = net.server(name).jobs(shelf.clone());
            builder.job("brief", (Arc::clone(&goes_on), brief)).job("long", long)
        };
        let first = worker("worker").start().await?;
        let client = client(&net, &first).await?;
        let mut ends = client.run("worker", "brief", &()).await?;
        within("its start", ends.next()).await.ok_or("a report")?;
        let mut long = client.run("worker", "long", &false).key("a").await?;
        within("its start", long.next()).await.ok_or("a report")?;
        let drained = first.to_unowned();
        let draining = tokio::spawn(async move { drained.drain(Duration::from_secs(10)).await });
        until("the last checkpoint", || shelf.len() == 4).await;
        let late = client.run("worker", "brief", &()).await?.response::<u32>().await;
        assert_matches!(late, Err(RequestError::Refused(_)));
        let later = client.run("worker", "long", &true).key("b").await?;
        within("the job's acceptance", later.accepted()).await?;
        goes_on.add_permits(1);
        assert_eq!(within("the answer", ends.response::<u32>()).await?, 7);
        within("the end", draining).await?;
        let again = worker("again").start().await?;
        client.connect(target(&again)).await?;
        let mut job = client.run("again", "long", &false).key("a").await?;
        assert_eq!(within("the answer", job.response::<Option<u32>>()).await?, Some(5));
        let mut job = client.run("again", "long", &true).key("b").await?;
        assert_eq!(within("the answer", job.response::<Option<u32>>()).await?, None);
        assert_eq!(job.is_joined(), Some(true));
        Ok(())
    }

    async fn a_checkpoint_that_a_new_program_cannot_read_is_an_error(net: Net) -> Outcome {
        let (shelf, steps) = (Shelf::new(), Steps::new(1));
        let worker = steps.job(net.server("worker").jobs(shelf.clone())).start().await?;
        let first = client(&net, &worker).await?;
        let job = first.run("worker", "steps", &2).key("a").await?;
        until("the first step", || steps.done.len() == 1).await;
        within("the job's acceptance", job.accepted()).await?;
        until("the checkpoint", || shelf.len() == 3).await;
        first.terminate().await;
        worker.terminate_now();
        let anew = async |ctx: JobContext, _: u32| {
            let name: Option<String> = ctx.last_checkpoint()?;
            Ok::<_, HandlerError>(name)
        };
        let worker = net.server("anew").jobs(shelf.clone()).job("steps", anew).start().await?;
        let client = client(&net, &worker).await?;
        let mut job = client.run("anew", "steps", &2).key("a").await?;
        assert!(within("the answer", job.response::<()>()).await.unwrap_err().remote_error().is_some());
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_left_under_a_key_does_not_end_the_next_job() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let (shelf, steps) = (Shelf::new(), Steps::new(1));
    let keep = Duration::from_millis(300);
    let worker = net.server("worker").jobs(shelf.clone()).keep_results(keep);
    let worker = steps.job(worker).start().await?;
    let first = client(&net, &worker).await?;
    steps.goes_on.add_permits(1);
    let mut job = first.run("worker", "steps", &2).key("a").await?;
    within("the answer", job.response::<u32>()).await?;
    let left = shelf.load().await.map_err(|error| error.to_string())?;
    until("the end of the result", || shelf.len() == 0).await;
    shelf.entries.lock().unwrap().extend(left);
    let job = first.run("worker", "steps", &2).key("a").await?;
    within("the job's acceptance", job.accepted()).await?;
    // What it began with, and its first checkpoint.
    until("the checkpoint", || {
        steps.done.len() == 3 && shelf.len() == 3
    })
    .await;
    first.terminate().await;
    worker.terminate_now();
    let again = steps
        .job(net.server("again").jobs(shelf.clone()))
        .start()
        .await?;
    let client = client(&net, &again).await?;
    let mut job = client.run("again", "steps", &2).key("a").await?;
    assert_eq!(within("the answer", job.response::<u32>()).await?, 2);
    assert_eq!(steps.done.all()[2..], [1, 2]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_set_aside_goes_on_for_who_asks_again_and_not_for_who_waited() -> Outcome {
    let (net, shelf) = (Net::Memory(MemoryTransport::new()), Shelf::new());
    let started = Heard::default();
    let hang = async |started: Heard, _: JobContext, n: u32| {
        started.push(n);
        std::future::pending::<Result<(), HandlerError>>().await
    };
    for start in 1..=6 {
        let worker = net.server(&format!("worker{start}")).jobs(shelf.clone());
        let worker = worker.job("hang", (started.clone(), hang)).start().await?;
        let client = client(&net, &worker).await?;
        let ask = async || client.run(worker.app_id(), "hang", &7).key("a").await;
        if start < 6 {
            within("the job's acceptance", ask().await?.accepted()).await?;
            until("the start", || started.len() == start).await;
            worker.terminate_now();
            continue;
        }
        for _ in 0..2 {
            assert!(ask().await?.response::<()>().await.is_err());
        }
        assert_eq!(started.len(), 5);
        tokio::time::sleep(Duration::from_secs(10)).await;
        let _job = ask().await?;
        until("the next start", || started.len() == 6).await;
    }
    Ok(())
}

#[tokio::test]
async fn a_store_keeps_what_was_written_and_belongs_to_one_process() -> Outcome {
    let path = std::env::temp_dir().join(format!("nacp-jobs-{}.redb", std::process::id()));
    let store = JobStore::open(&path)?;
    let write = |store: &JobStore, changes| {
        let store = store.clone();
        async move {
            store
                .write(changes)
                .await
                .map_err(|error| error.to_string())
        }
    };
    write(
        &store,
        vec![(vec![1], Some(vec![2])), (vec![3], Some(vec![4]))],
    )
    .await?;
    write(&store, vec![(vec![1], None)]).await?;
    assert!(JobStore::open(&path).is_err());
    drop(store);
    let store = JobStore::open(&path)?;
    let all = store.load().await.map_err(|error| error.to_string())?;
    assert_eq!(all, [(vec![3], vec![4])]);
    std::fs::remove_file(&path)?;
    Ok(())
}
