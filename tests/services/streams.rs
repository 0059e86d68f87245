use std::assert_matches;
use std::io;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use nacp::service::{Client, Source};
use nacp::stream::StreamError;
use nacp::{CallError, HandlerError, RequestError};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::support::{NumbersClient, UNLUCKY, ms, numbers, pair, server, source};

fn idle() -> impl Source<u32> {
    source(1..2).chain(stream::pending())
}

fn broken() -> impl Source<u32> {
    source(1..2).chain(stream::once(async {
        sleep(ms(100)).await;
        Err(io::Error::other("bad disk"))
    }))
}

#[tokio::test(start_paused = true)]
async fn a_download_ends_with_its_typed_error_after_the_items() {
    let (numbers, _) = numbers().await;
    assert_eq!(
        numbers.count(1, 3).collect::<Vec<_>>().await,
        [Ok(1), Ok(2)]
    );
    assert_eq!(
        numbers.count(12, 20).collect::<Vec<_>>().await,
        [Ok(12), Err(UNLUCKY)]
    );
}

#[tokio::test(start_paused = true)]
async fn an_upload_returns_the_handlers_error_although_its_input_was_closed() {
    let (numbers, _) = numbers().await;
    assert_eq!(numbers.sum(source(0..0)).await, Ok(0));
    assert_eq!(numbers.sum(source(1..)).await, Err(UNLUCKY));
}

#[tokio::test(start_paused = true)]
async fn a_failed_source_fails_both_sides() {
    let (numbers, log) = numbers().await;
    let expected = "the source of the stream failed: bad disk";
    assert_eq!(
        numbers.sum(broken()).await.unwrap_err().to_string(),
        expected
    );
    assert_eq!(log.take().await, ["cut"]);
    let echoed = numbers.echo(broken()).map_err(|error| error.to_string());
    assert_eq!(
        echoed.collect::<Vec<_>>().await,
        [Ok(1), Err(expected.into())]
    );
}

#[tokio::test(start_paused = true)]
async fn reading_the_output_drives_an_input_that_exceeds_both_windows() {
    let (_server, app) = pair(server().stream_window(1024)).await;
    let numbers = NumbersClient::new(&app, "server").with_timeout(ms(60_000));
    assert_eq!(
        numbers.echo(source(100..50_000)).try_collect().await,
        Ok(Vec::from_iter(100..50_000))
    );
    assert_eq!(
        numbers.echo(source(12..)).collect::<Vec<_>>().await,
        [Ok(12), Err(UNLUCKY)]
    );
}

#[tokio::test(start_paused = true)]
async fn dropping_a_transfer_stops_its_handler() {
    let (numbers, log) = numbers().await;
    timeout(ms(100), numbers.sum(idle())).await.unwrap_err();
    assert_eq!(log.take().await, ["cut"]);
    assert_eq!(numbers.count(100, u32::MAX).recv().await, Ok(Some(100)));
    assert_eq!(log.take().await, ["stopped"]);
}

#[tokio::test(start_paused = true)]
async fn a_timeout_or_a_lost_server_never_looks_like_the_end() {
    let (server, app) = pair(server()).await;
    let numbers = NumbersClient::new(&app, "server");
    let late = numbers.echo(idle()).timeout(ms(100));
    assert_eq!(
        late.collect::<Vec<_>>().await,
        [Ok(1), Err(RequestError::TimedOut.into())]
    );
    let mut echoed = numbers.echo(idle());
    assert_eq!(echoed.recv().await, Ok(Some(1)));
    server.terminate_now();
    assert_matches!(
        echoed.recv().await,
        Err(CallError::Request(RequestError::Gone(_)))
    );
}

#[tokio::test(start_paused = true)]
async fn an_item_of_another_type_is_the_last() {
    let (_server, app) = pair(server()).await;
    let texts = Client::new(&app, "server")
        .download::<String, HandlerError>("Numbers.count", &json!({"from": 1, "to": 5}));
    let items: Vec<_> = texts.collect().await;
    assert_matches!(items[..], [Err(CallError::Stream(StreamError::Decode(_)))]);
}
