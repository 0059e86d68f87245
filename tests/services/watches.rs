//! Watches (specification, 17.9).

use std::assert_matches;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{StreamExt as _, TryStreamExt as _};
use nacp::auth::{Admission, Wish};
use nacp::middleware::Incoming;
use nacp::service::{Client, Watch};
use nacp::stream::{StreamError, watched};
use nacp::{AppId, CallError, HandlerError, Handlers, JobContext, RequestError, Undelivered};
use nacp_link::Reason;
use serde::Serialize;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::feed::{Feed as _, FeedClient, Site, failed, feed, feed_with, secs, soon};
use crate::support::{Log, Out, UNLUCKY, Unlucky, ms};

fn state(watch: &Watch<u32, Unlucky>) -> (Option<u32>, bool) {
    (watch.latest(), watch.is_connected())
}

fn serving<T: Serialize + Send + Sync + 'static>(values: watch::Receiver<T>) -> Handlers {
    Handlers::default().job(
        "value",
        watched((values, async |values, _: JobContext, (): ()| {
            Out::Ok(values)
        })),
    )
}

async fn local<T: Serialize + Send + Sync + 'static>(values: watch::Receiver<T>) -> Watch<u32> {
    Client::local(serving(values))
        .await
        .unwrap()
        .watch("value", &())
}

#[tokio::test(start_paused = true)]
async fn recv_gives_the_current_value_and_then_the_newest_and_is_cancel_safe() {
    let (site, _server, _, client) = feed().await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    assert_eq!(soon(level.recv()).await, None);
    for n in 1..=3 {
        site.level.send_replace(n);
        sleep(ms(10)).await;
        assert_eq!(state(&level), (Some(n), true));
    }
    assert_eq!(level.next().await, Some(Ok(3)));
    assert_eq!(soon(level.recv()).await, None);
    drop(level);
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_unread_watch_is_current_after_each_kind_of_failure_on_each_route() {
    for (peer, is_any) in [
        ("server", false),
        ("server", true),
        ("gateway", false),
        ("gateway", true),
    ] {
        let site = Site::new();
        let _gateway = site
            .app("gateway")
            .gateway()
            .listen("gateway")
            .start()
            .await
            .unwrap();
        let serve = async || {
            let server = site.serve("server").await;
            server.connect("gateway@gateway").forever().unwrap();
            server
        };
        let app = site.dial("client", &[peer]).await;
        let client = if is_any {
            FeedClient::any(&app)
        } else {
            FeedClient::new(&app, "server")
        };
        let level = client.with_timeout(secs(10)).level();
        assert_eq!(state(&level), (None, false));
        let mut server = serve().await;
        sleep(secs(5)).await;
        for (n, outage) in [(1, 1), (2, 500), (3, 500), (4, 1), (5, 1), (6, 500), (7, 1)] {
            match n {
                1 | 2 => site.network.isolate("client"),
                3 => site.network.isolate("server"),
                4 => _ = server.drain(secs(60)).await,
                5 | 6 => server.terminate_now(),
                _ => _ = server.terminate().await,
            }
            site.level.send_replace(n);
            sleep(secs(outage)).await;
            assert_eq!(state(&level), (Some(n - 1), false), "{peer} {is_any}");
            site.network.heal("client");
            site.network.heal("server");
            if n > 3 {
                server = serve().await;
            }
            sleep(secs(10)).await;
            assert_eq!(state(&level), (Some(n), true), "{peer} {is_any}");
            assert_eq!(site.running().await, 1, "{peer} {is_any} {n}");
        }
        site.network.freeze("client");
        site.level.send_replace(8);
        sleep(secs(80)).await;
        assert_eq!(state(&level), (Some(8), true), "{peer} {is_any}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_can_watch_a_client_that_connects_later() {
    let site = Site::new();
    let server = site.serve("server").await;
    let mut level = FeedClient::new(&server, "agent").level();
    assert_eq!(soon(level.recv()).await, None);
    let agent = site.serve("agent").await;
    agent.connect("server@server").await.unwrap();
    assert_eq!(level.recv().await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_balanced_watch_leaves_an_unreachable_server_after_the_failover_delay() {
    let site = Site::new();
    let _a = site.serve("a").await;
    let mut level = FeedClient::any(&site.dial("client", &["a", "b"]).await).level();
    assert_eq!(level.recv().await, Ok(0));
    let _b = site.serve("b").await;
    site.network.isolate("a");
    site.level.send_replace(1);
    let began = Instant::now();
    assert_eq!((level.recv().await, began.elapsed().as_secs()), (Ok(1), 3));
    site.network.heal("a");
    sleep(secs(5)).await;
    assert_eq!(site.running().await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_no_watch_whether_it_is_open_opening_or_offline() {
    let (site, server, _, client) = feed().await;
    let absent = FeedClient::new(&site.dial("absent", &["server"]).await, "server");
    let (mut open, mut opening, mut offline) = (client.level(), client.stuck(), absent.level());
    assert_eq!((open.recv().await, offline.recv().await), (Ok(0), Ok(0)));
    assert_eq!(soon(opening.recv()).await, None);
    site.network.isolate("absent");
    site.level.send_replace(1);
    assert_eq!(site.running().await, 2);
    assert!(
        soon(server.drain(secs(600)))
            .await
            .is_some_and(|left| left.is_empty())
    );
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_absent_reader_is_sent_one_value_and_then_the_newest() {
    let (site, _server, app, _) = feed().await;
    let mut items = Client::new(&app, "server").download::<u32, Unlucky>("Feed.level", &json!({}));
    assert_eq!(items.recv().await, Ok(Some(0)));
    sleep(secs(1)).await;
    site.network.isolate("client");
    for n in 1..=100 {
        site.level.send_replace(n);
        sleep(ms(10)).await;
    }
    site.network.heal("client");
    assert_eq!(items.take(2).try_collect().await, Ok(vec![1, 100]));
}

#[tokio::test(start_paused = true)]
async fn a_caller_without_streams_gets_parts_and_a_reader_that_leaves_ends_the_handler() {
    let (site, _server, app, _) = feed().await;
    let request = || app.run("server", "Feed.level", &json!({}));
    let mut job = request().await.unwrap();
    let (_, mut output, _job) = request().open::<(), u32>().await.unwrap();
    assert_eq!(job.next().await.unwrap().decode(), Ok(0));
    assert_eq!(output.recv().await.unwrap(), Some(0));
    drop((job, output));
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn the_methods_own_error_ends_a_watch_that_reopens() {
    let (site, server, _, client) = feed().await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    server.terminate_now();
    site.level.send_replace(13);
    let _server = site.serve("server").await;
    assert_eq!(level.recv().await, Err(UNLUCKY));
    assert_eq!(
        (level.next().await, state(&level)),
        (None, (Some(0), false))
    );
}

#[tokio::test(start_paused = true)]
async fn a_revoked_permission_ends_a_watch() {
    static MAY: AtomicBool = AtomicBool::new(true);
    let rights = |_: &AppId, _: Wish<'_>| MAY.load(Ordering::SeqCst);
    let (site, server, _, client) = feed_with(|it| it.rights(rights)).await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    MAY.store(false, Ordering::SeqCst);
    server.revise_rights();
    for mut level in [level, client.level()] {
        assert_eq!(
            RequestError::from(level.recv().await.unwrap_err()).why(),
            Some("forbidden")
        );
    }
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_sender_ends_a_watch_after_its_last_value() {
    let (sender, values) = watch::channel(0);
    let mut value = local(values).await;
    assert_eq!(value.recv().await, Ok(0));
    sender.send_replace(1);
    drop(sender);
    sleep(secs(1)).await;
    assert_eq!(value.recv().await, Ok(1));
    assert_matches!(
        value.recv().await,
        Err(CallError::Stream(StreamError::Closed))
    );
    assert_eq!(value.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn a_value_of_another_type_is_an_error_and_the_watch_continues() {
    let (sender, values) = watch::channel(json!(1));
    let mut value = local(values).await;
    assert_eq!(value.recv().await, Ok(1));
    sender.send_replace(json!("x".repeat(1 << 20)));
    assert_matches!(
        value.recv().await,
        Err(CallError::Stream(StreamError::Decode(_)))
    );
    assert_eq!(value.latest(), Some(1));
    sender.send_replace(json!(2));
    assert_eq!(value.recv().await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_missing_method_is_an_error_only_before_the_first_value() {
    let (site, server, _, client) = feed().await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    server.terminate().await;
    let rolled_back = site.app("server").listen("server").start().await.unwrap();
    assert_matches!(
        client.level().recv().await,
        Err(CallError::Request(RequestError::NotFound(_)))
    );
    sleep(secs(60)).await;
    rolled_back
        .add_handlers(site.clone().into_handlers())
        .unwrap();
    assert_eq!(level.recv().await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_shed_watch_reopens_with_backoff_and_its_timeout_names_the_refusal() {
    let log = Log::default();
    let seen = log.clone();
    let shed = move |request: Incoming| {
        seen.push("opened");
        std::future::ready(Err(request.shed("busy")))
    };
    let (_, _server, _, client) = feed_with(|it| it.wrap(shed)).await;
    let error = client.level().timeout(ms(1540)).recv().await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "the request timed out; its last refusal was: busy"
    );
    // Four delays take at most 1,500 ms, and five at least 1,550 ms.
    assert_eq!(log.take().await.len(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_keeps_trying_outlasts_refusals_but_not_a_permanent_error() {
    let (refusal, present) = watch::channel(Some(HandlerError::rejected("expired token")));
    let check = move |request: Incoming| {
        let refusal = present.borrow().clone();
        async move {
            match refusal {
                Some(error) => Err(error),
                None => request.proceed().await,
            }
        }
    };
    let (_, _server, _, client) = feed_with(|it| it.wrap(check)).await;
    let mut level = client.level().keep_trying();
    assert_eq!(level.latest(), None);
    let error = client.level().recv().await.unwrap_err();
    assert_eq!(error.to_string(), "refused: expired token");
    sleep(secs(600)).await;
    refusal.send_replace(None);
    assert_eq!(tokio::time::timeout(secs(6), level.recv()).await, Ok(Ok(0)));

    refusal.send_replace(Some(HandlerError::permanent("banned")));
    let error = client.level().keep_trying().recv().await.unwrap_err();
    assert_eq!(error.to_string(), "failed: banned");
}

#[tokio::test(start_paused = true)]
async fn a_watch_of_any_server_tries_each_in_turn_whatever_their_load() {
    let site = Site::new();
    let broken = Site {
        level: watch::Sender::new(13),
        ..site.clone()
    };
    let _healthy = site.serve("c").await;
    let app = site.dial("client", &["a", "b", "c"]).await;
    let client = FeedClient::any(&app);
    let mut first = client.level();
    assert_eq!(first.recv().await, Ok(0));
    let _broken = (broken.serve("a").await, broken.serve("b").await);
    sleep(secs(10)).await;
    // Two delays take at most 300 ms, and three at least 350 ms.
    let mut second = client.level().keep_trying().timeout(ms(340));
    assert_eq!(second.recv().await, Ok(0));

    site.level.send_replace(13);
    let mut third = client.level().keep_trying();
    assert_eq!(third.latest(), None);
    sleep(secs(60)).await;
    site.level.send_replace(1);
    sleep(secs(15)).await;
    assert_eq!(soon(third.recv()).await, Some(Ok(1)));
}

#[tokio::test(start_paused = true)]
async fn keep_trying_applies_to_an_open_watch_and_to_its_clones() {
    let (site, server, _, client) = feed().await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    let _clone = level.clone().keep_trying();
    server.terminate().await;
    site.level.send_replace(13);
    let _successor = site.serve("server").await;
    sleep(secs(60)).await;
    site.level.send_replace(1);
    assert_eq!(level.recv().await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_timeout_before_the_first_value_says_why() {
    let (site, server, _, client) = feed().await;
    let client = client.with_timeout(secs(1));
    assert_eq!(client.stuck().recv().await, failed(RequestError::TimedOut));
    assert_eq!(
        (
            site.running().await,
            server.jobs("server").await.unwrap().len()
        ),
        (0, 0)
    );
    let mut unknown = FeedClient::new(&server, "nobody").level().timeout(secs(1));
    assert_eq!(
        unknown.recv().await,
        failed(RequestError::UnknownApp(AppId::new("nobody").unwrap()))
    );
    server.terminate().await;
    assert_eq!(
        client.level().recv().await,
        failed(RequestError::Unreachable(
            "`server` has not come online".into()
        ))
    );
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_or_a_termination_ends_a_watch() {
    let (_, _server, app, client) = feed().await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    app.disconnect("server").await.unwrap();
    assert_eq!(
        level.recv().await,
        failed(RequestError::Gone(Undelivered::PeerGone))
    );
    let mut level = client.level();
    assert_eq!(soon(level.recv()).await, None);
    app.terminate().await;
    assert_eq!(
        level.recv().await,
        failed(RequestError::Undelivered(Undelivered::Terminated))
    );
}

#[tokio::test(start_paused = true)]
async fn a_watch_does_not_pass_to_another_principal() {
    static USER: Mutex<&str> = Mutex::new("first");
    let policy = async |_| {
        Admission::admit()
            .principal(*USER.lock().unwrap())
            .verified_id()
    };
    let (site, server, app, _) = feed_with(|it| it.policy_with(policy)).await;
    app.add_handlers(site.clone().into_handlers()).unwrap();
    let mut level = FeedClient::new(&server, "client").level();
    assert_eq!(level.recv().await, Ok(0));
    *USER.lock().unwrap() = "second";
    site.network.isolate("client");
    site.network.heal("client");
    assert_eq!(
        level.recv().await,
        failed(RequestError::Gone(Undelivered::PeerGone))
    );
}

#[tokio::test(start_paused = true)]
async fn a_sequential_watch_holds_up_the_next_only_until_its_method_returns() {
    let (_sender, values) = watch::channel(7);
    let client = Client::local(serving(values).sequential()).await.unwrap();
    let mut watches =
        Vec::from_iter((0..300).map(|_| client.watch::<u32, HandlerError>("value", &())));
    for value in &mut watches {
        assert_eq!(soon(value.recv()).await, Some(Ok(7)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_ends_when_its_app_gives_up_reconnecting() {
    let (site, server, ..) = feed().await;
    let app = site.app("once").start().await.unwrap();
    let mut level = FeedClient::new(&app, app.connect("server@server").await.unwrap()).level();
    assert_eq!(level.recv().await, Ok(0));
    server.terminate().await;
    let _server = site
        .server("server")
        .policy_with(async |_| Admission::refuse())
        .start()
        .await
        .unwrap();
    sleep(secs(30)).await;
    assert_eq!(
        soon(level.recv()).await,
        Some(failed(RequestError::Gone(Undelivered::PeerGone)))
    );
}

#[tokio::test(start_paused = true)]
async fn clones_share_one_stream_and_each_gets_the_values_and_the_end() {
    let (site, _server, app, client) = feed().await;
    let mut level = client.level();
    assert_eq!(level.recv().await, Ok(0));
    let readers = [level.clone(), level].map(|it| tokio::spawn(it.collect::<Vec<_>>()));
    assert_eq!(site.running().await, 1);
    site.level.send_replace(1);
    sleep(secs(1)).await;
    app.disconnect("server").await.unwrap();
    let all = [
        Ok(0),
        Ok(1),
        failed(RequestError::Gone(Undelivered::PeerGone)),
    ];
    for (skipped, reader) in readers.into_iter().enumerate() {
        assert_eq!(reader.await.unwrap(), all[skipped..]);
    }
}

#[tokio::test(start_paused = true)]
async fn opening_before_the_connection_and_dropping_reports_no_error() {
    let site = Site::new();
    let app = site.dial("client", &["server"]).await;
    let client = FeedClient::new(&app, "server");
    let mut level = client.level();
    assert_eq!(soon(level.recv()).await, None);
    let server = site.serve("server").await;
    assert_eq!(level.recv().await, Ok(0));
    drop((level, client.events().start().await.unwrap()));
    assert_eq!(site.running().await, 0);
    assert_eq!(app.totals().count_of(Reason::NoRoute), 0);
    assert_eq!(server.totals().count_of(Reason::NoEventProcessor), 0);
}

#[tokio::test(start_paused = true)]
async fn a_sender_that_is_dropped_just_before_its_app_ends_no_watch() {
    let site = Site::new();
    let mut value = Client::new(&site.dial("client", &["server"]).await, "server")
        .watch::<u32, HandlerError>("value", &());
    for n in 0..2 {
        let (sender, values) = watch::channel(n);
        let _server = site
            .server("server")
            .handlers(serving(values))
            .start()
            .await
            .unwrap();
        assert_eq!(value.recv().await, Ok(n));
        drop(sender);
        sleep(ms(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_does_not_wait_for_the_queued_watch_of_an_offline_client() {
    let (_sender, values) = watch::channel(7);
    let (site, server, app, _) = feed_with(|it| it.handlers(serving(values).at_most(1))).await;
    let [mut open, mut queued] =
        [(); 2].map(|()| Client::new(&app, "server").watch::<u32, HandlerError>("value", &()));
    assert_eq!(
        (open.recv().await, soon(queued.recv()).await),
        (Ok(7), None)
    );
    site.network.isolate("client");
    assert!(
        soon(server.drain(secs(600)))
            .await
            .is_some_and(|left| left.is_empty())
    );
}
