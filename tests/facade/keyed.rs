//! Jobs with idempotency keys (specification, section 15).

use std::assert_matches;
use std::sync::Arc;

use nacp::{HandlerError, JobContext, RequestError};
use tokio::sync::Semaphore;

use crate::support::{Heard, Net, Outcome, target, until, within};

/// A job that hears when it starts, reports `1`, waits until it is let go, and returns what it was asked for.
#[derive(Clone)]
struct Work {
    started: Heard,
    goes_on: Arc<Semaphore>,
}

impl Work {
    fn new() -> Self {
        Self {
            started: Heard::default(),
            goes_on: Arc::new(Semaphore::new(0)),
        }
    }

    async fn run(self, ctx: JobContext, n: u32) -> Result<u32, HandlerError> {
        self.started.push(n);
        ctx.progress(&1)?;
        self.goes_on.acquire().await?.forget();
        Ok(n)
    }

    fn go_on(&self) {
        self.goes_on.add_permits(1);
    }
}

macro_rules! worker {
    ($net:expr, $work:expr) => {{
        let work = $work.clone();
        let job = move |ctx: JobContext, n: u32| work.clone().run(ctx, n);
        $net.restartable("worker").job("work", job).start().await?
    }};
}

over_both! {
    async fn whoever_asks_for_the_same_key_joins_the_job_and_gets_its_newest_report(net: Net) -> Outcome {
        let work = Work::new();
        let worker = worker!(net, work);
        let (first, second) = (net.node("first").start().await?, net.node("second").start().await?);
        first.connect(target(&worker)).await?;
        second.connect(target(&worker)).await?;
        let mut began = first.run("worker", "work", &7).key("a").await?;
        assert_eq!(within("a report", began.next()).await.unwrap().decode::<u32>()?, 1);
        let mut joined = second.run("worker", "work", &7).key("a").await?;
        assert_eq!(within("the newest", joined.next()).await.unwrap().decode::<u32>()?, 1);
        work.go_on();
        assert_eq!(within("the answer", began.response::<u32>()).await?, 7);
        assert_eq!(within("the answer", joined.response::<u32>()).await?, 7);
        assert_eq!((began.is_joined(), joined.is_joined()), (Some(false), Some(true)));
        assert_eq!(work.started.all(), [7]);
        Ok(())
    }

    async fn a_key_in_use_is_refused_for_other_arguments(net: Net) -> Outcome {
        let work = Work::new();
        let worker = worker!(net, work);
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut job = client.run("worker", "work", &7).key("a").await?;
        let mut other = client.run("worker", "work", &8).key("a").await?;
        let refused = within("the answer", other.response::<u32>()).await.unwrap_err();
        assert_eq!(refused.why(), Some("key-in-use"));
        let told = "refused: key-in-use: the job with this key has another argument";
        assert_eq!(refused.to_string(), told);
        let mut elsewhere = client.run("worker", "work", &8).key("b").await?;
        work.go_on();
        work.go_on();
        assert_eq!(within("the answer", job.response::<u32>()).await?, 7);
        assert_eq!(within("the answer", elsewhere.response::<u32>()).await?, 8);
        let none = client.run("worker", "work", &8).key("").await;
        assert_matches!(none, Err(RequestError::Key));
        Ok(())
    }

    async fn a_failure_that_nobody_heard_does_not_keep_its_key_from_other_arguments(net: Net) -> Outcome {
        let (started, fails) = (Heard::default(), Arc::new(Semaphore::new(0)));
        let job = async |(started, fails): (Heard, Arc<Semaphore>), _: JobContext, n: u32| {
            started.push(n);
            fails.acquire().await?.forget();
            if n == 1 { Err("a bad argument".into()) } else { Ok::<_, HandlerError>(n) }
        };
        let state = (started.clone(), fails.clone());
        let worker = net.server("worker").job("picky", (state, job)).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        drop(client.run("worker", "picky", &1).key("a").await?);
        until("the start", || started.len() == 1).await;
        client.terminate().await;
        fails.add_permits(2);
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let failure = async {
            while !client.jobs("worker").await.unwrap().is_empty() {}
        };
        within("the failure", failure).await;
        let mut job = client.run("worker", "picky", &2).key("a").await?;
        assert_eq!(within("the answer", job.response::<u32>()).await?, 2);
        Ok(())
    }

    async fn signals_that_a_job_does_not_read_are_paid_for_by_whoever_sends_them(net: Net) -> Outcome {
        let work = Work::new();
        let worker = worker!(net, work);
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let job = client.run("worker", "work", &1).await?;
        until("the start", || work.started.len() == 1).await;
        let held = || worker.links()[0].memory;
        let before = held();
        for _ in 0..1000 {
            job.signal(&()).await?;
        }
        let full = held();
        assert!(full > before + 1000 * 50, "{full} after {before}");
        work.go_on();
        within("the answer", job.split().1.response::<u32>()).await?;
        until("its end", || held() + 1000 * 50 < full).await;
        Ok(())
    }

    async fn a_job_that_failed_starts_anew_when_it_is_asked_for_again(net: Net) -> Outcome {
        let started = Heard::default();
        let counted = started.clone();
        let worker = net
            .server("worker")
            .job("fail_once", move |_: JobContext, (): ()| {
                counted.push(0);
                let is_first = counted.len() == 1;
                async move {
                    if is_first {
                        return Err(HandlerError::failed("broke"));
                    }
                    Ok(())
                }
            })
            .start()
            .await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut job = client.run("worker", "fail_once", &()).key("a").await?;
        assert!(within("the answer", job.response::<()>()).await.is_err());
        let mut job = client.run("worker", "fail_once", &()).key("a").await?;
        within("the answer", job.response::<()>()).await?;
        assert_eq!(job.is_joined(), Some(false));
        assert_eq!(started.len(), 2);
        Ok(())
    }
}

over_lines! {
    async fn a_caller_who_is_away_holds_nobody_up(net: Net) -> Outcome {
        let worker = net
            .server("worker")
            .job("count", async |ctx: JobContext, to: u32| {
                for n in 1..=to {
                    ctx.progress_and_wait(&n).await?;
                    tokio::time::sleep(std::time::Duration::from_millis(1)).await;
                }
                Ok::<_, HandlerError>(to)
            })
            .start()
            .await?;
        let line = net.line_to(&worker).await;
        let (away, here) = (net.node("away").start().await?, net.node("here").start().await?);
        away.connect(line.target()).await?;
        here.connect(target(&worker)).await?;
        let mut first = away.run("worker", "count", &200).key("a").await?;
        within("a report", first.next()).await.unwrap();
        line.refuse(true);
        line.cut();
        let mut second = here.run("worker", "count", &200).key("a").await?;
        assert_eq!(within("the answer", second.response::<u32>()).await?, 200);
        line.refuse(false);
        assert_eq!(within("the answer", first.response::<u32>()).await?, 200);
        Ok(())
    }
}
