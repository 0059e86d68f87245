//! A caller's retries and offline timeouts.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::jobs::Interrupted;
use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext, NApp, RequestError, Undelivered};
use nacp_test_support::faults::Flow;
use nacp_test_support::wire::Wire;
use tokio::sync::Semaphore;

use crate::support::{Clock, Heard, Net, Outcome, quick, sees, target, under_way, until, within};

const PAUSE: Duration = Duration::from_secs(30);

/// Fails until it has been started so often; `u32::MAX` ends as if it were aborted.
async fn fails_before(started: Heard, _: JobContext, good: u32) -> Result<usize, HandlerError> {
    started.push(good);
    match good {
        u32::MAX => Err(HandlerError::rejected("never")),
        _ if started.len() < good as usize => Err("not yet".into()),
        _ => Ok(started.len()),
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_fails_is_asked_for_again_as_often_as_its_caller_says() -> Outcome {
    for key in [None, Some("a")] {
        let started = Heard::default();
        let net = Net::Memory(MemoryTransport::new());
        let job = (started.clone(), fails_before);
        let worker = net.server("worker").job("job", job).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let ask = async |good: u32, retries| {
            let request = client.run("worker", "job", &good).retry(retries, PAUSE);
            let request = match key {
                Some(key) => request.key(key),
                None => request,
            };
            request.await?.response::<usize>().await
        };
        let clock = Clock::start();
        assert_eq!(ask(3, 2).await?, 3);
        assert_eq!((started.len(), clock.ms()), (3, 60_000));

        let error = ask(9, 1).await;
        if key.is_some() {
            // The result of the first is kept.
            assert_eq!(error.unwrap_err().why(), Some("key-in-use"));
            continue;
        }
        assert_matches!(error, Err(RequestError::Failed(_)));
        assert_eq!((started.len(), clock.ms()), (5, 90_000));

        // What was refused would be refused again.
        let error = ask(u32::MAX, 5).await;
        assert_matches!(error, Err(RequestError::Refused(_)));
        assert_eq!((started.len(), clock.ms()), (6, 90_000));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_that_was_aborted_is_not_asked_for_again() -> Outcome {
    let started = Heard::default();
    let net = Net::Memory(MemoryTransport::new());
    let wait = async |started: Heard, ctx: JobContext, (): ()| {
        started.push(1);
        Err::<(), Interrupted>(ctx.interrupted().await)
    };
    let job = (started.clone(), wait);
    let worker = net.server("worker").job("wait", job).start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&worker)).await?;
    let mut job = client.run("worker", "wait", &()).retry(5, PAUSE).await?;
    until("the start", || started.len() == 1).await;
    job.abort().await?;
    let error = job.response::<()>().await;
    assert_matches!(error, Err(RequestError::Aborted(_)));
    assert_eq!(started.len(), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_failure_that_nobody_heard_is_told_once_and_then_the_job_starts_anew() -> Outcome {
    let started = Heard::default();
    let net = Net::Memory(MemoryTransport::new());
    let slow = async |started: Heard, _: JobContext, (): ()| {
        tokio::time::sleep(Duration::from_secs(5)).await;
        started.push(0);
        Err::<(), _>(HandlerError::failed("unheard"))
    };
    let job = (started.clone(), slow);
    let worker = net.server("worker").job("slow", job).start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&worker)).await?;
    drop(client.run("worker", "slow", &()).key("a").await?);
    client.terminate().await;
    until("the failure", || started.len() == 1).await;
    let client = net.node("client").start().await?;
    client.connect(target(&worker)).await?;
    for (joined, starts) in [(true, 1), (false, 2), (false, 3)] {
        let mut job = client.run("worker", "slow", &()).key("a").await?;
        assert!(job.response::<()>().await.is_err());
        assert_eq!((job.is_joined(), started.len()), (Some(joined), starts));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_due_again_waits_while_its_link_is_being_left() -> Outcome {
    let started = Heard::default();
    let net = Net::Wire(Wire::default());
    let job = (started.clone(), fails_before);
    let worker = net.server("worker").job("job", job).start().await?;
    let line = net.line_to(&worker).await;
    let client = net.node("client").start().await?;
    client.connect(line.target()).await?;
    let request = client.run("worker", "job", &2).key("a").retry(1, PAUSE);
    let mut job = request.await?;
    until("the failure", || started.len() == 1).await;
    let second = Duration::from_secs(1);
    tokio::time::sleep(PAUSE - second).await;
    line.both(Flow::Hold);
    let leaving = client.clone();
    let leaving = under_way(async move { leaving.disconnect("worker").await });
    // The pause ends, and there is no answer yet.
    tokio::time::sleep(2 * second).await;
    assert!(!leaving.is_finished());
    line.both(Flow::Pass);
    leaving.await??;
    client.connect(line.target()).await?;
    assert_eq!(job.response::<usize>().await?, 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn jobs_with_a_key_outlast_that_their_requests_give_way_to_each_other() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let job = async |_: JobContext, n: u32| Ok::<_, HandlerError>(n);
    let worker = || net.server("worker").job("job", job).start();
    let client = net.node("client").queue_max_count(4).start().await?;
    let first = worker().await?;
    client.connect(target(&first)).await?;
    first.terminate_now();
    sees(&client, "worker", LinkState::Offline).await;
    let mut jobs = Vec::new();
    for n in 0..12 {
        jobs.push(client.run("worker", "job", &n).key(n.to_string()).await?);
    }
    tokio::time::sleep(PAUSE).await;
    let _second = worker().await?;
    for (n, mut job) in (0..12).zip(jobs) {
        assert_eq!(within("the answer", job.response::<u32>()).await?, n);
    }
    Ok(())
}

over_lines! {
    async fn a_failure_is_kept_for_a_caller_who_is_killed_before_he_hears_it(net: Net) -> Outcome {
        let (started, fails) = (Heard::default(), Arc::new(Semaphore::new(0)));
        let of_worker = (started.clone(), Arc::clone(&fails));
        let fail = async |(started, fails): (Heard, Arc<Semaphore>), _: JobContext, (): ()| {
            started.push(0);
            fails.acquire().await?.forget();
            Err::<(), _>(HandlerError::failed("unheard"))
        };
        let worker = net.server("worker").job("fail", (of_worker, fail)).start().await?;
        let line = net.line_to(&worker).await;
        let killed = net.node("client").start().await?;
        killed.connect(line.target()).await?;
        let job = killed.run("worker", "fail", &()).key("a").await?;
        within("the job's acceptance", job.accepted()).await?;
        line.refuse(true);
        line.cut();
        let is_away = |worker: &NApp| worker.links().iter().all(|link| link.state != LinkState::Online);
        until("the cut", || is_away(&worker)).await;
        fails.add_permits(3);
        until("the failure", || fails.available_permits() == 2).await;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        for (joined, starts) in [(true, 1), (false, 2), (false, 3)] {
            let mut job = client.run("worker", "fail", &()).key("a").await?;
            assert!(within("the answer", job.response::<()>()).await.is_err());
            assert_eq!((job.is_joined(), started.len()), (Some(joined), starts));
        }
        Ok(())
    }

    async fn a_job_ends_for_its_caller_when_its_worker_is_away_for_too_long(net: Net) -> Outcome {
        let hang = async |_: JobContext, (): ()| std::future::pending::<Result<(), HandlerError>>().await;
        let worker = net.server("worker").job("hang", hang).start().await?;
        let line = net.line_to(&worker).await;
        let client = net.node("client").reconnect(quick()).start().await?;
        client.connect(line.target()).await?;
        let limit = Duration::from_millis(50);
        let mut patient = client.run("worker", "hang", &()).key("a").await?;
        let mut job = client.run("worker", "hang", &()).key("a").max_away(limit).await?;
        line.refuse(true);
        line.cut();
        let error = within("the limit", job.response::<()>()).await.unwrap_err();
        assert_eq!(error, RequestError::Gone(Undelivered::PeerGone));
        let waits = tokio::time::timeout(limit, patient.response::<()>()).await;
        assert!(waits.is_err(), "{waits:?}");
        Ok(())
    }
}
