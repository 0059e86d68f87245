//! A sender as a `Sink` and as an `AsyncWrite`.

use std::assert_matches;

use bytes::Bytes;
use futures_util::{FutureExt as _, SinkExt};
use nacp::jobs::Interrupted;
use nacp::stream::StreamError;
use tokio::io::AsyncWriteExt as _;

use crate::support::{Apps, drain, unless_blocked};

#[tokio::test(start_paused = true)]
async fn a_flush_reports_that_the_job_has_failed() {
    let apps = Apps::new().await;
    let (mut input, _output, mut job, mut handler) = apps.puppet().await;
    input.feed(1).await.unwrap();
    handler.result.send(Err("disk full")).unwrap();
    job.response::<()>().await.unwrap_err();
    assert_eq!(
        input.flush().await.unwrap_err().to_string(),
        "failed: disk full"
    );
    assert_matches!(handler.output.flush().await, Err(StreamError::Closed));
}

#[tokio::test(start_paused = true)]
async fn a_handlers_flush_reports_an_abort() {
    let apps = Apps::new().await;
    let (.., mut handler) = apps.puppet().await;
    handler.ctx.interrupted().await;
    assert_matches!(
        handler.output.flush().await,
        Err(StreamError::Interrupted(Interrupted::Aborted))
    );
}

#[tokio::test(start_paused = true)]
async fn a_flush_does_not_wait_for_credit_but_reports_discarded_items() {
    let apps = Apps::new().await;
    let (mut input, _output, _job) = apps.open::<String, u32>("puppet").await;
    let handler = apps.handler().await;
    input.feed("x".repeat(200_000)).await.unwrap();
    assert!(unless_blocked(input.ready()).await.is_none());
    assert_matches!(input.flush().now_or_never(), Some(Ok(())));
    drop(handler.input);
    input.closed().await;
    assert_matches!(input.flush().await, Err(StreamError::Closed));
}

#[tokio::test(start_paused = true)]
async fn a_flush_succeeds_after_a_close_or_if_the_reader_left_with_all_items() {
    let apps = Apps::new().await;
    let (mut input, _output, mut job, mut handler) = apps.puppet().await;
    input.feed(1).await.unwrap();
    assert_eq!(handler.input.recv().await.unwrap(), Some(1));
    SinkExt::close(&mut handler.output).await.unwrap();
    drop((handler.input, handler.result));
    assert_eq!(job.response().await, Ok(()));
    input.flush().await.unwrap();
    handler.output.flush().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_writer_splits_a_write_into_items_that_the_receiver_accepts() {
    let data = Vec::from_iter((0..=250).cycle().take(300_000));
    for (apps, largest) in [
        (
            Apps::with(|app| app.max_message_bytes(100_000)).await,
            65_536,
        ),
        (
            Apps::with(|app| app.max_message_bytes(65_536)).await,
            65_531,
        ),
    ] {
        let (input, output, _) = apps.open::<Bytes, Bytes>("cat").await;
        let write = async {
            let mut writer = input.into_writer();
            assert_eq!(writer.write(&[]).await.unwrap(), 0);
            writer.write_all(&data).await.unwrap();
            writer.shutdown().await.unwrap();
        };
        let ((), (items, end)) = tokio::join!(write, drain(output));
        assert_eq!((items.len(), items[0].len(), &*end), (5, largest, "end"));
        assert!(items.concat() == data);
    }
}
