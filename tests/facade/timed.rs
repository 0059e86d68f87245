//! Reconnect timing and idle behaviour, on a paused clock.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use nacp::connection::{
    Channel, Listener, MemoryTransport, Reconnect, Stages, Target, Transport, TransportError,
};
use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext, NApp};
use nacp_test_support::wire::{VOID, Wire};
use tokio::time::Instant;

use crate::support::{Net, Outcome, sees, target};

const MINUTE: Duration = Duration::from_secs(60);

/// A memory network whose connections can be made to fail.
#[derive(Debug, Clone)]
struct Flaky {
    network: MemoryTransport,
    dials: Arc<Mutex<Vec<Instant>>>,
    failures: Arc<Mutex<usize>>,
    mode: Arc<Mutex<Mode>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Works,
    /// Nobody listens.
    Fails,
    /// The listener accepts and closes at once.
    Closes,
}

impl Flaky {
    fn set(&self, mode: Mode) {
        *self.mode.lock().unwrap() = mode;
    }

    /// What the dials were after this moment, in milliseconds from it.
    fn since(&self, moment: Instant) -> Vec<u128> {
        let dials = self.dials.lock().unwrap();
        let later = dials.iter().filter(|dial| **dial > moment);
        later.map(|dial| (*dial - moment).as_millis()).collect()
    }
}

#[async_trait]
impl Transport for Flaky {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        self.dials.lock().unwrap().push(Instant::now());
        let failures = Arc::clone(&self.failures);
        stages.on_failure(move || *failures.lock().unwrap() += 1);
        let mode = *self.mode.lock().unwrap();
        match mode {
            Mode::Works => self.network.dial(target, stages).await,
            Mode::Fails => Err(std::io::Error::from(std::io::ErrorKind::ConnectionRefused).into()),
            Mode::Closes => {
                let (ours, _) = tokio::io::duplex(64);
                Ok(Channel::from_io(ours, &nacp::transport::Options::default()))
            }
        }
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.network.listen(address).await
    }
}

/// A server, and a client that has dialled it over a network of its moods.
async fn pair(name: &str) -> Result<(NApp, NApp, Flaky), Box<dyn std::error::Error>> {
    let network = MemoryTransport::new();
    let net = Net::Memory(network.clone());
    let server = net.server("server").start().await?;
    let flaky = Flaky {
        network,
        dials: Arc::default(),
        failures: Arc::default(),
        mode: Arc::new(Mutex::new(Mode::Works)),
    };
    let client = net.node(name).transport(flaky.clone());
    let client = client.reconnect_grace(Duration::MAX).start().await?;
    client.connect(target(&server)).await?;
    sees(&server, name, LinkState::Online).await;
    Ok((server, client, flaky))
}

#[tokio::test(start_paused = true)]
async fn waits_are_drawn_from_zero_to_a_length_that_doubles_up_to_four_seconds() -> Outcome {
    for mode in [Mode::Fails, Mode::Closes] {
        let (_server, client, flaky) = pair("client").await?;
        flaky.set(mode);
        let lost = Instant::now();
        flaky.network.cut();
        sees(&client, "server", LinkState::Offline).await;
        tokio::time::sleep(60 * MINUTE).await;
        let dials = flaky.since(lost);
        let between = dials.windows(2).map(|pair| pair[1] - pair[0]);
        let waits: Vec<_> = std::iter::once(dials[0]).chain(between).collect();
        let lengths = [100, 200, 400, 800, 1600, 3200].into_iter();
        for (wait, length) in waits.iter().zip(lengths.chain(std::iter::repeat(4000))) {
            // A timer of tokio is up to a millisecond late.
            assert!(*wait <= length + 1, "{mode:?}: {waits:?}");
        }
        // Over a thousand draws of 0 to 4 s: the mean is off by 0.3 s once in a trillion runs.
        let mean = waits[6..].iter().sum::<u128>() / (waits.len() as u128 - 6);
        assert!((1700..2300).contains(&mean), "{mode:?}: {mean}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn only_a_link_that_outlives_the_wait_makes_it_short_again() -> Outcome {
    let (server, client, flaky) = pair("client").await?;
    let start = Instant::now();
    let mut watch = server.watch_links();
    server.disconnect("client").await?;
    while let Ok(Some(change)) = tokio::time::timeout_at(start + 2 * MINUTE, watch.next()).await {
        if change.state == LinkState::Online {
            server.disconnect("client").await?;
        }
    }
    let dials = flaky.since(start).len();
    assert!((40..100).contains(&dials), "{dials} dials in two minutes");

    sees(&client, "server", LinkState::Online).await;
    tokio::time::sleep(MINUTE).await;
    let lost = Instant::now();
    flaky.network.cut();
    sees(&client, "server", LinkState::Offline).await;
    sees(&client, "server", LinkState::Online).await;
    let dials = flaky.since(lost);
    assert!(dials.len() == 1 && dials[0] <= 101, "{dials:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_app_whose_name_is_in_use_dials_every_second_until_it_disconnects() -> Outcome {
    let (server, client, flaky) = pair("twin").await?;
    server.disconnect("twin").await?;
    let twin = Net::Memory(flaky.network.clone())
        .node("twin")
        .start()
        .await?;
    twin.connect(target(&server)).await?;
    let start = Instant::now();
    tokio::time::sleep(MINUTE).await;
    let dials = flaky.since(start).len();
    assert!((50..=70).contains(&dials), "{dials} dials in a minute");
    client.disconnect("server").await?;
    let end = Instant::now();
    tokio::time::sleep(MINUTE).await;
    assert_eq!(flaky.since(end), [0; 0]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_that_nobody_uses_does_nothing() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let server = net.server("server").heartbeat_interval(None);
    let server = server.start().await?;
    let client = net.node("client").heartbeat_interval(None).start().await?;
    client.connect(target(&server)).await?;
    client.heartbeat("server").await?;
    // The last acknowledgement is through, whatever it waited for.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = (client.totals(), server.totals());
    tokio::time::sleep(24 * 60 * MINUTE).await;
    assert_eq!((client.totals(), server.totals()), before);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn durations_without_end_are_never() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let endless = |builder: nacp::Builder| {
        builder
            .ack_timeout(Duration::MAX)
            .reconnect_grace(Duration::MAX)
            .heartbeat_interval(Some(Duration::MAX))
            .response_timeout(Duration::MAX)
            .handshake_timeout(Duration::MAX)
            .takeover_probe(Duration::MAX)
            .config(|config| config.connect_timeout(Duration::MAX))
            .reconnect(Reconnect::after(Duration::MAX))
    };
    let server = endless(net.server("server"))
        .job("wait", async |ctx: JobContext, (): ()| {
            Err::<(), HandlerError>(ctx.interrupted().await.into())
        })
        .start()
        .await?;
    let client = endless(net.node("client")).start().await?;
    client.connect(target(&server)).await?;
    let mut job = client
        .run("server", "wait", &())
        .timeout(Duration::MAX)
        .await?;
    let waited = tokio::time::timeout(60 * MINUTE, job.response::<()>()).await;
    assert!(waited.is_err());
    client.terminate().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn who_keeps_trying_waits_for_an_app_that_is_not_up_yet_and_not_for_one_of_another_name()
-> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let client = net.node("client").start().await?;
    let connecting = client.connect("late@late.memory").keep_trying();
    let mut connecting = connecting.into_future();
    assert!(tokio::time::timeout(MINUTE, &mut connecting).await.is_err());
    let _late = net.server("late").start().await?;
    let start = Instant::now();
    assert_eq!(connecting.await?.as_str(), "late");
    assert!(start.elapsed() <= Duration::from_secs(4));
    let other = client.connect("other@late.memory").keep_trying().await;
    assert!(other.unwrap_err().to_string().contains("expect-mismatch"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_handler_knows_how_long_it_is_waited_for() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let (sender, mut told) = tokio::sync::mpsc::unbounded_channel();
    let wait = async |sender: Told, ctx: nacp::AbilityContext, (): ()| {
        let left = ctx.deadline().map(|at| at - Instant::now());
        ctx.given_up().await;
        let _ = sender.send((left, Instant::now()));
        Ok::<_, HandlerError>(())
    };
    let server = net
        .server("server")
        .ability("wait", (sender, wait))
        .start()
        .await?;
    let client = net.node("client").start().await?;
    client.connect(target(&server)).await?;
    let start = Instant::now();
    let waiting = client.request::<()>("server", "wait", &()).timeout(MINUTE);
    assert!(waiting.await.is_err());
    let (left, given_up) = told.recv().await.unwrap();
    assert_eq!((left, given_up - start), (Some(MINUTE), MINUTE));
    Ok(())
}

type Told = tokio::sync::mpsc::UnboundedSender<(Option<Duration>, Instant)>;

#[tokio::test(start_paused = true)]
async fn addresses_are_tried_in_turn_and_a_silent_one_for_4_seconds() -> Outcome {
    let wire = Wire::default();
    let at = |address| {
        NApp::builder("server")
            .transport(wire.clone())
            .listen(address)
    };
    let (one, _two) = (at("one").start().await?, at("two").start().await?);
    let app = NApp::builder("app").transport(wire.clone()).start().await?;
    let start = Instant::now();
    app.connect(format!("server@nobody,{VOID},one,two").as_str())
        .await?;
    assert_eq!(start.elapsed(), Duration::from_secs(4));

    // Those that it had not come to are next.
    let mut links = app.watch_links();
    let start = Instant::now();
    one.terminate_now();
    while links
        .next()
        .await
        .is_some_and(|change| change.state != LinkState::Online)
    {}
    let waited = start.elapsed();
    assert!(waited <= Duration::from_secs(8), "{waited:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_transport_learns_of_each_failed_attempt() -> Outcome {
    let (server, client, flaky) = pair("client").await?;
    client.disconnect("server").await?;
    for (mode, failures) in [(Mode::Fails, 1), (Mode::Closes, 2), (Mode::Works, 2)] {
        flaky.set(mode);
        assert_eq!(
            client.connect(target(&server)).await.is_ok(),
            mode == Mode::Works
        );
        assert_eq!(*flaky.failures.lock().unwrap(), failures);
    }
    Ok(())
}
