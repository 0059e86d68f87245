//! Resumed downloads (specification, 17.10).

use std::assert_matches;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _};
use nacp::auth::{Admission, Applicant};
use nacp::middleware::Incoming;
use nacp::service::{Client, Resume, resume};
use nacp::stream::{Sender, StreamError};
use nacp::{
    Builder, CallError, HandlerError, Headers, JobContext, NApp, RequestError, Undelivered,
};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::feed::{FeedClient, Site, failed, secs, soon};
use crate::support::{Log, Out, UNLUCKY, Unlucky, ms, source};

#[nacp::service]
pub(crate) trait Numbers {
    /// Sends the numbers after `after`, as the site's level reaches them. It fails instead of sending 13.
    #[nacp(resumable)]
    async fn count(
        &self,
        after: u32,
        to: u32,
        output: Sender<u32>,
    ) -> Result<(), CallError<Unlucky>>;

    /// Sends 1, and returns at the news of a shutdown.
    #[nacp(resumable)]
    async fn hasty(&self, ctx: JobContext, mut output: Sender<u32>) -> Out {
        output.send(1).await?;
        ctx.draining().await;
        Ok(())
    }
}

impl Numbers for Site {
    async fn count(
        &self,
        after: u32,
        to: u32,
        mut output: Sender<u32>,
    ) -> Result<(), CallError<Unlucky>> {
        let mut level = self.level.subscribe();
        for n in after + 1..=to {
            level.wait_for(|it| *it >= n).await.unwrap();
            if n == 13 {
                return Err(UNLUCKY);
            }
            output.send(n).await?;
        }
        Ok(())
    }
}

pub(crate) fn server(site: &Site, name: &str) -> Builder {
    site.server(name)
        .handlers(Numbers::into_handlers(site.clone()))
}

async fn serve(site: &Site, name: &str) -> NApp {
    server(site, name).start().await.unwrap()
}

async fn numbers() -> (Site, NApp, NApp, NumbersClient) {
    let site = Site::new();
    let (server, app) = (
        serve(&site, "server").await,
        site.dial("client", &["server"]).await,
    );
    let client = NumbersClient::new(&app, "server");
    site.level.send_replace(1);
    (site, server, app, client)
}

pub(crate) fn count(client: &NumbersClient, to: u32) -> Resume<'_, u32, CallError<Unlucky>> {
    resume(move |last| client.count(last.unwrap_or(0), to))
}

#[tokio::test(start_paused = true)]
async fn each_item_arrives_once_through_each_kind_of_failure_on_each_route() {
    for (peer, is_any) in [
        ("server", false),
        ("server", true),
        ("gateway", false),
        ("gateway", true),
    ] {
        let site = Site::new();
        let gateway = site.app("gateway").gateway().listen("gateway");
        let _gateway = gateway.start().await.unwrap();
        let serve = async || {
            let server = serve(&site, "server").await;
            server.connect("gateway@gateway").forever().unwrap();
            server
        };
        let app = site.dial("client", &[peer]).await;
        let client = match is_any {
            true => NumbersClient::any(&app),
            false => NumbersClient::new(&app, "server"),
        };
        let reading = tokio::spawn(async move { count(&client, 8).try_collect().await });
        let mut server = serve().await;
        sleep(secs(5)).await;
        for (n, outage) in [(1, 1), (2, 500), (3, 500), (4, 1), (5, 1), (6, 500), (7, 1)] {
            match n {
                1 | 2 => site.network.isolate("client"),
                3 => site.network.isolate("server"),
                4 => assert!(
                    soon(server.drain(secs(60)))
                        .await
                        .is_some_and(|left| left.is_empty())
                ),
                5 | 6 => server.terminate_now(),
                _ => _ = server.terminate().await,
            }
            site.level.send_replace(n);
            sleep(secs(outage)).await;
            site.network.heal("client");
            site.network.heal("server");
            if n > 3 {
                server = serve().await;
            }
            sleep(secs(10)).await;
            assert_eq!(site.running().await, 1, "{peer} {is_any} {n}");
        }
        site.level.send_replace(8);
        let all: Result<Vec<_>, _> = reading.await.unwrap();
        assert_eq!(all, Ok(Vec::from_iter(1..=8)), "{peer} {is_any}");
        assert_eq!(site.running().await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_cursor_is_the_last_item_taken_and_recv_is_cancel_safe() {
    let (site, server, _app, client) = numbers().await;
    let cursors = Mutex::new(Vec::new());
    let mut items = resume(|last| {
        cursors.lock().unwrap().push(last);
        client.count(last.unwrap_or(0), 5)
    });
    assert_eq!(items.recv().await, Ok(Some(1)));
    site.level.send_replace(3);
    sleep(secs(1)).await;
    server.terminate_now();
    sleep(secs(300)).await;
    assert_eq!(site.running().await, 0);
    assert_eq!(items.recv().await, Ok(Some(2)));
    assert_eq!(items.recv().await, Ok(Some(3)));
    assert_eq!(soon(items.recv()).await, None);
    let _server = serve(&site, "server").await;
    site.level.send_replace(5);
    assert_eq!(items.try_collect().await, Ok(vec![4, 5]));
    assert_eq!(*cursors.lock().unwrap(), [None, Some(3)]);
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_stops_reading_stops_the_method() {
    static SENT: AtomicU32 = AtomicU32::new(0);
    async fn flood(_: JobContext, (): (), mut output: Sender<String>) -> Out {
        loop {
            output.send("x".repeat(10_000)).await?;
            SENT.fetch_add(1, Ordering::SeqCst);
        }
    }
    let handlers = nacp::Handlers::default().job("flood", flood).resumable();
    let client = Client::local(handlers).await.unwrap();
    let mut items = resume(|_| client.download::<String, HandlerError>("flood", &()));
    items.recv().await.unwrap();
    sleep(secs(1)).await;
    let sent = SENT.load(Ordering::SeqCst);
    sleep(secs(60)).await;
    assert_eq!(SENT.load(Ordering::SeqCst), sent);
}

#[tokio::test(start_paused = true)]
async fn the_retained_item_leaves_room_for_others_of_the_largest_size() {
    const SIZE: usize = 1_000_000;
    async fn large(_: JobContext, (): (), mut output: Sender<Bytes>) -> Out {
        for _ in 0..5 {
            output.send(vec![7; SIZE].into()).await?;
        }
        Ok(())
    }
    let site = Site::new();
    let _server = site
        .server("server")
        .job("large", large)
        .start()
        .await
        .unwrap();
    let app = site.app("client").config(|it| it.memory_max(8 << 20));
    let app = app.start().await.unwrap();
    let client = Client::new(&app, app.connect("server@server").await.unwrap());
    let sizes = (0..12).map(|_| {
        let items = resume(|_| client.download::<Bytes, HandlerError>("large", &()));
        items.map_ok(|it| it.len()).try_collect::<Vec<_>>()
    });
    let sizes = tokio::time::timeout(secs(60), try_join_all(sizes)).await;
    assert_eq!(sizes, Ok(Ok(vec![vec![SIZE; 5]; 12])));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_is_never_the_end_of_a_resumable_method() {
    for is_drain in [true, false] {
        let (site, server, app, client) = numbers().await;
        // A released job that its worker has not confirmed delays the unregister of a termination.
        let _silent = site.serve("silent").await;
        server.connect("silent@silent").await.unwrap();
        site.network.freeze("silent");
        let job = server.run("silent", "Feed.job", &json!({"seconds": 1}));
        drop(job.key("unconfirmed").await.unwrap());
        app.wait_online(server.app_id()).await.unwrap();

        let mut plain = client.hasty();
        assert_eq!(plain.recv().await, Ok(Some(1)));
        match is_drain {
            true => _ = server.drain(secs(60)).await,
            false => _ = server.terminate().await,
        }
        assert_eq!(
            plain.recv().await.unwrap_err().to_string(),
            "refused: the server is shutting down: open the stream again"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_no_resumable_download_even_if_it_is_unread_or_offline() {
    let (site, server, _app, client) = numbers().await;
    let absent = NumbersClient::new(&site.dial("absent", &["server"]).await, "server");
    let (mut unread, mut offline) = (count(&client, 9), count(&absent, 9));
    assert_eq!(unread.recv().await, Ok(Some(1)));
    assert_eq!(offline.recv().await, Ok(Some(1)));
    site.network.isolate("absent");
    site.level.send_replace(5);
    assert_eq!(site.running().await, 2);
    assert!(
        soon(server.drain(secs(600)))
            .await
            .is_some_and(|left| left.is_empty())
    );
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_balanced_download_leaves_an_unreachable_server_after_the_failover_delay() {
    let site = Site::new();
    let _a = serve(&site, "a").await;
    let client = NumbersClient::any(&site.dial("client", &["a", "b"]).await);
    let mut items = count(&client, 2);
    site.level.send_replace(1);
    assert_eq!(items.recv().await, Ok(Some(1)));
    let _b = serve(&site, "b").await;
    site.network.isolate("a");
    site.level.send_replace(2);
    let began = Instant::now();
    assert_eq!(items.try_collect().await, Ok(vec![2]));
    assert_eq!(began.elapsed().as_secs(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_methods_own_error_follows_its_items_and_ends_it() {
    let (site, _server, _app, client) = numbers().await;
    site.level.send_replace(20);
    let items = resume(|last| client.count(last.unwrap_or(11), 20));
    assert_eq!(items.collect::<Vec<_>>().await, [Ok(12), Err(UNLUCKY)]);
}

#[tokio::test(start_paused = true)]
async fn an_item_of_another_type_ends_it() {
    let (site, _server, app, _) = numbers().await;
    let client = Client::new(&app, "server");
    let argument = json!({"after": 0, "to": 5});
    let mut items = resume(|_| client.download::<bool, Unlucky>("Numbers.count", &argument));
    let error = items.recv().await.unwrap_err();
    assert_matches!(error, CallError::Stream(StreamError::Decode(_)));
    assert_eq!((items.recv().await, site.running().await), (Ok(None), 0));
}

#[tokio::test(start_paused = true)]
async fn dropping_it_ends_the_method() {
    let (site, _server, _app, client) = numbers().await;
    let mut items = count(&client, 5);
    assert_eq!((items.recv().await, site.running().await), (Ok(Some(1)), 1));
    drop(items);
    assert_eq!(site.running().await, 0);
}

#[tokio::test(start_paused = true)]
async fn the_first_timeout_limits_the_whole() {
    for returns in [true, false] {
        let (site, server, _app, client) = numbers().await;
        let (client, began) = (client.with_timeout(secs(30)), Instant::now());
        let mut items = count(&client, 5);
        assert_eq!(items.recv().await, Ok(Some(1)));
        sleep(secs(20)).await;
        server.drain(secs(60)).await;
        let _server = match returns {
            true => Some(serve(&site, "server").await),
            false => None,
        };
        let error = RequestError::from(items.recv().await.unwrap_err());
        let is_unreachable = matches!(error, RequestError::Unreachable(_));
        assert_eq!(error == RequestError::TimedOut, returns, "{error}");
        assert_eq!((is_unreachable, began.elapsed().as_secs()), (!returns, 30));
    }
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_or_termination_ends_it_even_between_two_polls() {
    for reason in [Undelivered::PeerGone, Undelivered::Terminated] {
        let (site, server, app, client) = numbers().await;
        let mut items = count(&client, 5);
        assert_eq!(items.recv().await, Ok(Some(1)));
        server.drain(secs(60)).await;
        let pending = tokio::time::timeout(ms(1), items.recv()).await;
        assert!(pending.is_err());
        let _server = serve(&site, "server").await;
        if reason == Undelivered::PeerGone {
            app.disconnect("server").await.unwrap();
            app.connect("server@server").await.unwrap();
        } else {
            app.terminate().await;
        }
        sleep(secs(10)).await;
        assert_eq!(items.recv().await, failed(reason.into()));
        assert_eq!((items.recv().await, site.running().await), (Ok(None), 0));
    }
}

#[tokio::test(start_paused = true)]
async fn it_never_continues_as_another_user() {
    let site = Site::new();
    let serve = async || {
        let admit = async |it: Applicant| {
            Admission::admit().principal(it.auth.unwrap().decode::<String>().unwrap())
        };
        let server = server(&site, "server").policy_with(admit);
        server.start().await.unwrap()
    };
    let (server, (cookie, current)) = (serve().await, watch::channel("ann"));
    let credential = move || std::future::ready(std::io::Result::Ok(*current.borrow()));
    let app = site
        .app("page")
        .auth_with(credential)
        .start()
        .await
        .unwrap();
    app.connect("server@server").forever().unwrap();
    let client = NumbersClient::new(&app, "server");
    let mut items = count(&client, 5);
    site.level.send_replace(1);
    assert_eq!(items.recv().await, Ok(Some(1)));
    server.drain(secs(60)).await;
    let _server = serve().await;
    cookie.send_replace("bob");
    app.reauthenticate();
    site.level.send_replace(2);
    sleep(secs(10)).await;
    assert_eq!(items.recv().await, failed(Undelivered::UserChanged.into()));
}

#[tokio::test(start_paused = true)]
async fn a_token_that_has_expired_in_an_outage_is_renewed_but_a_slow_failure_is_final() {
    let (site, began, log) = (Site::new(), Instant::now(), Log::default());
    let app = site.dial("client", &["server"]).await;
    let token = move || {
        let issued = began.elapsed().as_secs().to_string();
        std::future::ready(std::io::Result::Ok(Headers::from([("t".into(), issued)])))
    };
    let client = NumbersClient::new(&app, "server").with_headers_from(token);
    let mut items = resume(|_| client.count(12, 13));
    assert_eq!(soon(items.recv()).await, None);
    sleep(secs(59)).await;
    let seen = log.clone();
    let check = move |request: Incoming| {
        let is_fresh = request.headers()["t"] != "0";
        seen.push(is_fresh);
        async move {
            match is_fresh {
                true => request.proceed().await,
                false => Err(HandlerError::rejected("expired")),
            }
        }
    };
    let _server = server(&site, "server").wrap(check).start().await.unwrap();
    let level = site.level.clone();
    tokio::spawn(async move {
        sleep(secs(30)).await;
        level.send_replace(13);
    });
    assert_eq!(items.recv().await, Err(UNLUCKY));
    assert_eq!(log.take().await, ["false", "true"]);
}

#[tokio::test(start_paused = true)]
async fn a_download_with_input_or_one_that_has_started_is_refused() {
    let (_site, _server, app, _) = numbers().await;
    let duplex = crate::support::NumbersClient::new(&app, "server");
    let mut started = FeedClient::new(&app, "server").quiet().start().await.ok();
    let errors = [
        resume(|_| duplex.echo(source(1..2)))
            .recv()
            .await
            .unwrap_err()
            .to_string(),
        resume(|_| started.take().unwrap())
            .recv()
            .await
            .unwrap_err()
            .to_string(),
    ];
    let refusal = "refused: `resume` needs a download that has no input and has not been started";
    assert_eq!(errors, [refusal; 2]);
}
