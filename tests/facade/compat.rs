//! The deprecated API of 0.1 still does what it did.
#![expect(deprecated, reason = "the subject of these tests")]

mod programs;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::FutureExt as _;
use nacp::link::Trust;
use nacp::proto::ReassemblyLimits;
use nacp::transport::Options;
use nacp::{
    AppId, Applicant, Builder, Channel, Decision, EventContext, EventHandler, HandlerError, Jitter,
    LinkState, Listener, MemoryTransport, NApp, OverflowPolicy, Payload, RawRequest, Reconnect,
    Request, RequestError, SendError, SharedSecret, Signal, Stages, StartError, Target,
    TargetError, TcpTransport, Transport, TransportError, Undelivered,
};
use nacp_test_support::faults::Flow;
use nacp_test_support::wire::Wire;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;

use crate::support::{Clock, Net, Outcome, app, sees, target, under_way, within};

fn memory() -> Net {
    Net::Memory(MemoryTransport::new())
}

async fn linked(server: Builder, client: Builder) -> (NApp, NApp) {
    let (server, client) = (server.start().await.unwrap(), client.start().await.unwrap());
    client.connect(target(&server)).await.unwrap();
    (server, client)
}

fn channels() -> [Channel; 2] {
    let (one, other) = tokio::io::duplex(4096);
    [one, other].map(|end| Channel::from_io(end, &Options::default()))
}

#[tokio::test]
async fn an_event_reports_progress_and_receives_signals() -> Outcome {
    let add = async |ctx: EventContext, first: u32| {
        ctx.process(&first).await?;
        let Some(Signal::Normal(second)) = ctx.next_signal().await else {
            return Err(HandlerError::failed("no input"));
        };
        Ok(first + second.decode::<u32>()?)
    };
    let client = NApp::builder("client").transport(TcpTransport::new(Options::default()));
    let (_server, client) = linked(Net::Tcp.server("server").event("add", add), client).await;
    let (mut items, mut response) = client.run("server", "add", &3).await?.split();
    assert_eq!(
        within("progress", items.next())
            .await
            .unwrap()
            .decode::<u32>()?,
        3
    );
    response.signal(&4).await?;
    assert_eq!(within("the sum", response.response::<u32>()).await?, 7);
    Ok(())
}

struct Echo;

#[async_trait]
impl EventHandler for Echo {
    async fn run(&self, ctx: EventContext, payload: Payload) -> Result<Payload, HandlerError> {
        ctx.process_raw(payload.clone()).await?;
        Ok(payload)
    }
}

#[tokio::test(start_paused = true)]
async fn raw_events_preserve_the_bytes_of_a_payload() -> Outcome {
    let net = memory();
    let server = net
        .server("server")
        .event_with("with", Echo)
        .event_raw("raw", |ctx, payload| Echo.run(ctx, payload));
    let (_server, client) = linked(server, net.node("client")).await;
    // The number 1 in a longer form than an encoder would choose.
    let payload = Payload::from_cbor(bytes::Bytes::from_static(&[0x19, 0, 1]))?;
    for name in ["with", "raw"] {
        let mut job = client.run_raw("server", name, payload.clone()).await?;
        assert_eq!(job.next().await.unwrap().payload, payload);
        assert_eq!(job.response_raw().await?, payload);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn responding_to_a_caller_that_has_left_fails_with_peer_gone() -> Outcome {
    let (net, (results, mut result)) = (memory(), mpsc::unbounded_channel());
    let late = move |ctx: EventContext, (): ()| {
        let results = results.clone();
        async move {
            ctx.process("ready").await?;
            ctx.interrupted().await;
            results.send(ctx.respond("late").await)?;
            Ok::<_, HandlerError>(())
        }
    };
    let (_server, client) =
        linked(net.server("server").event("late", late), net.node("client")).await;
    client.run("server", "late", &()).await?.next().await;
    client.terminate().await;
    let gone = Err(SendError::Undelivered(Undelivered::PeerGone));
    assert_eq!(within("the response", result.recv()).await, Some(gone));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shared_secret_admits_only_connections_that_present_it() -> Outcome {
    let net = memory();
    let server = net
        .server("server")
        .policy(SharedSecret::new("sesame"))
        .start()
        .await?;
    let refused = Some("cannot register: unauthorized".to_owned());
    for (client, error) in [
        (net.node("text").auth("sesame"), None),
        (net.node("bytes").auth(&b"sesame"[..]), None),
        (net.node("wrong").auth("sesam"), refused.clone()),
        (net.node("none"), refused.clone()),
        (net.node("gateway").gateway(), refused),
    ] {
        let client = client.start().await?;
        let connecting = client
            .connect(&server.listen_addresses()[0])
            .expect(app("server"));
        assert_eq!(connecting.await.err().map(|error| error.to_string()), error);
    }
    assert_eq!(
        format!("{:?}", SharedSecret::new("sesame")),
        "SharedSecret(..)"
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shared_secret_lets_a_dialled_gateway_vouch_for_its_apps() -> Outcome {
    let net = memory();
    let echo = async |n: u32| Ok::<_, HandlerError>(n);
    let worker = net
        .node("worker")
        .policy(SharedSecret::new("sesame"))
        .ability("echo", echo);
    let (gateway, _worker) = linked(net.server("gateway").gateway(), worker).await;
    let client = net.node("client").start().await?;
    client.connect(target(&gateway)).await?;
    assert_eq!(client.request::<u32>("worker", "echo", &7).await?, 7);
    Ok(())
}

#[tokio::test]
async fn a_policy_sees_the_trust_of_a_channel() -> Outcome {
    let proven_only = |applicant: &Applicant| match applicant.trust {
        Trust::Proven => Decision::AdmitProven,
        Trust::Unproven => Decision::Refuse,
    };
    let net = memory();
    linked(net.server("server").policy(proven_only), net.node("local")).await;
    let (server, _local) = linked(
        Net::Tcp.server("server").policy(proven_only),
        Net::Tcp.node("local"),
    )
    .await;
    let client = net.node("client").auth("sesame").start().await?;
    for (trust, expected) in [
        (
            Trust::Unproven,
            Err("cannot register: unauthorized".to_owned()),
        ),
        (Trust::Proven, Ok(app("server"))),
    ] {
        let [ours, theirs] = channels();
        server.accept(theirs.private().trust(trust));
        let connected = client
            .connect("server@nowhere")
            .over(ours.trust(Trust::Proven))
            .await;
        assert_eq!(connected.map_err(|error| error.to_string()), expected);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn connect_errors_identify_timeouts_and_invalid_addresses() -> Outcome {
    let client = NApp::builder("client").start().await?;
    let invalid = client.connect("127.0.0.1:port").await.unwrap_err();
    assert!(invalid.address_error().is_some() && !invalid.is_timeout());
    let [ours, _silent] = channels();
    let silent = client
        .connect("server@127.0.0.1:0")
        .over(ours)
        .await
        .unwrap_err();
    assert!(
        silent.is_timeout() && silent.address_error().is_none(),
        "{silent}"
    );
    Ok(())
}

/// Records the time of each dial, in milliseconds.
#[derive(Debug, Clone)]
struct Recorded(MemoryTransport, Clock, Arc<Mutex<Vec<u128>>>);

#[async_trait]
impl Transport for Recorded {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        self.2.lock().unwrap().push(self.1.ms());
        self.0.dial(target, stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.0.listen(address).await
    }
}

/// Returns the seconds at which the client dials if its connection is cut at each of `cuts`.
async fn dials(reconnect: Reconnect, cuts: &[f64]) -> Vec<u128> {
    let (network, clock) = (MemoryTransport::new(), Clock::start());
    let recorded = Recorded(network.clone(), clock, Arc::default());
    let client = NApp::builder("client")
        .transport(recorded.clone())
        .reconnect(reconnect);
    let _apps = linked(Net::Memory(network.clone()).server("server"), client).await;
    for cut in cuts {
        clock.reach(*cut).await;
        network.cut();
    }
    clock.reach(500.0).await;
    let dials = recorded.2.lock().unwrap();
    dials.iter().map(|ms| ms / 1000).collect()
}

#[tokio::test(start_paused = true)]
async fn reconnect_follows_its_backoff_settings() {
    let reconnect = Reconnect::default()
        .shortest(Duration::from_secs(5))
        .factor(3.0)
        .longest(Duration::from_secs(20))
        .stable_after(Duration::from_secs(100))
        .jitter(Jitter::None);
    assert_eq!(
        dials(reconnect, &[10.0, 50.0, 100.0, 300.0]).await,
        [0, 15, 65, 120, 305]
    );
    assert_eq!(dials(Reconnect::off(), &[10.0]).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn terminate_timeout_limits_the_wait_for_a_silent_peer() -> Outcome {
    let net = Net::Wire(Wire::default());
    let server = net.server("server").start().await?;
    let client = net
        .node("client")
        .terminate_timeout(Duration::from_secs(2))
        .start()
        .await?;
    let line = net.line_to(&server).await;
    client.connect(line.target()).await?;
    line.both(Flow::Swallow);
    let clock = Clock::start();
    client.terminate().await;
    assert!(clock.is_at(2.0), "{clock:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_seed_determines_message_ids() {
    let first_id = async |seed| {
        let net = memory();
        let (_server, client) =
            linked(net.server("server"), net.node("client").seed([seed; 32])).await;
        client.run("server", "any", &()).await.unwrap().id()
    };
    assert_eq!(first_id(1).await, first_id(1).await);
    assert_ne!(first_id(1).await, first_id(2).await);
}

#[tokio::test(start_paused = true)]
async fn exposed_reports_reach_a_subscriber_without_feeding_back() -> Outcome {
    let net = memory();
    let (_server, client) = linked(
        net.server("server").expose_internal_events(),
        net.node("client"),
    )
    .await;
    let mut reports = client.subscribe("server", "nacp:*:*").await?;
    assert_eq!(
        (reports.app(), reports.pattern()),
        (&app("server"), "nacp:*:*")
    );
    client.introduce("server").await?;
    let mut names = Vec::new();
    while let Ok(report) = tokio::time::timeout(Duration::from_secs(1), reports.next()).await {
        names.push(report.unwrap().name);
        assert!(names.len() < 32, "{names:?}");
    }
    assert!(names.contains(&"nacp:inbound:request".into()), "{names:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_counts_sends_that_wait_for_capacity() {
    let net = memory();
    let client = net
        .node("client")
        .queue_max_count(2)
        .overflow(OverflowPolicy::Wait);
    let (server, client) = linked(net.server("server"), client).await;
    server.terminate_now();
    sees(&client, "server", LinkState::Offline).await;
    let _calls = [(); 5].map(|()| under_way(client.request::<()>("server", "any", &())));
    let snapshot = client.snapshot();
    assert_eq!(
        (snapshot.links, snapshot.backlog.count, snapshot.blocked),
        (1, 2, 3)
    );
    assert_eq!(client.link(&app("server")).unwrap().blocked, 3);
}

#[tokio::test(start_paused = true)]
async fn a_memory_transport_applies_its_capacity_and_options() -> Outcome {
    let network = MemoryTransport::new();
    let _listener = network.listen("here").await?;
    let narrow = network.clone().capacity(16);
    let mut stream = narrow
        .dial(&Target::at("here"), &Stages::default())
        .await?
        .into_stream();
    assert_eq!(stream.write(&[0; 100]).now_or_never().unwrap()?, 16);

    let limits = ReassemblyLimits::default().max_message_bytes(4096);
    let strict = Net::Memory(network.clone().options(Options::default().limits(limits)));
    let client = Net::Memory(network)
        .node("client")
        .reconnect(Reconnect::OFF);
    let (server, client) = linked(strict.server("server"), client).await;
    let _call = under_way(client.request::<()>("server", "any", &"x".repeat(8192)));
    sees(&server, "client", LinkState::Offline).await;
    Ok(())
}

#[test]
fn errors_convert_and_requests_are_sync() {
    const fn is_sync<T: Sync>() {}
    is_sync::<(Request<()>, RawRequest)>();
    let empty = || AppId::new("").unwrap_err();
    assert_eq!(TargetError::from(empty()), TargetError::App(empty()));
    for reason in [
        Undelivered::Timeout,
        Undelivered::PeerGone,
        Undelivered::NoRoute,
    ] {
        assert_eq!(RequestError::from(reason).undelivered(), Some(reason));
    }
    let invalid = Payload::new(&std::collections::BTreeMap::from([([1], 2)])).unwrap_err();
    assert!(matches!(invalid.into(), StartError::Auth(_)));
}
