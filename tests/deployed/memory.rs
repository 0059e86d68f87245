//! At the memory limit, the user pays (specification, section 6.2).

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{TryStreamExt as _, stream};
use nacp::proto::Payload;
use nacp::service::Client;
use nacp::store::JobStore;
use nacp::{Builder, CallError, HandlerError, JobContext, RequestError, Undelivered};
use nacp_test_deployed::{Deployment, Line, Order, Receipt, Route, Tab, on_both_routes};
use nacp_test_support::deadline::within;
use nacp_test_support::logs;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

on_both_routes!(
    the_argument_of_each_kind_of_method_counts_until_its_handler_ends,
    the_argument_of_each_kind_of_handler_counts_until_it_ends,
    an_argument_counts_after_its_link_is_gone,
    a_users_tabs_share_one_part_of_the_memory,
    stored_jobs_count_after_a_restart,
    users_who_fill_the_memory_together_learn_that_the_server_is_full,
    a_message_that_is_too_large_is_reported_with_both_sizes,
);

const MEMORY_MAX: u64 = 16 << 20;

/// One user may hold three eighths of the memory, which is three of these.
const LARGE: usize = 1_600_000;

const USERS_LIMIT: &str =
    "refused: too much memory is held for this caller: retry later or raise memory_max";

type Pending = BoxFuture<'static, anyhow::Result<()>>;

fn small(server: Builder) -> Builder {
    server.memory_max(MEMORY_MAX)
}

fn large(id: u32) -> Order {
    Order::new(id).padded(LARGE).slow()
}

async fn refusal(request: Pending) -> String {
    let error = within("a refusal", request).await.unwrap_err();
    error.to_string()
}

async fn finish(running: Vec<JoinHandle<anyhow::Result<()>>>) {
    for request in running {
        within("a result", request).await.unwrap().unwrap();
    }
}

fn request(tab: &Tab, kind: &'static str, order: Order) -> Pending {
    let (shop, by_name) = (tab.shop.clone(), Client::new(&tab.app, "shop"));
    let lines = stream::iter([std::io::Result::Ok(Line::new(1))]);
    Box::pin(async move {
        let key = order.id.to_string();
        match kind {
            "call" => _ = shop.quote(order).await?,
            "job" => _ = shop.place(order).await?,
            "keyed job" => _ = shop.place(order).key(key).await?,
            "download" => _ = shop.export(order).try_collect::<Vec<_>>().await?,
            "upload" => _ = shop.import(order, lines).await?,
            "two-way" => _ = shop.confirm(order, lines).try_collect::<Vec<_>>().await?,
            // A `Watch` would reopen after a refusal.
            _ => {
                let argument = BTreeMap::from([("order", order)]);
                let mut stock = by_name.download::<Line, HandlerError>("Shop.stock", &argument);
                stock.recv().await?;
            }
        }
        Ok(())
    })
}

/// Starts so many large requests, one after another.
async fn fill(
    site: &Deployment,
    tab: &Tab,
    kind: &'static str,
    count: u32,
) -> Vec<JoinHandle<anyhow::Result<()>>> {
    let mut running = Vec::new();
    for _ in 0..count {
        let started = site.store.started().len();
        running.push(tokio::spawn(request(tab, kind, large(started as u32))));
        site.store.wait_started(started + 1).await;
    }
    running
}

async fn the_argument_of_each_kind_of_method_counts_until_its_handler_ends(route: Route) {
    for kind in [
        "call",
        "job",
        "keyed job",
        "download",
        "upload",
        "two-way",
        "watch",
    ] {
        let mut site = Deployment::start_with(route, small).await;
        let (ann, bob) = (
            site.tab_without_forever("ann/1").await,
            site.tab("bob/1").await,
        );
        let running = fill(&site, &ann, kind, 3).await;

        let refused = refusal(request(&ann, kind, large(9))).await;
        assert!(refused.ends_with(USERS_LIMIT), "{kind}: {refused}");
        // A small request adds nothing, and may be what ends the large ones.
        assert_eq!(ann.shop.quote(Order::new(1)).await.unwrap().user, "ann");
        let held = site.server.link(ann.app.app_id()).unwrap().memory;
        assert!(held > 3 * LARGE as u64, "{kind}: {held}");
        let his = bob.shop.quote(Order::new(1).padded(LARGE / 2));
        assert_eq!(within("bob's call", his).await.unwrap().user, "bob");
        site.assert_bystanders_are_served().await;

        site.store.release();
        finish(running).await;
        let again = site.tab("ann/2").await;
        let again = again.shop.quote(large(9));
        assert_eq!(within("room", again).await.unwrap(), Receipt::new("ann", 9));
    }
}

async fn the_argument_of_each_kind_of_handler_counts_until_it_ends(route: Route) {
    /// Announces its start, and keeps a value for ever.
    async fn keep<T>(started: Arc<Semaphore>, _value: T) -> Result<Payload, HandlerError> {
        started.add_permits(1);
        std::future::pending().await
    }
    for name in ["closure", "bytes", "raw", "raw decoding", "job of bytes"] {
        let started = Arc::new(Semaphore::new(0));
        let state = || Arc::clone(&started);
        let (raw, decoding) = (state(), state());
        let site = Deployment::start_with(route, |server| {
            small(server)
                .ability("closure", (state(), keep::<Order>))
                .ability("bytes", (state(), keep::<Bytes>))
                .ability_raw("raw", move |_, payload| keep(Arc::clone(&raw), payload))
                .ability_raw("raw decoding", move |_, payload| {
                    keep(Arc::clone(&decoding), payload.decode::<Order>())
                })
                .job(
                    "job of bytes",
                    (state(), |started, _: JobContext, bytes: Bytes| {
                        keep(started, bytes)
                    }),
                )
                .wrap(|request| request.proceed())
        })
        .await;
        let ann = Client::new(&site.tab_without_forever("ann/1").await.app, "shop");
        let call = || -> Pending {
            let (ann, bytes) = (ann.clone(), Bytes::from(vec![7; LARGE]));
            Box::pin(async move {
                match name {
                    "job of bytes" => ann.job::<(), (), HandlerError>(name, &bytes).await?,
                    "bytes" => ann.request::<(), HandlerError>(name, &bytes).await?,
                    _ => ann.request::<(), HandlerError>(name, &large(0)).await?,
                }
                Ok(())
            })
        };
        for _ in 0..3 {
            tokio::spawn(call());
            within(name, started.acquire()).await.unwrap().forget();
        }
        assert_eq!(refusal(call()).await, USERS_LIMIT, "{name}");
    }
}

async fn an_argument_counts_after_its_link_is_gone(route: Route) {
    let site = Deployment::start_with(route, small).await;
    let first = site.tab_without_forever("ann/1").await;
    fill(&site, &first, "call", 3).await;
    site.server.disconnect("ann/1").await.unwrap();

    let second = site.tab_without_forever("ann/2").await;
    let refused = refusal(request(&second, "call", large(9))).await;
    assert_eq!(refused, USERS_LIMIT);
}

async fn a_users_tabs_share_one_part_of_the_memory(route: Route) {
    let mut site = Deployment::start_with(route, small).await;
    let bob = site.tab("bob/1").await;
    let mut queued = vec![bob.shop.ship(Order::new(0).slow()).start().await.unwrap()];
    site.store.wait_started(1).await;
    let his = bob.shop.ship(Order::new(1).padded(LARGE / 2));
    queued.push(his.start().await.unwrap());
    // Its response shows that the job has arrived.
    bob.shop.quote(Order::new(2)).await.unwrap();

    let mut tabs = Vec::new();
    for number in 0..20 {
        let tab = site.tab_without_forever(&format!("ann/{number}")).await;
        let hers = tab.shop.ship(Order::new(3).padded(LARGE / 4));
        let job = hers.start().await.unwrap();
        _ = within("a response", tab.shop.quote(Order::new(4))).await;
        tabs.push((tab, job));
    }
    site.assert_bystanders_are_served().await;

    site.store.release();
    for (id, mut job) in (0..).zip(queued) {
        let receipt = within("bob's job", job.response()).await;
        assert_eq!(receipt.unwrap(), Receipt::new("bob", id));
    }
    let mut refused = Vec::new();
    for (_, job) in &mut tabs {
        let result = within("ann's job", job.response()).await;
        refused.extend(result.err().map(|error| error.to_string()));
    }
    let fitting = if route == Route::Direct { 14 } else { 9 };
    assert_eq!(refused, vec![USERS_LIMIT; 20 - fitting]);
}

async fn stored_jobs_count_after_a_restart(route: Route) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("jobs.redb");
    let first = |server| small(server).jobs(JobStore::open(&path).unwrap());
    let mut site = Deployment::start_with(route, first).await;
    fill(&site, &site.tab("ann/1").await, "keyed job", 3).await;
    site.server.terminate_now();
    // A copy stands for what a crash leaves, since the handlers of the first server still hold its store.
    let copy = folder.path().join("copy.redb");
    std::fs::copy(&path, &copy).unwrap();
    site.restart(|server| small(server).jobs(JobStore::open(&copy).unwrap()))
        .await;

    let (ann, bob) = (
        site.tab_without_forever("ann/2").await,
        site.tab("bob/1").await,
    );
    let refused = refusal(request(&ann, "call", large(9))).await;
    assert_eq!(refused, USERS_LIMIT);
    assert_eq!(ann.app.jobs("shop").await.unwrap().len(), 3);
    let his = bob.shop.quote(Order::new(1).padded(LARGE / 2));
    assert_eq!(within("bob's call", his).await.unwrap().user, "bob");
}

async fn users_who_fill_the_memory_together_learn_that_the_server_is_full(route: Route) {
    let mut site = Deployment::start_with(route, small).await;
    let mut tabs = Vec::new();
    // Their arguments exceed the half of the memory at which eviction begins.
    for number in 0..11 {
        let tab = site.tab_without_forever(&format!("user{number}/1")).await;
        let order = Order::new(number).padded(LARGE / 2).slow();
        let running = tokio::spawn(request(&tab, "call", order));
        site.store.wait_started(tabs.len() + 1).await;
        tabs.push((tab, running));
    }
    let late = site.tab_without_forever("late/1").await;
    let order = Order::new(0).padded(2_000_000);
    assert_eq!(
        refusal(request(&late, "call", order)).await,
        "refused: the server is short of memory: retry later or raise its memory_max"
    );
    site.assert_bystanders_are_served().await;

    site.store.release();
    let (_tabs, running): (Vec<_>, _) = tabs.into_iter().unzip();
    finish(running).await;
}

async fn a_message_that_is_too_large_is_reported_with_both_sizes(route: Route) {
    let site = Deployment::start_with(route, small).await;
    let ann = site.open(site.client("ann/1").memory_max(8 << 20)).await;
    ann.shop.quote(Order::new(1)).await.unwrap();
    let limit = ann
        .app
        .link(site.server.app_id())
        .unwrap()
        .max_message_bytes;
    assert_eq!(limit, 2 << 20);

    logs::capture();
    let error = ann.shop.quote(Order::new(1).padded(3_000_000)).await;
    assert_matches!(
        error,
        Err(CallError::Request(RequestError::Undelivered(
            Undelivered::TooLarge
        )))
    );
    logs::assert_logged(&["too large", "app=shop bytes=3000", "limit=2097152"]);

    let nothing = stream::empty::<std::io::Result<Line>>();
    let error = ann.shop.import(Order::new(1).padded(LARGE), nothing).await;
    assert_eq!(
        error.unwrap_err().to_string(),
        "refused: the answer was not delivered: too-large (1600163 bytes plus its envelope, but the caller or its gateway accepts 1048576)"
    );
}
