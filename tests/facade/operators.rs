//! An operator sees and steers the jobs of others (specification, section 15).

use std::assert_matches;
use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::jobs::{JobState, Signal};
use nacp::{HandlerError, JobContext, MessageId, NApp, RequestError};

use crate::support::{Clock, Net, Outcome, target, within};

/// Reports 1, and stops at pause points until it is aborted; a number as a signal is its next report.
async fn patient(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    ctx.progress(&1)?;
    loop {
        ctx.pause_point().await?;
        match within("a signal", ctx.next_signal()).await {
            Some(Signal::Normal(number)) => ctx.progress(&number.decode::<u32>()?)?,
            Some(_) => {}
            None => ctx.check()?,
        }
    }
}

async fn apps(net: &Net) -> Result<[NApp; 3], Box<dyn std::error::Error>> {
    let worker = net.server("worker").job("patient", patient).at_most(1);
    let worker = worker.start().await?;
    let (client, operator) = (net.node("client"), net.node("operator"));
    let (client, operator) = (client.start().await?, operator.start().await?);
    client.connect(target(&worker)).await?;
    operator.connect(target(&worker)).await?;
    Ok([worker, client, operator])
}

over_both! {
    async fn any_app_lists_the_jobs_of_another(net: Net) -> Outcome {
        let [worker, client, operator] = apps(&net).await?;
        assert_eq!(operator.jobs("worker").await?, []);
        let mut first = client.run("worker", "patient", &()).key("a").await?;
        within("a report", first.next()).await.ok_or("a report")?;
        let second = client.run("worker", "patient", &()).await?;
        let mut watch = second.watch();
        while within("its place", watch.next()).await != Some(JobState::Waits { place: 1 }) {}
        let jobs = operator.jobs("worker").await?;
        let [runs, waits] = jobs.as_slice() else {
            return Err(format!("{jobs:?}").into());
        };
        assert_eq!((&runs.id, runs.name.as_str()), (&first.id(), "patient"));
        assert_eq!((runs.key.as_deref(), runs.from.as_str()), (Some("a"), "client"));
        assert_eq!(runs.state, JobState::Runs);
        let progress = runs.progress.as_ref().ok_or("its progress")?;
        assert_eq!(progress.decode::<u32>()?, 1);
        assert_eq!((&waits.id, &waits.key, &waits.progress), (&second.id(), &None, &None));
        assert_eq!(waits.state, JobState::Waits { place: 1 });
        let own: Vec<_> = worker.jobs("worker").await?.into_iter().map(|job| job.id).collect();
        assert_eq!(own, [first.id(), second.id()]);
        Ok(())
    }

    async fn any_app_steers_the_jobs_of_another_and_their_callers_see_it(net: Net) -> Outcome {
        let [worker, client, operator] = apps(&net).await?;
        let mut job = client.run("worker", "patient", &()).await?;
        within("a report", job.next()).await.ok_or("a report")?;
        let mut watch = job.watch();
        assert_eq!(within("how it stands", watch.next()).await, Some(JobState::Runs));
        operator.steer("worker", &job.id(), Signal::Pause).await?;
        assert_eq!(operator.jobs("worker").await?[0].state, JobState::Paused);
        assert_eq!(within("the pause", watch.next()).await, Some(JobState::Paused));
        operator.steer("worker", &job.id(), Signal::Resume).await?;
        assert_eq!(within("the end of the pause", watch.next()).await, Some(JobState::Runs));
        let seven = Signal::Normal(nacp::Payload::new(&7)?);
        operator.steer("worker", &job.id(), seven).await?;
        assert_eq!(within("a report", job.next()).await.ok_or("a report")?.decode::<u32>()?, 7);
        worker.steer("worker", &job.id(), Signal::Abort).await?;
        let error = within("the answer", job.response::<()>()).await.unwrap_err();
        assert_matches!(error, RequestError::Aborted(_));
        assert_eq!(error.to_string(), "aborted: told to end");
        let gone = operator.steer("worker", &job.id(), Signal::Abort).await.unwrap_err();
        assert_matches!(gone, RequestError::NotFound(_));
        let gone = worker.steer("worker", &MessageId::new("x")?, Signal::Pause).await.unwrap_err();
        assert_eq!(gone.to_string(), "not found: no job `x` runs here");
        Ok(())
    }

    async fn a_job_that_waits_for_its_turn_begins_paused_if_it_was_paused(net: Net) -> Outcome {
        let [_worker, client, operator] = apps(&net).await?;
        let first = client.run("worker", "patient", &()).await?;
        let mut second = client.run("worker", "patient", &()).await?;
        let mut watch = second.watch();
        while within("its place", watch.next()).await != Some(JobState::Waits { place: 1 }) {}
        operator.steer("worker", &second.id(), Signal::Pause).await?;
        operator.steer("worker", &first.id(), Signal::Abort).await?;
        while within("its turn", watch.next()).await != Some(JobState::Paused) {}
        assert_eq!(operator.jobs("worker").await?[0].progress, None);
        second.resume().await?;
        within("a report", second.next()).await.ok_or("a report")?;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_aborted_before_it_began_never_begins() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let [_worker, client, operator] = apps(&net).await?;
    let first = client.run("worker", "patient", &()).await?;
    let mut second = client.run("worker", "patient", &()).await?;
    let mut watch = second.watch();
    while within("its place", watch.next()).await != Some(JobState::Waits { place: 1 }) {}
    second.pause().await?;
    operator.steer("worker", &first.id(), Signal::Abort).await?;
    while within("its turn", watch.next()).await != Some(JobState::Paused) {}
    operator
        .steer("worker", &second.id(), Signal::Abort)
        .await?;
    assert_eq!(second.next().await, None);
    // The turn is free again.
    let mut third = client.run("worker", "patient", &()).await?;
    within("a report", third.next()).await.ok_or("a report")?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_is_not_waited_for_ends_all_the_same() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let impatient = async |ctx: JobContext, (): ()| {
        loop {
            tokio::select! {
                _ = ctx.pause_point() => {}
                () = tokio::time::sleep(Duration::from_secs(1)) => {}
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            ctx.check()?;
        }
        #[expect(unreachable_code, reason = "it tells the type")]
        Ok::<(), HandlerError>(())
    };
    let worker = net.server("worker").job("job", impatient).start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&worker)).await?;
    let job = client.run("worker", "job", &()).await?;
    client.steer("worker", &job.id(), Signal::Pause).await?;
    assert_eq!(client.jobs("worker").await?[0].state, JobState::Paused);
    client.steer("worker", &job.id(), Signal::Resume).await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(client.jobs("worker").await?[0].state, JobState::Runs);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn however_often_a_job_stands_otherwise_one_message_waits_for_its_caller() -> Outcome {
    let net = Net::Wire(nacp_test_support::wire::Wire::default());
    let brief = async |_: JobContext, n: u32| {
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok::<_, HandlerError>(n)
    };
    let worker = net.server("worker").job("brief", brief).at_most(1);
    let worker = worker.start().await?;
    let line = net.line_to(&worker).await;
    let client = net.node("client").reconnect(crate::support::quick());
    let client = client.start().await?;
    client.connect(line.target()).await?;
    let mut jobs = Vec::new();
    for n in 0..20 {
        jobs.push(client.run("worker", "brief", &n).await?);
    }
    client.heartbeat("worker").await?;
    line.refuse(true);
    line.cut();
    tokio::time::sleep(Duration::from_secs(15)).await;
    let link = worker.links().pop().ok_or("a link")?;
    // An answer for each that is done, and how the others stand.
    let waiting = link.backlog.count + link.in_flight.count + link.ack_pending.count;
    assert!(waiting <= 40, "{waiting}");
    line.refuse(false);
    for (n, mut job) in (0..).zip(jobs) {
        assert_eq!(within("an answer", job.response::<u32>()).await?, n);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn whoever_steers_a_job_that_does_not_listen_is_told_after_five_seconds() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let deaf =
        async |_: JobContext, (): ()| std::future::pending::<Result<(), HandlerError>>().await;
    let worker = net.server("worker").job("deaf", deaf).start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&worker)).await?;
    let job = client.run("worker", "deaf", &()).await?;
    for signal in [Signal::Pause, Signal::Abort] {
        let clock = Clock::start();
        let steered = client.steer("worker", &job.id(), signal).await;
        let error = steered.unwrap_err();
        assert_eq!(error.why(), Some("not-yet"));
        assert_eq!(clock.ms(), Duration::from_secs(5).as_millis());
    }
    Ok(())
}
