//! What peers can put into the log, and how much. Each test has its own process, whose apps all write to one log.

use std::io::{self, Write};
use std::sync::Mutex;

use futures_util::{TryStreamExt as _, stream};
use nacp::monitor::{LinkState, RequestKind};
use nacp::service::{Client, Watch};
use nacp::{HandlerError, Payload};
use nacp_test_deployed::{Deployment, Line, Order, Receipt, Route, Sessions, on_both_routes};
use nacp_test_support::deadline::within;
use nacp_test_support::hand::{fresh_id, request};
use serde_json::json;

use super::isolation::passed_in_own_process;
use super::{id, scripted};

on_both_routes!(
    no_credential_header_or_payload_is_logged,
    a_value_that_cannot_be_decoded_is_not_logged,
);

static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

struct Log;

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LINES
            .lock()
            .unwrap()
            .push(String::from_utf8_lossy(line).into_owned());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn capture_every_level() {
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE);
    subscriber
        .without_time()
        .with_ansi(false)
        .with_writer(|| Log)
        .init();
}

fn lines_with(words: &[&str]) -> Vec<String> {
    let mut lines = LINES.lock().unwrap().clone();
    lines.retain(|line| words.iter().all(|word| line.contains(word)));
    lines
}

async fn no_credential_header_or_payload_is_logged(route: Route) {
    if passed_in_own_process() {
        return;
    }
    capture_every_level();
    let mut site = Deployment::start(route).await;
    let mut reports = site.gateway.as_ref().unwrap_or(&site.server).events();
    let ann = site.tab("ann/1").await;
    let shop = ann.shop.with_header("authorization", "private header");
    let mut order = Order::new(1);
    order.note = "private note".into();
    let input = || stream::iter([io::Result::Ok(Line::new(4))]);

    shop.quote(order.clone()).await.unwrap();
    shop.place(order.clone()).key("may").await.unwrap();
    shop.import(order.clone(), input()).await.unwrap();
    let confirmed: Vec<_> = shop
        .confirm(order.clone(), input())
        .try_collect()
        .await
        .unwrap();
    assert_eq!(confirmed, [Line::new(4)]);
    shop.stock(order.clone()).recv().await.unwrap();
    site.grants.set(id("user:ann"), Default::default());
    shop.place(order).await.unwrap_err();
    site.assert_bystanders_are_served().await;

    assert_ne!(lines_with(&["inbound", "ann/1"]), [""; 0]);
    for secret in ["token of", "private", "product"] {
        assert_eq!(lines_with(&[secret]), [""; 0]);
    }
    site.gateway
        .as_ref()
        .unwrap_or(&site.server)
        .terminate()
        .await;
    let mut shown = String::new();
    while let Some(report) = reports.next().await {
        shown += &format!("{report:?}");
    }
    assert!(
        shown.contains("ann/1") && !shown.contains(&Sessions::token("ann")),
        "{shown}"
    );
}

/// The error of a decoder quotes the value, which its sender may see.
async fn a_value_that_cannot_be_decoded_is_not_logged(route: Route) {
    const PIN: &str = "73519046";
    if passed_in_own_process() {
        return;
    }
    capture_every_level();
    let site = Deployment::start(route).await;
    let ann = site.tab("ann/1").await;
    let shop = Client::new(&ann.app, "shop");
    let number: u32 = PIN.parse().unwrap();
    let order = json!({"order": {"id": 1, "lines": [], "note": number, "is_slow": false}});
    let lines = stream::iter([io::Result::Ok(json!({"product": number}))]);
    let mut stock: Watch<Line> = shop.watch("Shop.stock", &order);
    let valid = json!({"order": Order::new(1)});

    let errors = [
        shop.request::<(), HandlerError>("Shop.quote", &order)
            .await
            .unwrap_err(),
        shop.job::<(), (), HandlerError>("Shop.place", &order)
            .await
            .unwrap_err(),
        shop.job::<(), (), HandlerError>("Shop.place", &order)
            .key("may")
            .await
            .unwrap_err(),
        shop.download::<(), HandlerError>("Shop.export", &order)
            .recv()
            .await
            .unwrap_err(),
        shop.upload::<_, (), HandlerError>("Shop.import", &valid, lines)
            .await
            .unwrap_err(),
        stock.recv().await.unwrap_err(),
    ];
    for error in errors {
        assert!(error.to_string().contains(PIN), "{error}");
    }
    assert_eq!(lines_with(&[PIN]), [""; 0]);
    assert_eq!(
        lines_with(&["job failed", "cannot read the argument"]).len(),
        4
    );
    assert_eq!(lines_with(&["job failed", "cannot read an item"]).len(), 1);
    assert_eq!(
        lines_with(&["a watch has ended", "cannot read the argument"]).len(),
        1
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_user_causes_at_most_a_hundred_warnings_through_a_gateway() {
    if passed_in_own_process() {
        return;
    }
    capture_every_level();
    let mut site = Deployment::start(Route::Gateway).await;
    let tab = site.tab("mallory/1").await;
    tab.shop.quote(Order::new(1)).await.unwrap();
    site.sessions.revoke("mallory");
    let mut changes = site.server.watch_links();
    tab.app.terminate_now();
    let change = within("the loss of the tab", changes.next()).await.unwrap();
    assert_eq!(
        (change.app, change.state),
        (id("mallory/1"), LinkState::Offline)
    );

    // The server has a link for only one of them.
    for app in ["mallory/1", "mallory/2"] {
        let mut hand = scripted(&site, app).await;
        for _ in 0..120 {
            hand.ack(fresh_id());
            hand.tell(request(RequestKind::Ability, "Shop.quote", Payload::null()));
        }
        // The gateway has relayed all of them when it responds.
        hand.node = id("gateway");
        assert!(hand.is_answered().await);
    }
    site.assert_bystanders_are_served().await;
    assert_eq!(lines_with(&["WARN", "from=mallory/", "to=shop"]).len(), 100);
    assert_eq!(
        site.store.started(),
        [Receipt::new("mallory", 1), Receipt::new("idler", 0)]
    );
}
