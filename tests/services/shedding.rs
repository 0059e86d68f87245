//! Layers that apply only to calls.

use std::assert_matches;

use futures_util::future::try_join_all;
use nacp::RequestError;
use nacp::middleware::{Incoming, from_call_layer};
use tokio::time::{Instant, sleep};
use tower::ServiceBuilder;

use crate::feed::{DAY, FeedClient, Site, feed_with, secs, soon};

#[tokio::test(start_paused = true)]
async fn streams_watches_and_jobs_neither_take_the_limit_nor_run_into_the_timeout() {
    let layers = ServiceBuilder::new().concurrency_limit(1).timeout(secs(1));
    let (site, _server, _, client) = feed_with(|it| it.wrap(from_call_layer(layers))).await;
    let _handles = (
        client.events().start().await.unwrap(),
        client.job(DAY).start().await.unwrap(),
    );
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    assert_eq!(soon(client.call(0)).await, Some(Ok(())));
    assert_eq!(
        client.call(2).await.unwrap_err().to_string(),
        "failed: request timed out"
    );
    assert_eq!(site.running().await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_shed_call_moves_to_another_server_or_waits_under_forever_and_is_otherwise_refused() {
    let site = Site::new();
    let shedding = from_call_layer(ServiceBuilder::new().load_shed().concurrency_limit(1));
    let (_a, b) = (
        site.server("a").wrap(shedding).start().await.unwrap(),
        site.serve("b").await,
    );
    let app = site.dial("client", &["a", "b"]).await;
    let (named, began) = (FeedClient::new(&app, "a"), Instant::now());
    tokio::spawn(named.call(10));
    sleep(secs(1)).await;
    for _ in 0..4 {
        assert_eq!(soon(FeedClient::any(&app).call(0)).await, Some(Ok(())));
    }
    b.connect("a@a").await.unwrap();
    assert_eq!(
        FeedClient::new(&b, "a")
            .call(0)
            .await
            .unwrap_err()
            .to_string(),
        "refused: service overloaded"
    );
    assert_eq!(named.call(0).await, Ok(()));
    assert!(began.elapsed() >= secs(10));
}

#[tokio::test(start_paused = true)]
async fn a_shed_job_moves_unless_it_has_a_key() {
    let (site, _server, app, named) =
        feed_with(|it| it.wrap(async |it: Incoming| Err(it.shed("busy")))).await;
    let _other = site.serve("other").await;
    app.connect("other@other").await.unwrap();
    for _ in 0..4 {
        assert_eq!(soon(FeedClient::any(&app).job(0)).await, Some(Ok(())));
    }
    assert_eq!(
        soon(named.job(0).key("k"))
            .await
            .unwrap()
            .unwrap_err()
            .to_string(),
        "refused: busy"
    );
}

#[tokio::test(start_paused = true)]
async fn a_request_that_has_reached_its_handler_cannot_be_shed() {
    let late = async |request: Incoming| {
        request.clone().proceed().await?;
        Err(request.shed("busy"))
    };
    let (_, _server, _, client) = feed_with(|it| it.wrap(late)).await;
    assert_matches!(
        client.call(0).await.unwrap_err().into(),
        RequestError::Failed(_)
    );
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_works_behind_a_buffer() {
    let layers = ServiceBuilder::new().buffer(8).rate_limit(1, secs(1));
    let (_, _server, _, client) = feed_with(|it| it.wrap(from_call_layer(layers))).await;
    let began = Instant::now();
    tokio::try_join!(client.call(0), client.call(0), client.call(0)).unwrap();
    assert_eq!(began.elapsed().as_secs(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_reaches_the_handler_after_the_shedding_makes_it_a_failure() {
    let racing = async |request: Incoming| {
        let error = request.shed("busy");
        request.proceed().await?;
        Err(error)
    };
    let (_, _server, _, client) = feed_with(|it| it.wrap(racing)).await;
    assert_eq!(
        client.call(0).await.unwrap_err().to_string(),
        "failed: busy"
    );
}

#[tokio::test(start_paused = true)]
async fn shed_calls_under_forever_keep_the_server_busy() {
    let layers = ServiceBuilder::new().load_shed().concurrency_limit(4);
    let (_, _server, _, client) = feed_with(|it| it.wrap(from_call_layer(layers))).await;
    let began = Instant::now();
    try_join_all((0..100).map(|_| client.call(1)))
        .await
        .unwrap();
    assert_eq!(began.elapsed().as_secs(), 25);
}

#[tokio::test(start_paused = true)]
async fn abandoned_calls_do_not_use_up_a_rate_limit_but_a_started_one_finishes() {
    let layers = ServiceBuilder::new().buffer(8).rate_limit(1, secs(2));
    let (site, _server, _, client) = feed_with(|it| it.wrap(from_call_layer(layers))).await;
    let began = Instant::now();
    assert_eq!(
        soon(try_join_all((0..20).map(|_| client.careful_call(DAY)))).await,
        None
    );
    assert_eq!(client.call(0).await, Ok(()));
    assert_eq!((began.elapsed().as_secs(), site.running().await), (2, 1));
}
