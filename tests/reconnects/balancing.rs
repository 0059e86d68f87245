//! Independent `any` clients, refusals, and the restart of a gateway or dispatcher (specification, 15.5).

use std::sync::{Arc, Mutex};
use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::middleware::Incoming;
use nacp::stream::Sender;
use nacp::{Builder, HandlerError, JobContext, NApp, Undelivered};
use nacp_test_support::network::{Interface, Network};
use tokio::time::{Instant, sleep};

type Out<T = ()> = Result<T, HandlerError>;

/// Each method reports the name of its server.
#[nacp::service]
trait Lab {
    async fn name(&self) -> Out<char>;
    async fn work(&self, ctx: JobContext, seconds: u64) -> Out<char>;
    async fn follow(&self, seconds: u64, output: Sender<char>) -> Out;
    #[nacp(at_most = 1)]
    async fn generate(&self, seconds: u64, output: Sender<char>) -> Out {
        self.follow(seconds, output).await
    }
}

impl Lab for char {
    async fn name(&self) -> Out<Self> {
        Ok(*self)
    }

    async fn work(&self, _: JobContext, seconds: u64) -> Out<Self> {
        sleep(secs(seconds)).await;
        Ok(*self)
    }

    async fn follow(&self, seconds: u64, mut output: Sender<char>) -> Out {
        output.send(*self).await?;
        sleep(secs(seconds)).await;
        Ok(())
    }
}

#[derive(Default)]
struct Site {
    network: Arc<Network>,
    /// Replaces the network, whose dials wait for a listener. These fail, so the reconnect backoff applies.
    memory: Option<MemoryTransport>,
    /// The server of each request that has reached middleware.
    seen: Arc<Mutex<Vec<char>>>,
}

impl Site {
    fn builder(&self, name: &str) -> Builder {
        let (network, app) = (Arc::clone(&self.network), name.to_owned());
        let builder = NApp::builder(name).listen(name);
        match &self.memory {
            Some(memory) => builder.transport(memory.clone()),
            None => builder.transport(Interface { network, app }),
        }
    }

    /// Starts a server for each letter. It refuses a request whose header `refuse` has that letter.
    async fn servers(&self, names: &str) -> Vec<NApp> {
        let mut servers = Vec::new();
        for name in names.chars() {
            let seen = Arc::clone(&self.seen);
            let handlers = name.into_handlers().wrap(move |request: Incoming| {
                seen.lock().unwrap().push(name);
                async move {
                    if request
                        .headers()
                        .get("refuse")
                        .is_some_and(|it| it.contains(name))
                    {
                        return Err(HandlerError::rejected("no tenant"));
                    }
                    request.proceed().await
                }
            });
            servers.push(
                self.builder(&name.to_string())
                    .handlers(handlers)
                    .start()
                    .await
                    .unwrap(),
            );
        }
        servers
    }

    async fn client(&self, name: &str, peers: &str) -> NApp {
        let app = self.builder(name).start().await.unwrap();
        for peer in peers.chars() {
            app.connect(format!("{peer}@{peer}")).await.unwrap();
        }
        app
    }

    fn take_seen(&self) -> String {
        let mut seen = std::mem::take(&mut *self.seen.lock().unwrap());
        seen.sort_unstable();
        String::from_iter(seen)
    }
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[tokio::test(start_paused = true)]
async fn a_request_fails_once_every_server_has_refused_it() {
    let site = Site::default();
    let _servers = site.servers("abc").await;
    let lab = LabClient::any(&site.client("client", "abc").await);
    let (refused, start) = (lab.clone().with_header("refuse", "abc"), Instant::now());
    let errors = [refused.name().await, refused.work(0).await];
    assert_eq!(
        errors.map(|it| it.unwrap_err().to_string()),
        ["refused: no tenant"; 2]
    );
    assert_eq!(site.take_seen(), "aabbcc");
    for _ in 0..3 {
        assert_eq!(lab.name().header("refuse", "ab").await, Ok('c'));
    }
    assert_eq!(start.elapsed(), Duration::ZERO);
    let errors = [
        refused.follow(0).recv().await.unwrap_err(),
        refused.work(0).key("k").await.unwrap_err(),
    ];
    assert_eq!(errors.map(|it| it.to_string()), ["refused: no tenant"; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_a_server_that_is_only_unavailable() {
    let site = Site::default();
    let server = site.servers("a").await.remove(0);
    let app = site.client("client", "a").await;
    let lab = LabClient::any(&app).with_timeout(secs(2));
    let mut open = LabClient::new(&app, "a").follow(10);
    open.recv().await.unwrap();
    let late = async {
        sleep(secs(1)).await;
        [
            lab.work(0).await.unwrap_err(),
            lab.follow(0).recv().await.unwrap_err(),
        ]
    };
    let (_, errors) = tokio::join!(server.drain(secs(20)), late);
    let text = "the request timed out; its last refusal was: the worker is shutting down and starts no more jobs";
    assert_eq!(errors.map(|it| it.to_string()), [text; 2]);
}

#[tokio::test(start_paused = true)]
async fn request_any_keeps_waiting_and_its_timeout_names_the_refusal() {
    let site = Site::default();
    let refuse = async |(): ()| Out::<()>::Err(HandlerError::rejected("busy"));
    let _server = site
        .builder("a")
        .ability("try", refuse)
        .start()
        .await
        .unwrap();
    let app = site.client("client", "a").await;
    let error = app
        .request_any::<()>("try", &())
        .timeout(secs(5))
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "the request timed out; its last refusal was: busy"
    );
    assert_eq!(
        (error.undelivered(), error.rejection()),
        (Some(Undelivered::Timeout), None)
    );
}

#[tokio::test(start_paused = true)]
async fn the_streams_of_many_clients_spread_over_the_servers() {
    let site = Site::default();
    let _servers = site.servers("abc").await;
    let mut open = Vec::new();
    for n in 0..150 {
        let mut stream =
            LabClient::any(&site.client(&format!("client{n}"), "abc").await).follow(60);
        stream.recv().await.unwrap();
        open.push(stream);
    }
    // Each app draws its own seed. The bound is six standard deviations below the mean.
    let seen = site.take_seen();
    assert!(
        "abc".chars().all(|it| seen.matches(it).count() >= 15),
        "{seen}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_client_takes_the_first_slot_that_any_server_has() {
    for _ in 0..10 {
        let site = Site::default();
        let _servers = site.servers("abc").await;
        let (start, mut open, mut began) = (Instant::now(), Vec::new(), Vec::new());
        for (n, seconds) in [60, 5, 60, 60].into_iter().enumerate() {
            let app = site.client(&format!("client{n}"), "abc").await;
            let mut stream = LabClient::any(&app).generate(seconds);
            stream.recv().await.unwrap();
            began.push(start.elapsed().as_secs());
            open.push(stream);
        }
        assert_eq!((began, site.take_seen().len()), (vec![0, 0, 0, 5], 4));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn the_restart_of_a_gateway_repeats_no_keyed_job() {
    for run in 0..60 {
        let site = Site::default();
        let gateway = site.builder("g").gateway().start().await.unwrap();
        let mut apps = site.servers("abcde").await;
        // A direct peer keeps the client from being alone during the outage.
        let _bystander = site.client("x", "").await;
        apps.push(site.client("client", "x").await);
        for app in &apps {
            app.connect("g@g").await.unwrap();
        }
        let lab = LabClient::any(&apps[5]);
        let jobs = (0..10).map(|n| lab.work(20).key(format!("k{n}")).into_future());
        let restart = async {
            sleep(secs(8)).await;
            if run % 2 == 0 {
                gateway.drain(secs(1)).await;
            } else {
                site.network.mute("g");
                site.network.isolate("g");
                gateway.terminate_now();
            }
            sleep(secs(5)).await;
            site.network.heal("g");
            site.builder("g").gateway().start().await.unwrap()
        };
        let (results, _gateway) = tokio::join!(futures_util::future::try_join_all(jobs), restart);
        assert_eq!(
            (results.unwrap().len(), site.take_seen().len()),
            (10, 10),
            "run {run}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn the_restart_of_a_dispatcher_that_its_workers_dial_repeats_no_keyed_job() {
    let submit = |dispatcher: &NApp| {
        let lab = LabClient::any(dispatcher);
        // Some finish during the outage.
        let jobs = (0..10).map(|n| lab.work(7 + 2 * n).key(format!("k{n}")).into_future());
        tokio::spawn(futures_util::future::try_join_all(jobs))
    };
    for run in 0..60 {
        let site = Site {
            memory: Some(MemoryTransport::new()),
            ..Site::default()
        };
        let dispatcher = site.builder("x").start().await.unwrap();
        let workers = site.servers("abcde").await;
        for worker in &workers {
            worker.connect("x@x").forever().unwrap();
        }
        submit(&dispatcher);
        sleep(secs(6)).await;
        assert_eq!(site.take_seen().len(), 10, "run {run}");
        if run % 2 == 0 {
            dispatcher.drain(secs(1)).await;
        } else {
            dispatcher.terminate_now();
        }
        sleep(secs(5)).await;
        let successor = site.builder("x").start().await.unwrap();
        submit(&successor).await.unwrap().unwrap();
        assert_eq!(site.take_seen(), "", "run {run}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_request_waits_the_failover_delay_for_a_server_that_is_reconnecting() {
    let site = Site::default();
    let _servers = site.servers("ab").await;
    let lab = LabClient::any(&site.client("client", "ab").await).with_header("refuse", "a");
    assert_eq!(lab.name().await, Ok('b'));
    let outage = async {
        site.network.isolate("b");
        sleep(Duration::from_millis(500)).await;
        site.network.heal("b");
    };
    let call = async || {
        sleep(Duration::from_millis(1)).await;
        lab.name().await
    };
    assert_eq!(tokio::join!(outage, call()).1, Ok('b'));

    sleep(secs(60)).await;
    site.network.isolate("b");
    let start = Instant::now();
    assert_eq!(call().await.unwrap_err().to_string(), "refused: no tenant");
    assert_eq!(start.elapsed().as_secs(), 3);
}
