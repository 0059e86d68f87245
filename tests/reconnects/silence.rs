//! Connections that go silent (specification, 4.7.6, 4.7.7 and 17.4.6).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use nacp::proto::MessageType;
use nacp::service::Source;
use nacp::stream::{Receiver, Sender};
use nacp::{Builder, HandlerError, NApp};
use nacp_test_support::network::{Interface, Network};
use tokio::time::{Instant, sleep};

type Out<T = ()> = Result<T, HandlerError>;

#[nacp::service]
trait Feed {
    /// Sends an item of `size` bytes after each pause.
    async fn download(&self, pauses: Vec<u64>, size: usize, mut output: Sender<String>) -> Out {
        for pause in pauses {
            sleep(ms(pause)).await;
            output.send("x".repeat(size)).await?;
        }
        Ok(())
    }

    async fn upload(&self, input: Receiver<u32>) -> Out<usize> {
        Ok(input.count().await)
    }

    async fn echo(&self, mut input: Receiver<u32>, mut output: Sender<u32>) -> Out {
        while let Some(n) = input.recv().await? {
            output.send(n).await?;
        }
        Ok(())
    }

    async fn whole(&self, size: usize) -> Out<String> {
        Ok("x".repeat(size))
    }

    async fn measure(&self, text: String) -> Out<usize> {
        Ok(text.len())
    }
}

struct Server;

impl Feed for Server {}

/// Who dials whom.
type Dials = &'static [(usize, usize)];

const NAMES: [&str; 3] = ["client", "server", "gateway"];
const DIRECT: Dials = &[(0, 1)];
const ROUTES: [Dials; 3] = [DIRECT, &[(1, 0)], &[(0, 2), (1, 2)]];

struct Site {
    network: Arc<Network>,
    apps: Vec<NApp>,
    feed: FeedClient,
}

impl Site {
    async fn new(dials: Dials) -> Self {
        let (network, mut apps) = (Arc::<Network>::default(), Vec::new());
        let roles: [fn(Builder) -> Builder; 3] = [
            |it| it,
            |it| it.handlers(Server.into_handlers()),
            Builder::gateway,
        ];
        for (name, role) in NAMES.into_iter().zip(roles) {
            let interface = Interface {
                network: Arc::clone(&network),
                app: name.into(),
            };
            apps.push(
                role(NApp::builder(name))
                    .transport(interface)
                    .listen(name)
                    .start()
                    .await
                    .unwrap(),
            );
        }
        for &(from, to) in dials {
            apps[from]
                .connect(format!("{0}@{0}", NAMES[to]))
                .forever()
                .unwrap();
            apps[from].wait_online(apps[to].app_id()).await.unwrap();
        }
        let feed = FeedClient::new(&apps[0], "server");
        Self {
            network,
            apps,
            feed,
        }
    }

    /// Has an app's connection discard everything after a second of `work`, and checks that it is redialled within 15 s.
    async fn assert_recovers(&self, app: &str, work: impl Future<Output = ()>) {
        let (start, before) = (Instant::now(), self.registers());
        tokio::join!(work, async {
            sleep(ms(1000)).await;
            self.network.freeze(app);
            sleep(ms(15_000)).await;
            assert_eq!(self.registers(), before + 1, "{app}");
        });
        // A gateway takes 2 s to find that the old connection is dead.
        assert!(start.elapsed() < ms(18_000), "{app}: {:?}", start.elapsed());
    }

    fn registers(&self) -> u64 {
        self.apps
            .iter()
            .map(|app| app.totals().sent_of(Some(MessageType::Register)))
            .sum()
    }

    async fn download(&self, pauses: &[u64], size: usize) {
        let items = self.feed.download(pauses.to_vec(), size);
        assert_eq!(items.map(Result::unwrap).count().await, pauses.len());
    }
}

fn ticks() -> impl Source<u32, Error = io::Error> {
    stream::iter(0..110)
        .then(async |n| {
            sleep(ms(10)).await;
            io::Result::Ok(n)
        })
        .boxed()
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[tokio::test(start_paused = true)]
async fn silence_during_a_stream_is_noticed_within_15_seconds() {
    for dials in ROUTES {
        for frozen in ["client", "server"] {
            for kind in ["download", "upload", "echo"] {
                let site = Site::new(dials).await;
                let work = async {
                    match kind {
                        "download" => site.download(&[10; 110], 1).await,
                        "upload" => assert_eq!(site.feed.upload(ticks()).await.unwrap(), 110),
                        _ => assert_eq!(
                            site.feed.echo(ticks()).map(Result::unwrap).count().await,
                            110
                        ),
                    }
                };
                site.assert_recovers(frozen, work).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn silence_during_a_large_response_is_noticed_within_15_seconds() {
    let site = Site::new(DIRECT).await;
    site.network.throttle("client", 500_000);
    let work = async { drop(site.feed.whole(1_000_000).await.unwrap()) };
    site.assert_recovers("client", work).await;
}

#[tokio::test(start_paused = true)]
async fn silence_under_an_argument_that_the_socket_does_not_take_is_noticed_within_15_seconds() {
    // The silence begins before the call, in the middle of it, and just before a periodic heartbeat.
    for (idle, sent) in [(100, 0), (100, 1000), (58_000, 1000)] {
        for dials in [DIRECT, ROUTES[2]] {
            let site = Site::new(dials).await;
            site.network.throttle("client", 500_000);
            sleep(ms(idle)).await;
            let before = site.registers();
            let call = site.feed.measure("x".repeat(2_000_000)).into_future();
            let silence = async {
                if sent > 0 {
                    sleep(ms(sent)).await;
                }
                site.network.stall("client");
                sleep(ms(15_000)).await;
                site.registers()
            };
            let outcome = tokio::join!(biased; silence, call);
            assert_eq!(outcome, (before + 1, Ok(2_000_000)), "{idle} {sent}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_argument_that_takes_minutes_keeps_its_connection() {
    for dials in ROUTES {
        let site = Site::new(dials).await;
        site.network.throttle("client", 4000);
        let before = site.registers();
        assert_eq!(site.feed.measure("x".repeat(600_000)).await, Ok(600_000));
        assert_eq!(site.registers(), before, "{dials:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_pause_of_a_transfer_costs_a_heartbeat() {
    let cases: [(&[u64], u64); 5] = [
        (&[], 0),
        (&[3000; 7], 0),
        (&[2000; 10], 0),
        (&[10, 10, 10, 20_000], 0),
        (&[10, 10, 10, 10, 20_000], 1),
    ];
    for (pauses, checks) in cases {
        let site = Site::new(DIRECT).await;
        sleep(ms(100)).await;
        let requests =
            || [0, 1].map(|it| site.apps[it].totals().sent_of(Some(MessageType::Request)));
        let [client, server] = requests();
        // The first periodic heartbeat follows after 30 s.
        tokio::join!(site.download(pauses, 1), sleep(ms(29_000)));
        assert_eq!(
            requests(),
            [client + 1 + checks, server + checks],
            "{pauses:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_link_stays_online() {
    for dials in ROUTES {
        let site = Site::new(dials).await;
        site.download(&[10; 5], 1).await;
        // The first flight takes 16 s, and a check's ACK waits behind it.
        site.network.throttle("client", 4000);

        let before = site.registers();
        site.download(&[10; 20], 10_000).await;
        assert_eq!(site.registers(), before, "{dials:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_of_network_replaces_only_a_dead_connection() {
    let site = Site::new(DIRECT).await;
    for registers in [1, 2] {
        site.apps[0].network_changed();
        sleep(ms(2200)).await;
        assert_eq!(
            site.apps[0].totals().sent_of(Some(MessageType::Register)),
            registers
        );
        site.network.freeze("client");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_of_network_does_not_wait_for_the_transfer_that_it_has_ended() {
    let site = Site::new(DIRECT).await;
    site.network.throttle("client", 500_000);
    let before = site.registers();
    let change = async {
        sleep(ms(1000)).await;
        site.network.freeze("client");
        site.apps[0].network_changed();
        sleep(ms(2200)).await;
        site.registers()
    };
    let (response, registers) = tokio::join!(site.feed.whole(1_000_000).into_future(), change);
    assert_eq!(
        (response.unwrap().len(), registers),
        (1_000_000, before + 1)
    );
}
