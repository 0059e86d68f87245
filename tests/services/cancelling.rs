//! Handlers stop when nobody waits (specification, 8.5 and 17.5.7).

use futures_util::{FutureExt as _, stream};
use nacp::middleware::Incoming;
use nacp::service::Client;
use nacp::{AbilityContext, HandlerError, Handlers, RequestError};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::feed::{DAY, FeedClient, failed, feed, feed_with, secs, soon};
use crate::support::{Log, Out, ms};

#[tokio::test(start_paused = true)]
async fn dropping_any_kind_of_request_drops_its_handler() {
    let (site, _server, app, named) = feed().await;
    for client in [named, FeedClient::any(&app)] {
        let mut call = client.call(DAY);
        let mut job = client.job(DAY).into_future();
        let mut upload = client.upload(stream::pending::<std::io::Result<u32>>());
        assert_eq!(
            soon(async { tokio::join!(&mut call, &mut job, &mut upload) }).await,
            None
        );
        let handles = (
            client.quiet().start().await.unwrap(),
            client.job(DAY).start().await.unwrap(),
        );
        assert_eq!(site.running().await, 5);
        drop((call, job, upload, handles));
        assert_eq!(site.running().await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_by_name_is_cancelled_even_if_it_is_dropped_before_its_first_status() {
    let (site, _server, app, _) = feed().await;
    let day = json!({ "seconds": DAY });
    drop(app.run("server", "Feed.job", &day).await.unwrap());
    assert_eq!(soon(app.run_any::<()>("Feed.job", &day)).await, None);
    assert_eq!(
        app.run_any::<()>("Feed.job", &day)
            .into_future()
            .now_or_never(),
        None
    );
    let (input, _, job) = app
        .run("server", "Feed.upload", &day)
        .open::<u32, ()>()
        .await
        .unwrap();
    input.close().await.unwrap();
    drop(job);
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_abort_stops_a_stream_that_waits_for_its_first_item() {
    let (site, _server, app, _) = feed().await;
    let (_, mut events, job) = app
        .run("server", "Feed.events", &json!({}))
        .open::<(), u32>()
        .await
        .unwrap();
    assert_eq!(site.running().await, 1);
    job.abort().await.unwrap();
    assert_eq!(
        soon(events.recv()).await.unwrap().unwrap_err().to_string(),
        "aborted: the handler was cancelled"
    );
    assert_eq!(site.running().await, 0);
}

/// That is all that JavaScript does when it leaves a loop.
#[tokio::test(start_paused = true)]
async fn a_quiet_download_is_cancelled_when_only_its_output_is_dropped() {
    let (site, _server, app, _) = feed().await;
    let (_, events, _job) = app
        .run("server", "Feed.events", &json!({}))
        .open::<(), u32>()
        .await
        .unwrap();
    assert_eq!(site.running().await, 1);
    drop(events);
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_deadline_cancels_and_is_a_timeout_for_the_caller_and_an_error_for_middleware() {
    let log = Log::default();
    let seen = log.clone();
    let logging = move |request: Incoming| {
        let seen = seen.clone();
        async move {
            request
                .proceed()
                .await
                .inspect_err(|error| seen.push(error))
        }
    };
    let (site, _server, _, client) = feed_with(|it| it.wrap(logging)).await;
    let client = client.with_timeout(secs(1));
    assert_eq!(client.call(DAY).await, failed(RequestError::TimedOut));
    assert_eq!(client.job(DAY).await, failed(RequestError::TimedOut));
    assert_eq!(client.events().recv().await, failed(RequestError::TimedOut));
    assert_eq!(site.running().await, 0);
    assert_eq!(log.take().await, ["the caller's deadline has passed"; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_cancels_nothing_until_the_link_is_dropped() {
    let (site, _server, _, client) = feed().await;
    tokio::spawn(client.call(DAY));
    let _handles = (
        client.quiet().start().await.unwrap(),
        client.job(DAY).start().await.unwrap(),
    );
    assert_eq!(site.running().await, 3);
    site.network.isolate("client");
    sleep(secs(119)).await;
    assert_eq!(site.running().await, 3);
    sleep(secs(2)).await;
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_drain_cancels_nothing() {
    let (_, server, _, client) = feed().await;
    let draining = async {
        sleep(secs(1)).await;
        server.drain(secs(60)).await;
    };
    assert_eq!(
        tokio::join!(client.call(5), client.job(5), draining),
        (Ok(()), Ok(()), ())
    );
}

#[tokio::test(start_paused = true)]
async fn a_keyed_job_an_exempt_method_and_a_handler_that_has_responded_are_never_cancelled() {
    let (site, _server, app, client) = feed().await;
    let client = client.with_timeout(secs(2));
    assert_eq!(client.early_call(DAY).await, Ok(()));
    assert_eq!(soon(client.careful_call(DAY)).await, None);
    assert_eq!(soon(client.job(DAY).key("dropped")).await, None);
    let aborted = client.job(DAY).key("aborted").start().await.unwrap();
    assert_eq!(site.running().await, 4);
    aborted.abort().await.unwrap();
    app.terminate().await;
    sleep(secs(300)).await;
    assert_eq!(site.running().await, 4);
}

#[tokio::test(start_paused = true)]
async fn a_dead_callers_stream_frees_its_slot_at_the_deadline_without_the_option() {
    let (site, _server, _, client) = feed().await;
    let (doomed, began) = (site.dial("doomed", &["server"]).await, Instant::now());
    let _ticks = FeedClient::new(&doomed, "server")
        .ticks()
        .timeout(secs(5))
        .start()
        .await
        .unwrap();
    doomed.terminate_now();
    assert_eq!(client.ticks().recv().await, Ok(Some(0)));
    assert_eq!(began.elapsed().as_millis() / 100, 51);
}

async fn relay(client: FeedClient, ctx: AbilityContext, (): ()) -> Out {
    // Neither ends by being dropped with this handler.
    let mut level = client.level().within(&ctx);
    tokio::spawn(async move { while level.recv().await.is_ok() {} });
    Ok(tokio::spawn(client.job(3).within(&ctx).into_future()).await??)
}

#[tokio::test(start_paused = true)]
async fn nested_requests_end_with_a_handler_that_middleware_cancels_but_not_those_of_its_retry() {
    let (site, _server, _, client) = feed().await;
    let retry = async |request: Incoming| {
        timeout(secs(1), request.clone().proceed())
            .await
            .unwrap_err();
        sleep(secs(1)).await;
        request.proceed().await
    };
    let front = Client::local(
        Handlers::default()
            .ability("relay", (client, relay))
            .wrap(retry),
    )
    .await
    .unwrap();
    let call = tokio::spawn(front.request::<(), HandlerError>("relay", &()));
    for running in [2, 0, 2] {
        sleep(ms(800)).await;
        assert_eq!(site.running().await, running);
    }
    assert_eq!(call.await.unwrap(), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn nested_requests_end_with_a_cancelled_handler() {
    let (site, _server, _, client) = feed().await;
    let front = Client::local(
        Handlers::default()
            .ability("relay", (client, relay))
            .cancel_abandoned(),
    )
    .await
    .unwrap();
    let mut call = front.request::<(), HandlerError>("relay", &());
    assert_eq!((soon(&mut call).await, site.running().await), (None, 2));
    drop(call);
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_nested_job_is_cancelled_when_its_handler_drops_it() {
    let (site, _server, _, client) = feed().await;
    let race = async |client: FeedClient, ctx: AbilityContext, (): ()| {
        Out::Ok(soon(client.job(DAY).within(&ctx)).await.is_none())
    };
    let front = Client::local(Handlers::default().ability("race", (client, race)))
        .await
        .unwrap();
    assert_eq!(
        front.request::<bool, HandlerError>("race", &()).await,
        Ok(true)
    );
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_dropped_while_it_waits_for_a_server_never_starts() {
    let (site, server, app, named) = feed().await;
    server.terminate().await;
    for client in [named, FeedClient::any(&app)] {
        assert_eq!(soon(client.job(DAY)).await, None);
    }
    let starts = site.level.clone();
    let counting = move |request: Incoming| {
        starts.send_modify(|n| *n += 1);
        request.proceed()
    };
    let _server = site.server("server").wrap(counting).start().await.unwrap();
    sleep(secs(10)).await;
    assert_eq!(*site.level.borrow(), 0);
}
