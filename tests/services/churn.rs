//! Many clients open, drop and abandon streams and watches, through cuts and deploys.

use std::any::Any;
use std::sync::Arc;

use allocation_counter::measure;
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream;
use nacp::monitor::LinkState;
use nacp::service::Client;
use nacp::stream::watched;
use nacp::{HandlerError, JobContext, NApp};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::feed::{DAY, FeedClient, Site, feed, secs, soon};
use crate::support::{Out, ms};

const CLIENTS: u64 = 1000;
const SERVERS: [&str; 2] = ["a", "b"];

/// Returns the app unless it has died.
async fn churn(site: Site, app: NApp, seed: u64) -> Option<NApp> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |limit| random.next_u64() % limit;
    let (name, mut held) = (app.app_id().to_string(), Vec::<Box<dyn Any + Send>>::new());
    for _ in 0..8 {
        sleep(ms(below(5000))).await;
        let client = if below(2) == 0 {
            FeedClient::any(&app)
        } else {
            FeedClient::new(&app, "a")
        };
        let wait = ms(below(3));
        match below(40) {
            0..12 => {
                let mut level = client.level();
                _ = timeout(wait, level.recv()).await;
                held.push(Box::new(level));
            }
            12..20 => held.push(Box::new(timeout(wait, client.events().start()).await)),
            20..23 => {
                let mut queued = client.quiet().timeout(secs(below(20)));
                _ = timeout(wait, queued.recv()).await;
                held.push(Box::new(queued));
            }
            23..26 => {
                _ = timeout(
                    wait,
                    client.upload(stream::pending::<std::io::Result<u32>>()),
                )
                .await
            }
            26..34 => held.truncate(below(3) as usize),
            34..39 => {
                site.network.isolate(&name);
                held.truncate(below(6) as usize);
                sleep(secs([0, 1, 5, 130][below(4) as usize])).await;
                site.network.heal(&name);
            }
            _ => {
                app.terminate_now();
                return None;
            }
        }
    }
    Some(app)
}

async fn deploy(site: &Site, servers: &mut [NApp]) {
    for n in 0..20 {
        sleep(secs(1)).await;
        site.level.send_replace(100 + n);
        _ = site.events.send(n);
        // Both are early, so that the successors see most of the churn.
        if n == 3 {
            servers[0].drain(secs(1)).await;
            servers[0] = site.serve("a").await;
        } else if n == 6 {
            servers[1].terminate_now();
            servers[1] = site.serve("b").await;
        }
    }
}

async fn run() {
    let tasks = || Handle::current().metrics().num_alive_tasks() as u64;
    let site = Site::new();
    let mut servers = join_all(SERVERS.map(|name| site.serve(name))).await;
    let (of_servers, mut apps) = (tasks(), Vec::new());
    for n in 0..CLIENTS {
        apps.push(site.dial(&format!("client-{n}"), &SERVERS).await);
        sleep(ms(1)).await;
    }
    sleep(secs(1)).await;
    let of_client = (tasks() - of_servers) / CLIENTS;

    let churning = apps
        .into_iter()
        .zip(0..)
        .map(|(app, seed)| tokio::spawn(churn(site.clone(), app, seed)));
    let (apps, ()) = tokio::join!(join_all(churning), deploy(&site, &mut servers));
    let apps = Vec::from_iter(apps.into_iter().filter_map(Result::unwrap));
    sleep(secs(130)).await;

    assert_eq!(site.running().await, 0);
    assert_eq!(tasks(), of_servers + of_client * apps.len() as u64);
    for server in &servers {
        assert_eq!(
            (
                server.jobs(server.app_id()).await.unwrap().len(),
                server.links().len()
            ),
            (0, apps.len())
        );
        let mut limited = FeedClient::new(&apps[0], server.app_id())
            .quiet()
            .timeout(secs(1));
        assert_eq!(limited.recv().await, Ok(Some(0)));
    }
    sleep(secs(1)).await;
    for link in servers.iter().chain(&apps).flat_map(NApp::links) {
        assert_eq!(
            (link.state, link.calls, link.running),
            (LinkState::Online, 0, 0),
            "{link:?}"
        );
    }
    join_all(apps.iter().map(NApp::terminate)).await;
    sleep(secs(30)).await;
    assert_eq!(tasks(), of_servers);
    assert_eq!(
        Vec::from_iter(servers.iter().map(|it| it.info().memory)),
        [0, 0]
    );
}

fn paused_runtime() -> Runtime {
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
}

#[test]
#[ignore = "slow"]
fn a_thousand_clients_leave_no_task_slot_or_memory_behind() {
    let left = measure(|| paused_runtime().block_on(run())).bytes_current;
    // A thread keeps a few KiB of buffers for reuse. Any allocation for each client would exceed this.
    assert!(left < 16 * CLIENTS as i64, "{left} bytes");
}

/// The other test would miss what only the end of a link frees.
#[test]
#[ignore = "slow"]
fn a_lasting_link_does_not_grow_with_its_streams_and_watches() {
    const ROUNDS: i64 = 500;
    let runtime = paused_runtime();
    let (site, _server, app, named) = runtime.block_on(feed());
    let clients = [named, FeedClient::any(&app)];
    let rounds = async || {
        for client in clients.iter().cycle().take(ROUNDS as usize) {
            assert_eq!(client.level().recv().await, Ok(0));
            drop(client.events().timeout(secs(DAY)).start().await.unwrap());
            drop(client.job(DAY).start().await.unwrap());
            assert_eq!(site.running().await, 0);
        }
    };
    // These fill the deduplication windows.
    (0..3).for_each(|_| runtime.block_on(rounds()));
    let grown = measure(|| runtime.block_on(rounds())).bytes_current;
    assert!(grown < 8 * ROUNDS, "{grown} bytes");
}

/// Returns the most MiB on the heap while clients open watches of 1 MiB and read none of them.
fn unread_mib(clients: usize, watches: u8) -> u64 {
    let values = Arc::new(Vec::from_iter(
        (0..watches).map(|n| watch::Sender::new(Bytes::from(vec![n; 1 << 20]))),
    ));
    let subscribe =
        move |_: JobContext, n: usize| std::future::ready(Out::Ok(values[n].subscribe()));
    let (runtime, site, mut unread) = (paused_runtime(), Site::new(), Vec::new());
    let server = site
        .server("a")
        .memory_max(128 << 20)
        .job("value", watched(subscribe));
    let _server = runtime.block_on(server.start()).unwrap();
    let opening = async {
        for n in 0..clients {
            let client = Client::new(&site.dial(&format!("client-{n}"), &["a"]).await, "a");
            for n in 0..watches {
                unread.push((
                    n,
                    client
                        .download::<Bytes, HandlerError>("value", &n)
                        .start()
                        .await
                        .unwrap(),
                ));
            }
        }
        sleep(secs(1)).await;
    };
    let peak = measure(|| runtime.block_on(opening)).bytes_max;
    // Those that had to wait get their turn, whether the earlier ones are read or dropped.
    for (n, mut value) in unread.into_iter().step_by(3) {
        assert_eq!(
            runtime
                .block_on(soon(value.recv()))
                .unwrap()
                .unwrap()
                .unwrap()[0],
            n
        );
    }
    peak >> 20
}

#[test]
fn one_clients_watches_hold_a_bounded_part_of_the_memory() {
    let peak = unread_mib(1, 40);
    assert!(peak < 8, "{peak} MiB");
}

#[test]
fn the_watchers_of_a_large_value_share_one_copy() {
    let peak = unread_mib(40, 1);
    assert!(peak < 20, "{peak} MiB");
}
