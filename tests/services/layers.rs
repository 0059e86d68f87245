use std::future::{Ready, ready};

use futures_util::StreamExt as _;
use nacp::middleware::from_layer;
use tokio::time::Instant;
use tower::limit::ConcurrencyLimitLayer;
use tower::retry::{Policy, RetryLayer};
use tower::timeout::TimeoutLayer;
use tower::{ServiceBuilder, ServiceExt as _};

use crate::support::{UNLUCKY, ms, numbers, numbers_with};

#[derive(Clone)]
struct Retries(u32);

impl<Request: Clone, T, E> Policy<Request, T, E> for Retries {
    type Future = Ready<()>;

    fn retry(&mut self, _: &mut Request, result: &mut Result<T, E>) -> Option<Ready<()>> {
        self.0 = self.0.checked_sub(1)?;
        result.is_err().then(|| ready(()))
    }

    fn clone_request(&mut self, request: &Request) -> Option<Request> {
        Some(request.clone())
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_layer_fails_slow_calls_and_keeps_typed_errors() {
    let (numbers, _) = numbers_with(|it| it.wrap(from_layer(TimeoutLayer::new(ms(100))))).await;
    assert_eq!(numbers.nap(99).await, Ok(()));
    assert_eq!(
        numbers.nap(101).await.unwrap_err().to_string(),
        "failed: request timed out"
    );
    assert_eq!(numbers.check(13).await, Err(UNLUCKY));
}

// grpc/grpc-rust#685: the layer's `poll_ready` was not called.
#[tokio::test(start_paused = true)]
async fn a_concurrency_limit_covers_all_methods_and_skips_expired_calls() {
    let (numbers, log) =
        numbers_with(|it| it.wrap(from_layer(ConcurrencyLimitLayer::new(1)))).await;
    let start = Instant::now();
    _ = tokio::join!(biased; numbers.nap(100), numbers.nap(1).timeout(ms(50)), numbers.nap_in_turn(200));
    assert_eq!(start.elapsed(), ms(300));
    assert_eq!(log.take().await, ["100", "200"]);
}

// tower-rs/tower#547: one clone was made ready, and another was called.
#[tokio::test(start_paused = true)]
async fn the_service_that_was_made_ready_is_the_one_that_is_called() {
    let stack = ServiceBuilder::new().buffer(1).rate_limit(1, ms(100));
    let (numbers, _) = numbers_with(|it| it.wrap(from_layer(stack))).await;
    let start = Instant::now();
    assert_eq!(
        tokio::join!(numbers.check(1), numbers.check(13)),
        (Ok(1), Err(UNLUCKY))
    );
    assert_eq!(start.elapsed(), ms(100));
}

#[tokio::test(start_paused = true)]
async fn a_retry_layer_repeats_a_handler_unless_it_has_streams() {
    let (numbers, log) = numbers_with(|it| it.wrap(from_layer(RetryLayer::new(Retries(2))))).await;
    assert_eq!(numbers.work(13).await, Err(UNLUCKY));
    assert_eq!(log.take().await, ["13"; 3]);
    assert_eq!(
        numbers.count(12, 20).collect::<Vec<_>>().await,
        [Ok(12), Err(UNLUCKY)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_client_is_a_service_under_retry_limit_and_timeout() {
    let (numbers, log) = numbers().await;
    let stack = ServiceBuilder::new()
        .concurrency_limit(1)
        .retry(Retries(2))
        .timeout(ms(100));
    let service = stack.service(numbers.clone());
    let (slow, fast) = tokio::join!(biased; service.clone().oneshot(numbers.nap(500)), service.oneshot(numbers.nap(1)));
    assert_eq!(slow.unwrap_err().to_string(), "request timed out");
    fast.unwrap();
    assert_eq!(log.take().await, ["500", "500", "500", "1"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_goes_to_the_client_that_is_the_service() {
    let ((maker, _), (sender, log)) = (numbers().await, numbers().await);
    assert_eq!(sender.oneshot(maker.nap(1)).await, Ok(()));
    assert_eq!(log.take().await, ["1"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_keeps_the_headers_of_its_client_in_a_shared_stack() {
    let (numbers, _) = numbers().await;
    let shared = numbers.clone().with_header("tenant", "shared");
    let stack = ServiceBuilder::new()
        .concurrency_limit(8)
        .service(shared.with_header("region", "eu"));
    let acme = numbers.with_header("tenant", "acme");
    for (call, tenant) in [
        (acme.headers(), "acme"),
        (acme.headers().header("tenant", "own"), "own"),
    ] {
        let headers = stack.clone().oneshot(call).await.unwrap();
        assert_eq!([&headers["tenant"], &headers["region"]], [tenant, "eu"]);
    }
}
