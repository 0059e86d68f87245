//! Sizes, memory, stalls and the drain.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nacp::middleware::Incoming;
use nacp::{Builder, HandlerError, NApp};
use nacp_test_deployed::{Order, Shop as _, Store};
use nacp_test_support::deadline::within;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;

use super::client::{Request, Response};
use super::{Site, order, receipt};

const MIB: usize = 1 << 20;

#[tokio::test]
async fn a_large_body_is_refused_before_it_has_arrived() {
    let site = Site::start(|it| it.max_message_bytes(MIB as u64)).await;
    let announced = site
        .post("Shop.quote", "")
        .header("content-length", MIB + 1);
    let problem = announced.send().await.problem(413, "too-large");
    let detail = "the request has at least 1048577 bytes, but the limit is 1048576";
    assert_eq!(problem["detail"], detail);

    let chunked = site.post("Shop.quote", "").without("content-length");
    let mut connection = chunked.header("transfer-encoding", "chunked").start().await;
    let unfinished = format!("{:x}\r\n{}", 2 * MIB, " ".repeat(MIB + 1));
    connection.write_all(unfinished.as_bytes()).await.unwrap();
    Response::read(connection).await.problem(413, "too-large");

    // Each of these numbers takes nine bytes in CBOR.
    let floats = format!("[{}0]", "0.1,".repeat(MIB / 8));
    let floats = site.post("Shop.quote", floats).send().await;
    floats.problem(413, "too-large");
    let fitting = site.post("Shop.quote", order(Order::new(1).padded(MIB - 1024)));
    assert_eq!(fitting.send().await.json(200), receipt("ann", 1));
}

#[tokio::test]
async fn a_client_that_sends_all_of_a_refused_body_gets_the_refusal_and_keeps_its_connection() {
    let site = Site::start(|it| it.max_message_bytes(MIB as u64)).await;
    // More than the sockets hold.
    let large = site.post("Shop.quote", " ".repeat(16 * MIB));
    let mut connection = large.clone().without("authorization").start().await;
    Response::read(&mut connection)
        .await
        .problem(401, "unauthorized");
    connection.write_all(&large.to_bytes()).await.unwrap();
    Response::read(&mut connection)
        .await
        .problem(413, "too-large");
    let good = site.post("Shop.quote", order(Order::new(1)));
    connection.write_all(&good.to_bytes()).await.unwrap();
    Response::read(connection).await.json(200);

    let asking = site.post("Shop.quote", "").header("expect", "100-continue");
    let asking = asking.header("content-length", 2 * MIB);
    asking.send().await.problem(413, "too-large");
}

#[tokio::test]
async fn a_body_that_stalls_times_out() {
    let site = Site::start(|it| it.ack_timeout(Duration::from_millis(200))).await;
    let stalled = site.post("Shop.quote", "{").header("content-length", 2);
    stalled.send().await.problem(408, "timeout");
}

#[tokio::test]
async fn a_user_at_the_memory_limit_is_refused_and_another_is_served() {
    let served = fill_the_share_of("ann", |other| other.user("bob")).await;
    assert_eq!(served, receipt("bob", 2));
}

#[tokio::test]
async fn requests_without_a_principal_have_one_share_for_their_source() {
    let elsewhere = |other: Request| other.user("nobody").header("x-forwarded-for", "192.0.2.1");
    assert_eq!(fill_the_share_of("nobody", elsewhere).await["order"], 2);
}

/// Returns the result of another client's request at that time.
async fn fill_the_share_of(user: &str, as_another: impl Fn(Request) -> Request) -> Value {
    let proxies = ["127.0.0.1".parse().unwrap()];
    let site = Site::start(|it| it.memory_max(16 * MIB as u64).trusted_proxies(proxies)).await;
    let post = |body| site.post("Shop.quote", body).user(user);
    let sized = |order: Order, bytes| post(super::order(order.padded(bytes)).to_string());
    let mut waiting = Vec::new();
    // Of the 12 MiB that may be held, a user gets half.
    for count in 1..=21 {
        waiting.push(sized(Order::new(1).slow(), MIB / 4).start().await);
        site.store.wait_started(count).await;
    }
    let announced = post(String::new()).header("content-length", 2 * MIB);
    let problem = announced.send().await.problem(503, "limit-reached");
    assert!(problem["detail"].as_str().unwrap().contains("this caller"));
    let other = as_another(sized(Order::new(2), MIB)).send().await;
    site.store.release();
    for connection in waiting {
        Response::read(connection).await.json(200);
    }
    other.json(200)
}

#[tokio::test]
async fn an_unfinished_body_is_charged_until_its_client_leaves() {
    let site = Site::start(|it| it).await;
    let unfinished = site.post("Shop.quote", " ".repeat(MIB));
    let connection = unfinished.header("content-length", 2 * MIB).start().await;
    let is_charged = |app: &NApp| app.info().memory >= MIB as u64;
    site.until("the charge", is_charged).await;
    drop(connection);
    site.until_released().await;
}

/// Adds a call that returns so many bytes.
fn with_text(builder: Builder) -> Builder {
    builder.ability("text", async |bytes| {
        Ok::<_, HandlerError>("x".repeat(bytes))
    })
}

#[tokio::test]
async fn an_unread_result_is_charged_until_it_stalls() {
    let site = Site::start(|it| with_text(it).ack_timeout(Duration::from_secs(3))).await;
    let whole = site.post("text", MIB).send().await;
    assert_eq!(whole.json(200), "x".repeat(MIB));

    // More than the sockets hold.
    let connection = site.post("text", 32 * MIB).start().await;
    within("the response", connection.peek(&mut [0]))
        .await
        .unwrap();
    assert!(site.app.info().memory >= 32 * MIB as u64);
    site.until_released().await;
    let cut = Response::read(connection).await;
    assert_eq!(cut.header("content-length"), Some("33554434"));
    assert!(cut.body.len() < 32 * MIB);
}

#[tokio::test]
async fn a_result_is_limited_by_the_memory_and_not_by_the_limit_on_bodies() {
    let site = Site::start(|it| {
        with_text(it)
            .max_message_bytes(4096)
            .memory_max(16 * MIB as u64)
    })
    .await;
    assert_eq!(site.post("text", MIB).send().await.status, 200);
    let response = site.post("text", 2 * MIB).send().await;
    response.problem(500, "answer-lost");
}

#[tokio::test]
async fn a_result_is_limited_as_json_too() {
    let zeros = async |bytes| Ok::<_, HandlerError>("\0".repeat(bytes));
    let site = Site::start(|it| it.ability("zeros", zeros).memory_max(16 * MIB as u64)).await;
    // Each takes six bytes in JSON.
    assert_eq!(site.post("zeros", MIB / 4).send().await.status, 200);
    let problem = site
        .post("zeros", MIB)
        .send()
        .await
        .problem(500, "answer-lost");
    let detail = "cannot encode the answer: it has more than 2097152 bytes";
    assert_eq!(problem["detail"], detail);
}

#[tokio::test]
async fn a_user_at_the_memory_limit_gets_no_large_progress() {
    let talk = async |ctx: nacp::JobContext, (): ()| {
        ctx.progress(&"x".repeat(2 * MIB - 4096))?;
        Err::<(), _>(HandlerError::from(ctx.interrupted().await))
    };
    let site = Site::start(|it| it.job("talk", talk).memory_max(16 * MIB as u64)).await;
    site.submit("talk", "a", "").send().await.json(202);
    let state = site.request("GET", "/api/talk?key=a");
    let progress = async { while state.clone().send().await.body.len() < MIB {} };
    within("the progress", progress).await;
    site.until_released().await;
    let mut waiting = Vec::new();
    for count in 1..=21 {
        let slow = order(Order::new(1).slow().padded(MIB / 4));
        waiting.push(site.post("Shop.quote", slow).start().await);
        site.store.wait_started(count).await;
    }
    state.send().await.problem(503, "limit-reached");
}

#[tokio::test]
async fn a_failure_has_a_short_detail_and_asks_for_no_retry_once_its_handler_has_run() {
    let quote = async |text: String| Err::<(), _>(HandlerError::failed(text));
    let limit =
        async |(): ()| Err::<(), _>(HandlerError::custom("limit-reached", nacp::Payload::null()));
    let site = Site::start(|it| it.ability("quote", quote).ability("limit", limit)).await;
    let long = site
        .post("quote", format!("\"x{}\"", "é".repeat(MIB)))
        .send()
        .await;
    let detail = format!("x{}", "é".repeat(2047));
    assert_eq!(long.problem(500, "processor-failed")["detail"], detail);
    site.post("limit", "")
        .send()
        .await
        .problem(409, "limit-reached");
}

#[tokio::test]
async fn results_that_grow_as_json_and_are_never_read_stay_within_the_memory_limit() {
    const MAX: u64 = 256 * MIB as u64;
    let zeros = async |bytes| Ok::<_, HandlerError>("\0".repeat(bytes));
    let site = Site::start(|it| it.ability("zeros", zeros).memory_max(MAX)).await;
    // Together they take 60 MiB as CBOR, and 360 MiB as JSON.
    let mut unread = Vec::new();
    for _ in 0..12 {
        unread.push(site.post("zeros", 5 * MIB).start().await);
    }
    for connection in &unread {
        within("a response", connection.peek(&mut [0]))
            .await
            .unwrap();
        assert!(site.app.info().memory < MAX);
    }
}

#[tokio::test]
async fn a_retained_outcome_that_no_repeat_would_change_asks_for_no_retry() {
    let large = async |_: nacp::JobContext, (): ()| Ok::<_, HandlerError>("x".repeat(14 * MIB));
    let limit = async |_: nacp::JobContext, (): ()| {
        Err::<(), _>(HandlerError::custom("limit-reached", nacp::Payload::null()))
    };
    let site = Site::start(|it| {
        it.job("large", large)
            .job("limit", limit)
            .memory_max(16 * MIB as u64)
    })
    .await;
    for (name, status, reason) in [
        ("large", 500, "answer-lost"),
        ("limit", 409, "limit-reached"),
    ] {
        let post = site.post(name, "").header("idempotency-key", "a");
        post.send().await.problem(status, reason);
        let get = site.request("GET", &format!("/api/{name}?key=a"));
        get.send().await.problem(status, reason);
    }
}

#[tokio::test]
async fn a_result_that_is_being_read_keeps_its_link_at_the_limit() {
    let site = Site::start(|it| with_text(it).config(|it| it.max_links(1))).await;
    let connection = site.post("text", 32 * MIB).start().await;
    within("the response", connection.peek(&mut [0]))
        .await
        .unwrap();
    let newcomer = site.post("text", 1).user("bob").send().await;
    newcomer.problem(503, "limit-reached");
    assert_eq!(Response::read(connection).await.body.len(), 32 * MIB + 2);
}

#[tokio::test]
async fn without_a_policy_the_requests_of_a_source_share_a_link() {
    let store = Store::default();
    let builder = NApp::builder("shop").handlers(store.clone().into_handlers());
    let builder = builder.admit_everybody().config(|it| it.max_links(1));
    let site = Site::serve(builder, store).await;
    let slow = site.post("Shop.quote", order(Order::new(1).slow()));
    let open = [slow.clone().start().await, slow.clone().start().await];
    site.store.wait_started(2).await;
    site.store.release();
    for connection in open {
        Response::read(connection).await.json(200);
    }
}

#[tokio::test]
async fn a_shed_job_starts_when_it_is_repeated() {
    let is_busy = AtomicBool::new(true);
    let shed_once = move |request: Incoming| {
        let is_busy = is_busy.swap(false, Ordering::Relaxed);
        async move {
            match is_busy {
                true => Err(request.shed("busy")),
                false => request.proceed().await,
            }
        }
    };
    let site = Site::start(|it| it.wrap(shed_once)).await;
    let place = site.post("Shop.place", order(Order::new(1)));
    let place = place.header("idempotency-key", "a");
    place.clone().send().await.problem(503, "overloaded");
    let state = site.request("GET", "/api/Shop.place?key=a").send().await;
    state.problem(409, "overloaded");
    assert_eq!(place.send().await.json(200), receipt("ann", 1));
}

#[tokio::test]
async fn too_many_jobs_of_a_user_are_refused_until_later() {
    let site = Site::start(|it| it.max_jobs_per_caller(1)).await;
    let submit = |key| site.submit("Shop.place", key, order(Order::new(1).slow()));
    submit("a").send().await.json(202);
    submit("b").send().await.problem(429, "limit-reached");
    submit("b").user("bob").send().await.json(202);
}

#[tokio::test]
async fn a_drain_finishes_open_requests_and_refuses_new_ones() {
    let site = Site::start(|it| it).await;
    let open = site.post("Shop.quote", order(Order::new(1).slow()));
    let open = open.start().await;
    site.store.wait_started(1).await;
    let app = site.app.clone();
    let drain = tokio::spawn(async move { app.drain(Duration::from_secs(60)).await });
    tokio::task::yield_now().await;

    let post = |name| site.post(name, order(Order::new(2)));
    let submit = site.submit("Shop.place", "a", order(Order::new(2)));
    for request in [post("Shop.quote"), post("Shop.place"), submit] {
        request.send().await.problem(503, "processor-rejected");
    }
    site.store.release();
    assert_eq!(Response::read(open).await.json(200), receipt("ann", 1));
    within("the drain", drain).await.unwrap();
    post("Shop.quote").send().await.problem(503, "peer-gone");
    assert_eq!(site.store.started().len(), 1);
}

#[tokio::test]
async fn a_shutdown_does_not_cut_a_result_that_is_being_read() {
    let site = Site::start(with_text).await;
    let connection = site.post("text", 32 * MIB).start().await;
    within("the response", connection.peek(&mut [0]))
        .await
        .unwrap();
    site.app.drain(Duration::from_secs(60)).await;
    assert_eq!(Response::read(connection).await.body.len(), 32 * MIB + 2);
}
