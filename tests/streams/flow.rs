//! Credit, memory and the sizes of items (17.3 and 17.4).

use std::assert_matches;
use std::iter::repeat_n;
use std::time::Duration;

use bytes::Bytes;
use nacp::stream::{Receiver, StreamError};
use nacp::{JobContext, NApp};
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, sleep};
use tokio_util::io::{ReaderStream, StreamReader};

use crate::path::Path;
use crate::support::{Apps, Done, drain, node, source, unless_blocked};

/// Takes 5 ms for each chunk. Returns their number, and the most memory that the app has held for peers.
async fn store(ctx: JobContext, (): (), mut input: Receiver<Bytes>) -> Done<(usize, u64)> {
    let (mut chunks, mut peak) = (0, 0);
    while input.recv().await?.is_some() {
        sleep(Duration::from_millis(5)).await;
        (chunks, peak) = (chunks + 1, ctx.napp().info().memory.max(peak));
    }
    Ok((chunks, peak))
}

/// Uploads chunks of 1 MiB, and returns the server's peak memory.
async fn upload(apps: &Apps, chunks: usize) -> u64 {
    let (input, _, mut job) = apps.open::<Bytes, ()>("store").await;
    input
        .send_from(source(repeat_n(vec![7; 1 << 20].into(), chunks)))
        .await
        .unwrap();
    let (stored, peak): (usize, u64) = job.response().await.unwrap();
    assert_eq!(stored, chunks);
    peak
}

#[tokio::test(start_paused = true)]
async fn an_upload_waits_for_a_slow_handler() {
    let peak = upload(&Apps::with(|app| app.job("store", store)).await, 150).await;
    assert!(peak < 9 << 20, "{peak}");
}

#[tokio::test(start_paused = true)]
async fn an_upload_may_exceed_the_memory_of_both_apps() {
    let peak = upload(
        &Apps::with(|app| app.job("store", store).memory_max(16 << 20)).await,
        40,
    )
    .await;
    assert!(peak < 2 << 20, "{peak}");
}

#[tokio::test(start_paused = true)]
async fn unread_streams_leave_memory_for_one_that_is_read() {
    async fn ignore(
        ctx: JobContext,
        (): (),
        _input: Receiver<Bytes>,
    ) -> Result<(), nacp::jobs::Interrupted> {
        Err(ctx.interrupted().await)
    }
    let apps = Apps::with(|app| {
        app.job("store", store)
            .job("ignore", ignore)
            .memory_max(16 << 20)
    })
    .await;
    let (chunk, mut unread) = (Bytes::from(vec![0; 1 << 20]), Vec::new());
    for _ in 0..300 {
        let (mut input, ..) = apps.open::<Bytes, ()>("ignore").await;
        input.send(chunk.clone()).await.unwrap();
        unread.push(input);
    }
    let peak = upload(&apps, 8).await;
    assert!(peak < 4 << 20, "{peak}");
}

#[tokio::test(start_paused = true)]
async fn readers_that_stop_waiting_for_a_large_item_block_no_other() {
    let apps = Apps::with(|app| app.memory_max(16 << 20)).await;
    apps.network.throttle("client", 400_000);
    let (item, mut abandoned) = (Bytes::from(vec![0; 1 << 20]), Vec::new());
    for _ in 0..6 {
        let (mut input, mut output, _) = apps.open::<Bytes, Bytes>("cat").await;
        input.send(item.clone()).await.unwrap();
        // By then the item is on its way back.
        tokio::time::timeout(Duration::from_secs(4), output.recv())
            .await
            .unwrap_err();
        abandoned.push((input, output));
    }
    assert!(abandoned[5].1.recv().await.unwrap() == Some(item));
}

#[tokio::test(start_paused = true)]
async fn large_items_take_turns_for_the_memory() {
    let apps = Apps::with(|app| app.job("store", store).memory_max(16 << 20)).await;
    let peaks = futures_util::future::join_all((0..20).map(|_| upload(&apps, 2))).await;
    assert!(peaks.iter().all(|peak| *peak < 6 << 20), "{peaks:?}");
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_behind_little_of_a_stream_on_a_slow_link() {
    let apps = Apps::with(|app| app.job("store", store)).await;
    apps.network.throttle("client", 200_000);
    let calls = async {
        sleep(Duration::from_secs(5)).await;
        let began = Instant::now();
        apps.client.heartbeat("server").await.unwrap();
        began.elapsed()
    };
    let (_, took) = tokio::join!(upload(&apps, 2), calls);
    assert!(took < Duration::from_millis(300), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn cancelled_sends_and_receives_lose_and_repeat_nothing() {
    let apps = Apps::with(|app| app.stream_window(1024)).await;
    let (mut input, _, _, mut handler) = apps.puppet().await;
    assert!(unless_blocked(handler.input.recv()).await.is_none());
    let mut sent = 0;
    while unless_blocked(input.send(sent)).await.is_some() {
        sent += 1;
    }
    // 24 items of 5 bytes and 151 of 6 use up the window.
    assert_eq!(sent, 175);
    let (closed, read) = tokio::join!(input.send_from(source(sent..400)), drain(handler.input));
    closed.unwrap();
    assert_eq!(read, ((0..400).collect(), "end".into()));
}

#[tokio::test(start_paused = true)]
async fn a_bad_item_has_a_typed_error_and_the_stream_continues() {
    let apps = Apps::with(|app| app.max_message_bytes(2000)).await;
    let (mut input, ..) = apps.open::<serde_json::Value, ()>("puppet").await;
    let mut handler = apps.handler().await;
    let sent = input.send("x".repeat(1998).into()).await;
    assert_matches!(
        sent,
        Err(StreamError::TooLarge {
            bytes: 2001,
            limit: 2000,
            ..
        })
    );
    input
        .send_from(source(["x".repeat(1997).into(), 5.into()]))
        .await
        .unwrap();
    assert_matches!(handler.input.recv().await, Err(StreamError::Decode(_)));
    assert_eq!(drain(handler.input).await, (vec![5], "end".into()));
}

#[tokio::test(start_paused = true)]
async fn the_ends_fit_the_adapters_of_tokio_util() {
    use futures_util::{StreamExt as _, TryStreamExt as _};
    let apps = Apps::new().await;
    let (input, output, _) = apps.open::<Bytes, Bytes>("cat").await;
    let (file, mut copy) = (Vec::from_iter((0..=250).cycle().take(500_000)), Vec::new());
    let sending = ReaderStream::new(&file[..])
        .map_err(|error| StreamError::Source(error.into()))
        .forward(input);
    let mut reader = StreamReader::new(output);
    let (sent, read) = tokio::join!(sending, reader.read_to_end(&mut copy));
    assert_eq!((sent.unwrap(), read.unwrap()), ((), 500_000));
    assert!(copy == file);
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_reads_nothing_cannot_fill_the_worker_with_large_items() {
    let apps = Apps::with(|app| app.memory_max(16 << 20)).await;
    let (item, mut unread) = (Bytes::from(vec![0; 1 << 20]), Vec::new());
    while unread.len() < 20 {
        let (input, output, _) = apps.open::<Bytes, Bytes>("cat").await;
        if unless_blocked(input.send_from(source([item.clone()])))
            .await
            .is_none()
        {
            break;
        }
        unread.push(output);
    }
    // Each handler holds about 0.8 MiB that is not charged, and half of the memory is the limit.
    assert!((9..=11).contains(&unread.len()), "{}", unread.len());
}

#[tokio::test(start_paused = true)]
async fn the_jobs_that_wait_for_an_upload_do_not_starve_it() {
    let apps = Apps::with(|app| app.job("store", store).at_most(1).memory_max(16 << 20)).await;
    let (input, _, mut job) = apps.open::<Bytes, ()>("store").await;
    let (argument, mut queued) = (vec![0_u8; 1 << 20], Vec::new());
    for _ in 0..5 {
        queued.push(
            apps.client
                .run("server", "store", &argument)
                .open::<(), ()>()
                .await
                .unwrap(),
        );
    }
    apps.client.heartbeat("server").await.unwrap();
    input
        .send_from(source(repeat_n(vec![7; 100_000].into(), 3)))
        .await
        .unwrap();
    assert_eq!(job.response::<(usize, u64)>().await.unwrap().0, 3);
}

#[tokio::test(start_paused = true)]
async fn one_loop_can_send_when_ready_and_receive() {
    let apps = Apps::with(|app| app.stream_window(1024)).await;
    let (mut input, mut output, _) = apps.open::<Bytes, Bytes>("cat").await;
    let mut received = 0;
    while received < 100_000 {
        tokio::select! {
            biased;
            Ok(()) = input.ready() => input.send(vec![0; 500].into()).await.unwrap(),
            item = output.recv() => received += item.unwrap().unwrap().len(),
        }
    }
    assert_eq!(received, 100_000);
}

#[tokio::test(start_paused = true)]
async fn a_client_without_memory_refuses_the_next_stream_and_keeps_its_link() {
    let apps = Apps::new().await;
    let client = node(&apps.network, "small")
        .memory_max(1 << 20)
        .start()
        .await
        .unwrap();
    client.connect("server@server").await.unwrap();
    let (item, mut open) = (Bytes::from_static(b"x"), Vec::new());
    let refusal = loop {
        let (mut input, mut output, _) = client
            .run("server", "cat", &())
            .open::<Bytes, Bytes>()
            .await
            .unwrap();
        if let Err(error) = input.send(item.clone()).await {
            break error;
        }
        output.recv().await.unwrap();
        open.push((input, output));
    };
    assert_eq!(
        refusal.to_string(),
        "refused: this app has no memory for another stream: close some or raise its memory_max"
    );
    assert_eq!(open.len(), 131);
    for (input, output) in open {
        input.send_from(source([item.clone()])).await.unwrap();
        assert_eq!(drain(output).await, (vec![item.clone()], "end".into()));
    }
}

#[tokio::test(start_paused = true)]
async fn smaller_items_of_other_streams_do_not_starve_a_large_one() {
    let apps = Apps::with(|app| app.job("store", store).memory_max(4 << 20)).await;
    apps.network.throttle("client", 10_000_000);
    let send = async |size, count| {
        let (input, ..) = apps.open::<Bytes, ()>("store").await;
        input
            .send_from(source(repeat_n(vec![7; size].into(), count)))
            .await
            .unwrap();
    };
    tokio::select! {
        _ = futures_util::future::select_all((0..12).map(|_| Box::pin(send(100_000, 12)))) => panic!("the large items came last"),
        () = send(300_000, 2) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn quiet_streams_leave_credit_for_a_large_item() {
    let server = NApp::builder("server")
        .job("store", store)
        .memory_max(16 << 20)
        .start()
        .await
        .unwrap();
    let client = Path::of(20).dial("client", &server).await;
    let open = async || {
        client
            .run("server", "store", &())
            .open::<Bytes, ()>()
            .await
            .unwrap()
            .0
    };
    let mut quiet = Vec::new();
    for _ in 0..60 {
        let mut input = open().await;
        for _ in 0..3 {
            input.send(vec![0; 70_000].into()).await.unwrap();
        }
        quiet.push(input);
    }
    let began = Instant::now();
    open()
        .await
        .send_from(source([vec![0; 1 << 20].into()]))
        .await
        .unwrap();
    // Steps of 1 KiB would take 20 s.
    assert!(
        began.elapsed() < Duration::from_millis(600),
        "{:?}",
        began.elapsed()
    );
}
