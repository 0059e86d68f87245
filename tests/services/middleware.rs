use std::assert_matches;

use futures_util::future::{BoxFuture, try_join_all};
use futures_util::{StreamExt as _, stream};
use nacp::middleware::Incoming;
use nacp::service::Client;
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, HandlerError, Handlers, JobContext, Payload, RequestError};
use serde_json::Value;

use crate::support::{Log, NumbersClient, Out, UNLUCKY, ms, numbers_with, pair, server, source};

fn logging(
    log: &Log,
    label: &'static str,
) -> impl Fn(Incoming) -> BoxFuture<'static, Out<Payload>> + use<> {
    let log = log.clone();
    move |request| {
        let log = log.clone();
        Box::pin(async move {
            log.push(format!("{label} {} {}", request.caller(), request.name()));
            let outcome = request.proceed().await;
            outcome.inspect_err(|error| log.push(format!("{label}: {error}")))
        })
    }
}

#[derive(Clone)]
struct Tenant(String);

async fn require_tenant(request: Incoming) -> Out<Payload> {
    let tenant = request.headers().get("tenant").cloned();
    request.insert(Tenant(
        tenant.ok_or_else(|| HandlerError::rejected("no tenant"))?,
    ));
    request.proceed().await
}

#[tokio::test(start_paused = true)]
async fn middleware_passes_a_typed_value_to_the_handler() {
    let who = async |ctx: AbilityContext, (): ()| Out::Ok(ctx.extension::<Tenant>().unwrap().0);
    let client = Client::local(Handlers::default().ability("who", who).wrap(require_tenant))
        .await
        .unwrap();
    let call = client.request::<String, HandlerError>("who", &());
    assert_eq!(call.header("tenant", "acme").await, Ok("acme".into()));
}

#[tokio::test(start_paused = true)]
async fn middleware_refuses_each_kind_of_request() {
    let (numbers, log) = numbers_with(|it| it.wrap(require_tenant)).await;
    let errors = [
        numbers.check(1).await.unwrap_err(),
        numbers.work(1).await.unwrap_err(),
        numbers.sum(source(0..)).await.unwrap_err(),
        numbers.count(0, 1).recv().await.unwrap_err(),
    ];
    assert_eq!(errors.map(|it| it.to_string()), ["refused: no tenant"; 4]);
    assert_eq!(log.take().await, [""; 0]);
    let counted = numbers.count(0, 2).header("tenant", "acme");
    assert_eq!(counted.collect::<Vec<_>>().await, [Ok(0), Ok(1)]);
}

#[tokio::test(start_paused = true)]
async fn the_apps_middleware_is_outside_a_sets_and_covers_later_handlers() {
    let log = Log::default();
    let (server, app) = pair(server().wrap(logging(&log, "app"))).await;
    let fail = async |(): ()| Out::<()>::Err("no".into());
    let set = Handlers::default()
        .wrap(logging(&log, "a"))
        .ability("f", fail);
    server.add_handlers(set.wrap(logging(&log, "b"))).unwrap();
    app.request::<()>("server", "f", &()).await.unwrap_err();
    assert_eq!(
        log.take().await,
        [
            "app client f",
            "a client f",
            "b client f",
            "b: no",
            "a: no",
            "app: no"
        ]
    );
    assert_eq!(
        NumbersClient::new(&app, "server").check(13).await,
        Err(UNLUCKY)
    );
    assert_eq!(
        log.take().await,
        ["app client Numbers.check", "app: 13 is unlucky"]
    );
}

#[tokio::test(start_paused = true)]
async fn requests_enter_middleware_in_start_order() {
    let log = Log::default();
    let entered = log.clone();
    let record = move |request: Incoming| {
        entered.push(&request.argument().decode::<Value>().unwrap()["millis"]);
        request.proceed()
    };
    let (numbers, _) = numbers_with(|it| it.wrap(record)).await;
    try_join_all((0..30).rev().map(|n| numbers.nap(n)))
        .await
        .unwrap();
    assert_eq!(
        log.take().await,
        Vec::from_iter((0..30).rev().map(|n| n.to_string()))
    );
}

#[tokio::test(start_paused = true)]
async fn middleware_sees_a_handlers_panic_and_its_own_is_caught() {
    let log = Log::default();
    let boom = async |(): ()| -> Out { panic!("boom") };
    let inner = Handlers::default()
        .ability("inner", boom)
        .wrap(logging(&log, "a"));
    let outer = Handlers::default()
        .ability("outer", boom)
        .wrap(async |_| panic!("early"));
    let (_server, app) = pair(server().handlers(inner).handlers(outer)).await;
    for name in ["outer", "inner"] {
        assert_matches!(
            app.request::<()>("server", name, &()).await,
            Err(RequestError::Panicked(_))
        );
    }
    let [entered, failed] = log.take().await.try_into().unwrap();
    assert_eq!(entered, "a client inner");
    let id = failed.strip_prefix("a: the handler panicked: internal error ");
    assert_eq!(id.map(str::len), Some(16), "{failed}");
}

#[tokio::test(start_paused = true)]
async fn middleware_cannot_make_a_truncated_stream_look_complete() {
    let swallow = async |request: Incoming| {
        _ = tokio::time::timeout(ms(100), request.proceed()).await;
        Ok(Payload::empty())
    };
    let (numbers, _) = numbers_with(|it| it.wrap(swallow)).await;
    assert_eq!(
        numbers.count(12, 20).collect::<Vec<_>>().await,
        [Ok(12), Err(UNLUCKY)]
    );
    let error = numbers
        .echo(source(0..0).chain(stream::pending()))
        .recv()
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "failed: middleware cancelled the handler before its streams were complete"
    );
}

#[tokio::test(start_paused = true)]
async fn a_download_that_never_ran_does_not_look_empty() {
    let (numbers, _) = numbers_with(|it| it.wrap(async |_| Ok(Payload::empty()))).await;
    let error = numbers.count(0, 2).recv().await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "failed: middleware answered in place of a handler with streams"
    );
}

#[tokio::test(start_paused = true)]
async fn a_download_completes_on_a_task_of_the_middleware() {
    let spawn = async |request: Incoming| tokio::spawn(request.proceed()).await?;
    let (numbers, _) = numbers_with(|it| it.wrap(spawn)).await;
    assert_eq!(
        numbers.count(0, 2).collect::<Vec<_>>().await,
        [Ok(0), Ok(1)]
    );
}

#[tokio::test(start_paused = true)]
async fn an_upload_that_is_dropped_while_middleware_holds_it_is_not_started() {
    let delay = async |request: Incoming| {
        tokio::time::sleep(ms(100)).await;
        request.proceed().await
    };
    let (numbers, log) = numbers_with(|it| it.wrap(delay)).await;
    tokio::time::timeout(ms(50), numbers.sum(source(0..)))
        .await
        .unwrap_err();
    numbers.nap(1).await.unwrap();
    assert_eq!(log.take().await, ["1"]);
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_has_responded_is_not_retried() {
    let log = Log::default();
    let early = async |log: Log, ctx: AbilityContext, (): ()| {
        log.push("ran");
        ctx.respond(&7).await?;
        Out::Ok(0)
    };
    let twice = async |request: Incoming| {
        request.clone().proceed().await?;
        request.proceed().await
    };
    let handlers = Handlers::default().ability("early", (log.clone(), early));
    let client = Client::local(handlers.wrap(twice)).await.unwrap();
    assert_eq!(
        client.request::<u32, HandlerError>("early", &()).await,
        Ok(7)
    );
    assert_eq!(log.take().await, ["ran"]);
}

/// Returns at once, and leaves a task that sends one item each 100 ms.
async fn delegate(_: JobContext, items: Vec<Result<u32, String>>, output: Sender<u32>) -> Out {
    tokio::spawn(output.send_from(stream::iter(items).then(async |item| {
        tokio::time::sleep(ms(100)).await;
        item
    })));
    Ok(())
}

async fn logged(handlers: Handlers) -> (Client, Log) {
    let log = Log::default();
    let client = Client::local(handlers.wrap(logging(&log, "a"))).await;
    (client.unwrap(), log)
}

#[tokio::test(start_paused = true)]
async fn middleware_sees_an_output_fail_after_its_handler_has_returned() {
    let (client, log) = logged(Handlers::default().job("f", delegate)).await;
    let mut items = client.download::<u32, HandlerError>("f", &[Ok(1), Err("no disk")]);
    assert_eq!(items.recv().await, Ok(Some(1)));
    let why = "the output was cut short: its source failed, or its sender left the handler and was not closed";
    assert_eq!(
        items.recv().await.unwrap_err().to_string(),
        format!("failed: {why}")
    );
    assert_eq!(log.take().await, ["a client f", &format!("a: {why}")]);
}

#[tokio::test(start_paused = true)]
async fn middleware_sees_the_failure_of_a_handler_that_ignores_a_reset() {
    async fn careless(_: JobContext, (): (), input: Receiver<u32>) -> Out<usize> {
        Ok(input.count().await)
    }
    let log = Log::default();
    let (_server, app) = pair(server().job("f", careless).wrap(logging(&log, "a"))).await;
    let (_, _, mut job) = app.run("server", "f", &()).open::<u32, ()>().await.unwrap();
    let why = job
        .response::<usize>()
        .await
        .unwrap_err()
        .remote_error()
        .unwrap();
    assert_eq!(log.take().await, ["a client f", &format!("a: {why}")]);
}

#[tokio::test(start_paused = true)]
async fn middleware_does_not_wait_for_a_caller_to_read_the_last_item() {
    async fn large(_: JobContext, (): (), mut output: Sender<String>) -> Out {
        Ok(output.send("x".repeat(10_000)).await?)
    }
    let log = Log::default();
    let (_server, app) = pair(server().job("f", large).wrap(logging(&log, "a"))).await;
    let _unread = app
        .run("server", "f", &())
        .open::<(), String>()
        .await
        .unwrap();
    assert_eq!(log.take().await, ["a client f"]);
    // A middleware that was still waiting would now log an error.
    app.terminate().await;
    assert_eq!(log.take().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_sequential_handler_does_not_wait_for_the_output_of_one_that_has_returned() {
    let (client, log) = logged(Handlers::default().job("f", delegate).sequential()).await;
    let download = |n| {
        let items = client.download::<u32, HandlerError>("f", &[Ok::<u32, String>(n)]);
        items.timeout(ms(150)).collect::<Vec<_>>()
    };
    assert_eq!(
        tokio::join!(download(1), download(2)),
        (vec![Ok(1)], vec![Ok(2)])
    );
    assert_eq!(log.take().await, ["a client f"; 2]);
}
