//! The order and loss of progress updates around a job's response.

use std::sync::Arc;
use std::time::Duration;

use nacp::connection::{MemoryTransport, Reconnect};
use nacp::link::Reason;
use nacp::monitor::{LinkState, RequestKind};
use nacp::proto::{Body, MessageId, MessageType, Response};
use nacp::{HandlerError, JobContext, NApp, Payload, SendError, Undelivered};
use nacp_test_support::hand::{Hand, fresh_id};
use nacp_test_support::wire::Wire;
use tokio::sync::Semaphore;

use crate::isolation::passed_in_own_process;
use crate::support::{
    Clock, Line, Net, Outcome, app, quick, reported, resident_bytes, sees, target, until, within,
};

async fn count(ctx: JobContext, up_to: u64) -> Result<u64, HandlerError> {
    for n in 1..=up_to {
        ctx.progress_and_wait(&n).await?;
    }
    Ok(up_to)
}

/// A process item, as the wire has it.
fn item(request: &MessageId, seq: u64) -> Body {
    let name = format!("nacp:event:{}:process", request.to_text());
    Body::Notify {
        parent_id: request.clone(),
        target_sub_name: name.as_str().into(),
        hit_sub_name: name.as_str().into(),
        payload: Payload::new(&(seq + 1)).unwrap(),
        seq: Some(seq),
        joined: None,
    }
}

fn answer_after(request: &MessageId, items: u64) -> Response {
    Response {
        kind: Some(RequestKind::Event),
        seq: Some(items),
        ..Response::ok(request.clone(), Payload::new(&items).unwrap())
    }
}

/// A node, and the other side of its link by hand.
async fn by_hand(net: &Net) -> Result<(NApp, Hand), Box<dyn std::error::Error>> {
    let a = net.server("a").heartbeat_interval(None).start().await?;
    let mut b = net.hand("b", &a).await;
    b.register().await?;
    Ok((a, b))
}

over_lines! {
    async fn concurrent_jobs_yield_every_item_before_their_answer(net: Net) -> Outcome {
        // Fifty at a time, in whatever order tasks run.
        let b = net.server("b").job("count", count).start().await?;
        let a = net.node("a").start().await?;
        a.connect(target(&b)).await?;
        for _ in 0..4 {
            let jobs = (0..50).map(|_| async {
                let mut job = a.run("b", "count", &100).await?;
                let answered = within("the answer", job.response::<u64>()).await?;
                let mut items = Vec::new();
                while let Some(item) = job.next().await {
                    items.push(item.decode::<u64>()?);
                }
                Ok::<_, Box<dyn std::error::Error>>((answered, items))
            });
            for job in futures_util::future::join_all(jobs).await {
                let (answered, items) = job?;
                assert_eq!((answered, items), (100, (1..=100).collect()));
            }
        }
        Ok(())
    }

    async fn an_item_after_the_answer_or_for_nothing_is_reported_and_the_peer_stays(net: Net) -> Outcome {
        let (a, mut b) = by_hand(&net).await?;
        let mut events = a.events();
        let mut job = a.run("b", "x", &()).await?;
        let request = job.id();
        b.hear_that(|message| (message.id == request).then_some(())).await;
        for seq in 0..100 {
            b.tell(item(&request, seq));
        }
        b.answer(&request, answer_after(&request, 100));
        b.tell(item(&request, 100));
        b.tell(item(&fresh_id(), 0));
        assert_eq!(within("the answer", job.response::<u64>()).await?, 100);
        for _ in 0..2 {
            reported(&mut events, "nacp:internal:notify:error", "has-no-consumer").await;
        }
        let mut items = Vec::new();
        while let Some(item) = job.next().await {
            items.push(item.decode::<u64>()?);
        }
        assert_eq!(items, (1..=100).collect::<Vec<_>>());
        assert!(b.is_answered().await);
        assert_eq!(a.links()[0].state, LinkState::Online);
        Ok(())
    }

    async fn items_of_a_job_that_nobody_holds_go_nowhere_and_nothing_is_said_for_it(net: Net) -> Outcome {
        // Once the stream alone is dropped, once the whole run.
        let (a, mut b) = by_hand(&net).await?;
        let (items, mut response) = a.run("b", "x", &()).await?.split();
        drop(items);
        let dropped = a.run("b", "y", &()).await?;
        let requests = [response.id().clone(), dropped.id().clone()];
        drop(dropped);
        for request in &requests {
            b.hear_that(|message| (message.id == *request).then_some(())).await;
            b.tell(item(request, 0));
            b.answer(request, answer_after(request, 1));
        }
        assert_eq!(within("the answer", response.response::<u64>()).await?, 1);
        assert!(b.is_answered().await);
        for said in [MessageType::Signal, MessageType::Unsubscribe] {
            assert_eq!(a.totals().sent_of(Some(said)), 0, "neither cancel nor abort");
        }
        assert_eq!(a.info().calls, 0);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn many_items_that_nobody_reads_leave_the_newest_and_disturb_nobody() -> Outcome {
    if passed_in_own_process() {
        return Ok(());
    }
    const ITEMS: u64 = 200_000;
    let net = Net::Wire(Wire::default());
    let (a, mut b) = by_hand(&net).await?;
    let c = net
        .server("c")
        .ability("echo", async |n: u64| Ok::<_, HandlerError>(n))
        .start()
        .await?;
    a.connect(target(&c)).await?;
    // Listening to all would build a report for each.
    let (sender, mut overflowed) = tokio::sync::mpsc::channel(1);
    a.listen_once("napp:internal:notify:warning", move |event| {
        let _ = sender.try_send(event.payload().clone());
    })?;
    let mut job = a.run("b", "x", &()).await?;
    let request = job.id();
    b.hear_that(|message| (message.id == request).then_some(()))
        .await;
    let mut resident = Vec::new();
    for start in (0..ITEMS).step_by(2000) {
        b.say((start..start + 2000).map(|seq| b.message(fresh_id(), item(&request, seq))));
        // Requests both ways are served between them.
        assert!(b.is_answered().await);
        assert_eq!(
            within("another app", a.request::<u64>("c", "echo", &start)).await?,
            start
        );
        resident.push(resident_bytes());
    }
    b.answer(&request, answer_after(&request, ITEMS));
    assert_eq!(within("the answer", job.response::<u64>()).await?, ITEMS);
    let (early, late) = (resident[10], resident[99]);
    assert!(late < early + (1600 << 10), "{early} bytes, later {late}");
    let first = job.next().await.unwrap();
    assert_eq!(
        first.missed,
        Some(ITEMS - 1024),
        "the newest 1024 are there"
    );
    assert_eq!(first.decode::<u64>()?, ITEMS - 1023);
    let mut left = 1;
    while job.next().await.is_some() {
        left += 1;
    }
    assert_eq!(left, 1024);
    #[derive(serde::Deserialize)]
    struct Overflow {
        reason: String,
        dropped: u64,
    }
    let overflow: Overflow = within("the report", overflowed.recv())
        .await
        .unwrap()
        .decode()?;
    assert_eq!(
        (overflow.reason.as_str(), overflow.dropped > 0),
        ("stream-overflow", true)
    );
    Ok(())
}

/// An event of a hundred items, which stops behind the 50th until it may go on, and sends ten at
/// once then.
async fn stepping(
    queue: usize,
) -> Result<(NApp, NApp, Line, Arc<Semaphore>, Arc<Semaphore>), Box<dyn std::error::Error>> {
    let net = Net::Wire(Wire::default());
    let (go, there) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let (may_go, is_there) = (Arc::clone(&go), Arc::clone(&there));
    let b = net
        .server("b")
        .queue_max_count(queue)
        .heartbeat_interval(None)
        .job("steps", move |ctx: JobContext, (): ()| {
            let (go, there) = (Arc::clone(&may_go), Arc::clone(&is_there));
            async move {
                for n in 1..=50 {
                    ctx.progress_and_wait(&n).await?;
                }
                go.acquire().await?.forget();
                let while_away: Vec<_> = (51..=60)
                    .map(|n| {
                        let ctx = ctx.clone();
                        crate::support::under_way(async move { ctx.progress_and_wait(&n).await })
                    })
                    .collect();
                there.add_permits(1);
                let mut refused = 0u64;
                for sent in while_away {
                    match sent.await? {
                        Ok(()) => {}
                        Err(SendError::Undelivered(Undelivered::Refused)) => refused += 1,
                        Err(error) => return Err(error.into()),
                    }
                }
                for n in 61..=100 {
                    ctx.progress_and_wait(&n).await?;
                }
                Ok::<_, HandlerError>(refused)
            }
        })
        .start()
        .await?;
    let line = net.line_to(&b).await;
    let a = net
        .node("a")
        .heartbeat_interval(None)
        .reconnect(Reconnect::OFF)
        .start()
        .await?;
    a.connect(line.target()).await?;
    Ok((a, b, line, go, there))
}

#[tokio::test(start_paused = true)]
async fn items_wait_for_an_app_that_is_away_and_come_in_order() -> Outcome {
    // Offline at the 50th, back at the 60th; once all fit the backlog, once four do.
    for (queue, missing) in [(1024, 0), (4, 6)] {
        let (a, b, line, go, there) = stepping(queue).await?;
        let mut job = a.run("b", "steps", &()).await?;
        let mut items = Vec::new();
        while items.len() < 50 {
            let item = within("an item", job.next()).await.ok_or("it has ended")?;
            items.push(item.decode::<u64>()?);
        }
        until("the acknowledgement", || a.info().ack_pending.count == 0).await;
        line.cut();
        sees(&a, "b", LinkState::Offline).await;
        sees(&b, "a", LinkState::Offline).await;
        go.add_permits(1);
        there.acquire().await?.forget();
        assert_eq!(
            b.link(&app("a")).unwrap().backlog.count,
            (10 - missing) as usize
        );
        tokio::time::sleep(Duration::from_secs(10)).await;
        a.connect(line.target()).await?;
        assert_eq!(job.response::<u64>().await?, missing, "refused");
        let mut missed = 0;
        while let Some(item) = job.next().await {
            missed += item.missed.ok_or("it counts")?;
            items.push(item.decode::<u64>()?);
        }
        let kept = (1..=60 - missing).chain(61..=100);
        assert_eq!(items, kept.collect::<Vec<_>>(), "missing, never reordered");
        assert_eq!((missed, job.missed()), (missing, Some(missing)));
        assert_eq!(b.totals().count_of(Reason::NotifyDropped), missing);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_run_ends_with_the_reason_of_its_link_or_node_once() -> Outcome {
    // Dropped in the middle by either side, or ended with the node.
    let gone = Undelivered::PeerGone;
    for (how, reason) in [(0, gone), (1, gone), (2, Undelivered::Terminated)] {
        let (a, b, _line, _go, _there) = stepping(1024).await?;
        let mut job = a.run("b", "steps", &()).await?;
        for _ in 0..50 {
            within("an item", job.next()).await.ok_or("it has ended")?;
        }
        match how {
            0 => a.disconnect("b").await?,
            1 => b.disconnect("a").await?,
            _ => _ = a.terminate().await,
        }
        assert_eq!(within("the end", job.next()).await, None);
        let error = job.response::<u64>().await.unwrap_err();
        assert_eq!(error.undelivered(), Some(reason));
        let again = job.response::<u64>().await.unwrap_err();
        assert_eq!(
            again,
            nacp::RequestError::Undelivered(Undelivered::Discarded)
        );
        until("the handler", || b.info().running == 0).await;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_subscription_made_again_cannot_know_what_it_missed() -> Outcome {
    let net = Net::Wire(Wire::default());
    let server = net.server("server").heartbeat_interval(None);
    let server = server
        .reconnect_grace(Duration::from_secs(1))
        .start()
        .await?;
    let line = net.line_to(&server).await;
    let client = net.node("client").heartbeat_interval(None);
    let client = client.reconnect(Reconnect::OFF).start().await?;
    client.connect(line.target()).await?;
    let mut stream = client.subscribe("server", "x").await?;
    server.emit("x", &0)?;
    assert_eq!(stream.next().await.unwrap().missed, Some(0));
    line.cut();
    sees(&server, "client", LinkState::Dropped).await;
    for n in 1..=100 {
        server.emit("x", &n)?;
    }
    client.connect(line.target()).await?;
    until("the subscription", || server.info().subscriptions == 1).await;
    server.emit("x", &101)?;
    let next = stream.next().await.unwrap();
    assert_eq!((next.decode::<u32>()?, next.missed), (101, None));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn readers_that_do_not_read_hold_a_connection_up_for_a_millisecond_each() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let server = net.server("server").job("count", count).start().await?;
    let client = net.node("client").queue_max_count(8).start().await?;
    client.connect(target(&server)).await?;
    let clock = Clock::start();
    let mut jobs = Vec::new();
    for _ in 0..600 {
        jobs.push(client.run("server", "count", &8).await?);
    }
    for mut job in jobs {
        assert_eq!(job.response::<u64>().await?, 8);
    }
    assert!(clock.ms() <= 20 + 600, "{clock:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_keeps_up_misses_nothing_beside_one_that_does_not_read() -> Outcome {
    // As many as a node joins.
    const JOINED: u64 = 256;
    let (a, mut b) = by_hand(&Net::Wire(Wire::default())).await?;
    let unread = a.run("b", "x", &()).await?;
    let mut job = a.run("b", "y", &()).await?;
    for (request, messages) in [(unread.id(), 3), (job.id(), 100)] {
        b.hear_that(|message| (message.id == request).then_some(()))
            .await;
        b.say((0..messages).map(|n| {
            let mut many = item(&request, n * JOINED);
            if let Body::Notify {
                payload, joined, ..
            } = &mut many
            {
                *payload = Payload::new(&vec![0; JOINED as usize]).unwrap();
                *joined = Some(JOINED);
            }
            b.message(fresh_id(), many)
        }));
    }
    let items = 100 * JOINED;
    b.answer(&job.id(), answer_after(&job.id(), items));
    while let Some(item) = within("an item", job.next()).await {
        assert_eq!(item.missed, Some(0));
    }
    assert_eq!(job.response::<u64>().await?, items);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_resubmitted_job_reports_an_unknown_number_of_missed_updates() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let worker = |finishes: bool| {
        net.server("worker")
            .job("count", move |ctx: JobContext, (): ()| async move {
                ctx.progress_and_wait(&1).await?;
                if !finishes {
                    std::future::pending::<()>().await;
                }
                ctx.progress_and_wait(&2).await?;
                Ok::<_, HandlerError>(())
            })
    };
    let first = worker(false).start().await?;
    let client = net.node("client").reconnect(quick()).start().await?;
    client.connect(target(&first)).await?;
    let mut job = client.run("worker", "count", &()).key("a").await?;
    assert_eq!(job.next().await.unwrap().missed, Some(0));

    first.terminate_now();
    first.terminate().await;
    let _second = worker(true).start().await?;
    for missed in [None, Some(0)] {
        assert_eq!(within("progress", job.next()).await.unwrap().missed, missed);
    }
    within("the result", job.response::<()>()).await?;
    assert_eq!(job.missed(), None);
    Ok(())
}
