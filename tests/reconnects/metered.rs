//! `Builder::metered`, and what an app spends while its server is down.

use std::assert_matches;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::monitor::LinkState;
use nacp::{Builder, ConnectError, HandlerError, NApp, RequestError};
use nacp_test_support::network::{Interface, Network};
use tokio::time::{Instant, sleep};

const MINUTE: Duration = Duration::from_secs(60);

#[nacp::service]
trait Valve {
    async fn close(&self) -> Result<(), HandlerError> {
        Ok(())
    }
}

struct Device;

impl Valve for Device {}

type Tune = fn(Builder) -> Builder;

async fn start(network: &Arc<Network>, name: &str, tune: Tune) -> NApp {
    let interface = Interface {
        network: Arc::clone(network),
        app: name.into(),
    };
    let app = NApp::builder(name).transport(interface).listen(name);
    let app = tune(app.handlers(Device.into_handlers()));
    app.start().await.unwrap()
}

/// Sends a command on a connection that has died unnoticed, so that the server's reset is lost too. Returns the seconds that it took.
async fn command_in_outage(tune: Tune) -> Result<u64, RequestError> {
    let network = Arc::default();
    let server = start(&network, "server", tune).await;
    let device = start(&network, "device", tune).await;
    device.connect("server@server").forever().unwrap();
    sleep(Duration::from_secs(5)).await;
    network.freeze("device");
    let began = Instant::now();
    ValveClient::new(&server, "device").close().await?;
    Ok(began.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn a_command_waits_until_an_idle_device_has_noticed_its_outage() {
    // Its heartbeat is due at 562.5 s, and times out a minute later.
    assert_eq!(command_in_outage(Builder::metered).await.unwrap(), 617);
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_beyond_the_grace_period_fails_the_start() {
    let builder = NApp::builder("device")
        .metered()
        .reconnect_grace(7 * MINUTE);
    let error = builder.start().await.unwrap_err();
    let expected = "Config(ShortGrace { heartbeat_interval: 600s, reconnect_grace: 420s })";
    assert_eq!(format!("{error:?}"), expected);
}

#[tokio::test(start_paused = true)]
async fn a_credential_function_has_the_longer_connect_timeout() {
    let slow: Tune = |it| {
        it.metered().auth_with(|| async {
            sleep(MINUTE / 2).await;
            io::Result::Ok("token")
        })
    };
    let network = Arc::default();
    let _server = start(&network, "server", |it| it).await;
    let device = start(&network, "device", slow).await;
    device.connect("server@server").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_long_connect_timeout_alone_gives_a_credential_function_ten_seconds() {
    let hanging: Tune = |it| {
        it.config(|config| config.connect_timeout(5 * MINUTE))
            .auth_with(std::future::pending::<io::Result<&str>>)
    };
    let device = start(&Arc::default(), "device", hanging).await;
    let began = Instant::now();
    let error = device.connect("server@server").await.unwrap_err();
    assert_matches!(error, ConnectError::Credential { .. }, "{error}");
    assert_eq!(began.elapsed(), Duration::from_secs(10));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_down_is_dialled_about_once_a_minute() {
    for is_forever in [true, false] {
        let dials = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&dials);
        let count =
            move || std::future::ready(io::Result::Ok(counter.fetch_add(1, Ordering::Relaxed)));
        let device = NApp::builder("device").transport(MemoryTransport::new());
        let device = device.metered().auth_with(count).start().await.unwrap();
        let connect = device.connect("server@nowhere");
        if is_forever {
            connect.forever().unwrap();
        } else {
            tokio::spawn(connect.keep_trying().into_future());
        }
        sleep(1000 * MINUTE).await;
        // The delays are random. These bounds are over eight standard deviations from the mean.
        let dials = dials.load(Ordering::Relaxed);
        assert!((850..1170).contains(&dials), "{dials}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_call_looks_for_its_app_behind_a_gateway_once_a_heartbeat_interval() {
    let network = Arc::default();
    let _gateway = start(&network, "gateway", |it| it.metered().gateway()).await;
    let device = start(&network, "device", Builder::metered).await;
    device.connect("gateway@gateway").forever().unwrap();
    let introductions = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&introductions);
    let listener = device.listen("nacp:inbound:response", move |event| {
        let is_no_route = format!("{:?}", event.payload()).contains("no-route");
        counter.fetch_add(is_no_route.into(), Ordering::Relaxed);
    });
    listener.unwrap();
    let call = ValveClient::new(&device, "server").with_timeout(120 * MINUTE);
    let call = tokio::spawn(async move { call.close().await });
    sleep(55 * MINUTE).await;
    assert_eq!(introductions.load(Ordering::Relaxed), 6);

    let (server, began) = (
        start(&network, "server", Builder::metered).await,
        Instant::now(),
    );
    server.connect("gateway@gateway").await.unwrap();
    call.await.unwrap().unwrap();
    assert!(began.elapsed() <= Duration::from_secs(4));
}

/// Returns the seconds until `noticer` takes its link offline, if the path dies at an unfavourable moment and `act` follows.
async fn time_to_notice(tune: Tune, noticer: usize, act: impl AsyncFnOnce(&NApp, &str)) -> f64 {
    let (network, names) = (Arc::default(), ["device", "server"]);
    let apps = [
        start(&network, names[0], tune).await,
        start(&network, names[1], tune).await,
    ];
    apps[0].connect("server@server").forever().unwrap();
    sleep(30 * MINUTE).await;
    ValveClient::new(&apps[0], "server").close().await.unwrap();
    sleep(Duration::from_millis(501)).await;
    let (mut changes, began) = (apps[noticer].watch_links(), Instant::now());
    network.freeze("device");
    act(&apps[noticer], names[1 - noticer]).await;
    assert_eq!(changes.next().await.unwrap().state, LinkState::Offline);
    began.elapsed().as_secs_f64()
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_is_noticed_in_the_documented_time() {
    let page = include_str!("../../docs/guide/poor-links.md");
    let tunes: [Tune; 2] = [|it| it, Builder::metered];
    for (column, tune) in tunes.into_iter().enumerate() {
        for noticer in 0..2 {
            let idle = time_to_notice(tune, noticer, async |_, _| {});
            let sending = time_to_notice(tune, noticer, async |app, to| {
                tokio::spawn(ValveClient::new(app, to).close().into_future());
            });
            let changed = time_to_notice(tune, noticer, async |app, _| app.network_changed());
            for (row, seconds) in [
                ("| the link is idle", idle.await),
                ("| a message is sent", sending.await),
                ("| `network_changed`", changed.await),
            ] {
                let line = page.lines().find(|it| it.starts_with(row)).unwrap();
                let cell = line.split('|').nth(2 + column).unwrap();
                let most: f64 = cell.trim_matches([' ', 's']).parse().unwrap();
                assert!(most * 0.9 < seconds && seconds <= most, "{row}: {seconds}");
            }
        }
    }
}
