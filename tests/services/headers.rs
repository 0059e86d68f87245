//! A client's header function.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};

use nacp::middleware::Incoming;
use nacp::{HandlerError, Headers, RequestError};
use tokio::time::{Instant, sleep};
use tower::ServiceExt as _;

use crate::feed::{DAY, FeedClient, Site, failed, feed, feed_with, secs};
use crate::support::{numbers, source};

#[tokio::test(start_paused = true)]
async fn each_kind_of_request_gets_new_headers_and_middleware_sees_its_kind() {
    static TOKEN: AtomicU32 = AtomicU32::new(0);
    let token =
        async || io::Result::Ok([("token", TOKEN.fetch_add(1, Ordering::SeqCst).to_string())]);
    let describe =
        async |it: Incoming| Err(format!("{:?} {}", it.kind(), it.headers()["token"]).into());
    let (_, _server, app, named) = feed_with(|it| it.wrap(describe)).await;
    for client in [named, FeedClient::any(&app)] {
        TOKEN.store(0, Ordering::SeqCst);
        let client = client.with_headers_from(token);
        let errors = [
            client.call(0).await.unwrap_err(),
            client.job(0).await.unwrap_err(),
            client.upload(source(0..1)).await.unwrap_err(),
            client.events().recv().await.unwrap_err(),
            client.stuck().recv().await.unwrap_err(),
        ];
        let seen = errors.map(|it| RequestError::from(it).remote_error().unwrap());
        assert_eq!(seen, ["Call 0", "Job 1", "Stream 2", "Stream 3", "Watch 4"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_requests_header_wins_then_the_function_then_the_client_and_then_a_stacks_client() {
    let (numbers, _) = numbers().await;
    let function = async || io::Result::Ok(["a", "b"].map(|name| (name, "function")));
    let inner = async || io::Result::Ok(["a", "b", "c", "d"].map(|name| (name, "inner")));
    let client = numbers
        .clone()
        .with_headers_from(function)
        .with_header("b", "client")
        .with_header("c", "client");
    let call = client.headers().header("a", "own");
    let expected = [
        ("a", "own"),
        ("b", "function"),
        ("c", "client"),
        ("d", "inner"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    assert_eq!(
        call.clone().await,
        Ok(Headers::from_iter(expected[..3].to_vec()))
    );
    assert_eq!(
        numbers.with_headers_from(inner).oneshot(call).await,
        Ok(Headers::from(expected))
    );
}

#[tokio::test(start_paused = true)]
async fn a_function_that_fails_panics_or_hangs_fails_the_request_unsent() {
    let (site, _server, _, client) = feed().await;
    let with = |seconds, result: fn() -> Result<Headers, &'static str>| {
        client.clone().with_headers_from(move || async move {
            sleep(secs(seconds)).await;
            result()
        })
    };
    let error = |text: &str| failed(RequestError::HeaderFunction(text.into()));
    assert_eq!(
        with(0, || Err("no token")).job(DAY).await,
        error("no token")
    );
    assert_eq!(
        with(0, || panic!("broken")).careful_call(DAY).await,
        error("it panicked")
    );
    assert_eq!(
        with(11, || Ok(Headers::new())).careful_call(DAY).await,
        error("it timed out")
    );
    assert_eq!(site.running().await, 0);
    for seconds in [2, 5] {
        let (call, began) = (
            with(seconds, || Ok(Headers::new())).call(DAY),
            Instant::now(),
        );
        assert_eq!(call.timeout(secs(3)).await, failed(RequestError::TimedOut));
        assert_eq!(began.elapsed().as_secs(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_outlasts_a_failing_function_and_a_token_that_expires_while_it_waits() {
    let (site, began) = (Site::new(), Instant::now());
    let token = move || async move {
        let now = began.elapsed().as_secs();
        (now >= 10)
            .then(|| [("expires", (now + 5).to_string())])
            .ok_or("no network")
    };
    let check = move |request: Incoming| async move {
        if request.headers()["expires"].parse::<u64>()? < began.elapsed().as_secs() {
            return Err(HandlerError::rejected("the token has expired"));
        }
        request.proceed().await
    };
    let app = site.dial("client", &["server"]).await;
    let mut watches = [FeedClient::new(&app, "server"), FeedClient::any(&app)]
        .map(|it| it.with_headers_from(token).level());
    assert_eq!(watches.each_ref().map(|it| it.latest()), [None; 2]);
    sleep(secs(60)).await;
    let _server = site.server("server").wrap(check).start().await.unwrap();
    for level in &mut watches {
        assert_eq!(level.recv().await, Ok(0));
    }
}
