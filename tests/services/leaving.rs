//! A client that leaves a draining server (specification, 4.10).

use std::io::ErrorKind;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use futures_util::future::join_all;
use nacp::connection::{Channel, Listener, Reconnect, Stages, Target, Transport, TransportError};
use nacp::monitor::{Cause, LinkState};
use nacp::{Builder, Connect, NApp};
use nacp_test_support::network::Interface;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::feed::{DAY, Feed, FeedClient, Site, secs, soon};
use crate::resuming::{Numbers, NumbersClient, count};
use crate::support::{Log, ms};

/// A backend at which a dial fails at once. At any other, it waits for a listener.
const REFUSING: &str = "refusing";

/// Sends each new connection to the present backend, and notes when that was dialled.
#[derive(Debug, Clone)]
struct Proxy {
    interface: Arc<Interface>,
    backend: Arc<Mutex<&'static str>>,
    dials: Arc<Mutex<Vec<Instant>>>,
}

#[async_trait]
impl Transport for Proxy {
    async fn dial(&self, _: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        self.dials.lock().unwrap().push(Instant::now());
        let backend = *self.backend.lock().unwrap();
        if backend == REFUSING {
            return Err(TransportError::Io(ErrorKind::ConnectionRefused.into()));
        }
        self.interface.dial(&backend.parse().unwrap(), stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.interface.listen(address).await
    }
}

/// An old server whose drain another client prolongs, and its client behind a proxy.
struct Deploy {
    site: Site,
    proxy: Proxy,
    /// The address of the server that has started each request of the client.
    log: Log,
    old: NApp,
    app: NApp,
    feed: FeedClient,
    other: (NApp, nacp::Job),
}

fn server(site: &Site, log: &Log, address: &'static str) -> Builder {
    let (log, network) = (log.clone(), Arc::clone(&site.network));
    let app = address.to_owned();
    NApp::builder("server")
        .transport(Interface { network, app })
        .handlers(Feed::into_handlers(site.clone()))
        .handlers(Numbers::into_handlers(site.clone()))
        .wrap(move |request| {
            if request.caller().as_str() == "client" {
                log.push(address);
            }
            request.proceed()
        })
        .listen(address)
}

impl Deploy {
    async fn new() -> Self {
        Self::with(|it| it.leave_on_drain().forever().unwrap()).await
    }

    async fn reconnecting(reconnect: Reconnect, is_forever: bool) -> Self {
        Self::with(|it| match it.leave_on_drain().reconnect(reconnect) {
            it if is_forever => it.forever().unwrap(),
            it => drop(tokio::spawn(it.into_future())),
        })
        .await
    }

    async fn with(connect: impl FnOnce(Connect)) -> Self {
        let (site, log) = (Site::new(), Log::default());
        let old = server(&site, &log, "old").start().await.unwrap();
        let other = site.app("other").start().await.unwrap();
        other.connect("server@old").await.unwrap();
        let job = other.run("server", "Feed.job", &serde_json::json!({"seconds": DAY}));
        let (network, app) = (Arc::clone(&site.network), "client".to_owned());
        let proxy = Proxy {
            interface: Arc::new(Interface { network, app }),
            backend: Arc::new(Mutex::new("old")),
            dials: Arc::default(),
        };
        let app = NApp::builder("client").transport(proxy.clone());
        let app = app.handlers(Feed::into_handlers(site.clone()));
        let app = app.start().await.unwrap();
        connect(app.connect("server@proxy"));
        app.wait_online(old.app_id()).await.unwrap();
        let job = job.await.unwrap();
        site.level.send_replace(1);
        Self {
            feed: FeedClient::new(&app, "server"),
            site,
            proxy,
            log,
            old,
            app,
            other: (other, job),
        }
    }

    async fn drain(&self) -> JoinHandle<()> {
        sleep(secs(1)).await;
        let old = self.old.clone();
        let draining = tokio::spawn(async move { _ = old.drain(secs(DAY)).await });
        sleep(ms(1)).await;
        draining
    }

    async fn successor(&self) -> NApp {
        *self.proxy.backend.lock().unwrap() = "new";
        server(&self.site, &self.log, "new").start().await.unwrap()
    }

    fn redials(&self) -> usize {
        self.proxy.dials.lock().unwrap().len() - 1
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_a_download_and_a_subscription_move_to_the_successor_at_once() {
    let deploy = Deploy::new().await;
    let numbers = NumbersClient::new(&deploy.app, "server");
    let (mut level, mut items) = (deploy.feed.level(), count(&numbers, 2));
    let mut events = deploy.app.subscribe("server", "news").await.unwrap();
    assert_eq!(
        (level.recv().await, items.recv().await),
        (Ok(1), Ok(Some(1)))
    );
    let new = deploy.successor().await;
    deploy.drain().await;
    deploy.site.level.send_replace(2);
    assert_eq!(soon(items.recv()).await, Some(Ok(Some(2))));
    assert_eq!(soon(level.recv()).await, Some(Ok(2)));
    assert_eq!(new.emit("news", &7).unwrap(), 1);
    assert_eq!(events.next().await.unwrap().decode(), Ok(7));
    assert_eq!(deploy.log.take().await, ["old", "old", "new", "new"]);
    assert_eq!(deploy.redials(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_refused_job_runs_once_at_the_successor() {
    let deploy = Deploy::new().await;
    let _new = deploy.successor().await;
    deploy.drain().await;
    assert_eq!(deploy.redials(), 0);
    assert_eq!(soon(deploy.feed.job(0)).await, Some(Ok(())));
    assert_eq!(deploy.log.take().await, ["new"]);
}

#[tokio::test(start_paused = true)]
async fn a_client_stays_until_its_requests_in_both_directions_have_ended() {
    for is_outgoing in [true, false] {
        let deploy = Deploy::new().await;
        let (callback, mut level) = (FeedClient::new(&deploy.old, "client"), deploy.feed.level());
        // A watch that the client serves does not keep it.
        let mut served = callback.level();
        assert_eq!((level.recv().await, served.recv().await), (Ok(1), Ok(1)));
        let client = if is_outgoing { &deploy.feed } else { &callback };
        let call = tokio::spawn(client.call(30));
        let _new = deploy.successor().await;
        deploy.drain().await;
        sleep(secs(28)).await;
        assert_eq!(deploy.redials(), 0);
        assert_eq!(call.await.unwrap(), Ok(()));
        sleep(secs(1)).await;
        assert_eq!(deploy.redials(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_successor_it_redials_with_backoff_and_every_call_runs_once() {
    let deploy = Deploy::new().await;
    let (callback, level) = (FeedClient::new(&deploy.old, "client"), deploy.feed.level());
    assert_eq!(level.latest(), None);
    let mut events = deploy.app.subscribe("server", "news").await.unwrap();
    deploy.drain().await;
    // Many watches are refused far more often than the client may leave.
    let watches: Vec<_> = (0..50).map(|_| deploy.feed.level()).collect();
    assert!(watches.iter().all(|it| !it.is_connected()));
    deploy.log.take().await;
    for n in 0..100 {
        deploy.old.emit("news", &n).unwrap();
        assert_eq!(deploy.feed.call(0).timeout(ms(500)).await, Ok(()));
        assert_eq!(callback.call(0).timeout(ms(500)).await, Ok(()));
        assert_eq!(events.next().await.unwrap().decode(), Ok(n));
        sleep(ms(600)).await;
    }
    assert_eq!(deploy.log.take().await, ["old"; 100]);
    let dials = deploy.proxy.dials.lock().unwrap().clone();
    // Each dial follows its departure by up to 100 ms.
    let gaps = dials[1..].windows(2).map(|it| it[1] - it[0] + ms(100));
    for (gap, least) in gaps.zip([250, 500, 1000, 2000, 4000, 4000, 4000]) {
        assert!(gap >= ms(least), "{gap:?} {least}");
    }
    assert!(dials.len() > 8);
    let _new = deploy.successor().await;
    sleep(secs(20)).await;
    assert!(level.is_connected());
}

#[tokio::test(start_paused = true)]
async fn each_departure_redials_within_the_first_reconnect_delay() {
    // Without a reset, a connection would have to last 4 s to keep this delay from doubling.
    let reconnect = Reconnect::after(secs(2));
    for is_forever in [true, false] {
        let deploy = Deploy::reconnecting(reconnect, is_forever).await;
        let mut level = deploy.feed.level();
        assert_eq!(level.recv().await, Ok(1));
        let mut changes = deploy.app.watch_links();
        deploy.drain().await;
        let mut next = async |limit| timeout(limit, changes.next()).await.unwrap().unwrap();
        for _ in 0..20 {
            while next(secs(20)).await.cause != Cause::PeerDraining {}
            assert_eq!(next(ms(2001)).await.state, LinkState::Online);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failed_dials_after_a_departure_back_off() {
    for is_forever in [true, false] {
        let deploy = Deploy::reconnecting(Reconnect::default(), is_forever).await;
        let mut level = deploy.feed.level();
        assert_eq!(level.recv().await, Ok(1));
        *deploy.proxy.backend.lock().unwrap() = REFUSING;
        deploy.drain().await;
        sleep(secs(60)).await;
        // About 35 with delays of up to 4 s, and 1,200 if they stayed at 100 ms.
        let redials = deploy.redials();
        assert!((15..200).contains(&redials), "{redials}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_call_is_evicted_while_the_successor_is_awaited() {
    let deploy = Deploy::new().await;
    assert_eq!(deploy.feed.level().recv().await, Ok(1));
    let level = deploy.feed.level();
    assert_eq!(level.latest(), None);
    *deploy.proxy.backend.lock().unwrap() = "new";
    deploy.drain().await;
    deploy.log.take().await;
    let calls = tokio::spawn(join_all((0..3000).map(|_| deploy.feed.call(0))));
    sleep(secs(30)).await;
    let _new = deploy.successor().await;
    assert!(calls.await.unwrap().iter().all(Result::is_ok));
    sleep(secs(5)).await;
    assert_eq!(deploy.log.take().await, ["new"; 3001]);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_has_left_does_not_delay_the_drain() {
    let deploy = Deploy::new().await;
    let _new = deploy.successor().await;
    let draining = deploy.drain().await;
    assert_eq!(deploy.feed.job(0).await, Ok(()));
    deploy.other.1.abort().await.unwrap();
    assert!(soon(draining).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn only_a_client_that_has_the_option_and_reconnects_leaves() {
    let spawn = |it: Connect| drop(tokio::spawn(it.into_future()));
    let deploys = [
        (Deploy::with(|it| it.forever().unwrap()).await, 0),
        (
            Deploy::with(|it| spawn(it.leave_on_drain().reconnect(Reconnect::OFF))).await,
            0,
        ),
        (Deploy::with(|it| spawn(it.leave_on_drain())).await, 1),
    ];
    for (deploy, redials) in deploys {
        let mut level = deploy.feed.level();
        assert_eq!(level.recv().await, Ok(1));
        let _new = deploy.successor().await;
        deploy.drain().await;
        sleep(secs(20)).await;
        assert_eq!(
            (deploy.redials(), level.is_connected()),
            (redials, redials == 1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_does_not_leave_its_gateway() {
    let site = Site::new();
    let gateway = site.server("gateway").gateway().start().await.unwrap();
    let server = site.serve("server").await;
    server.connect("gateway@gateway").await.unwrap();
    let app = site.app("client").start().await.unwrap();
    app.connect("gateway@gateway")
        .leave_on_drain()
        .await
        .unwrap();
    let mut watches = ["gateway", "server"].map(|to| FeedClient::new(&app, to).level());
    for watch in &mut watches {
        assert_eq!(watch.recv().await, Ok(0));
    }
    let mut changes = app.watch_links();
    while soon(changes.next()).await.is_some() {}
    for peer in [&gateway, &server] {
        peer.finish_jobs(secs(1)).await;
    }
    assert!(watches.iter().all(|it| it.latest() == Some(0)));
    assert!(soon(changes.next()).await.is_none());
}
