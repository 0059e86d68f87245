//! Apps in JavaScript: the package of this repository, and one as they are in the field.
//!
//! They take Node and what `npm ci` installs in `js`: `cargo test -p nacp --test facade -- --ignored javascript`.

use std::assert_matches;
use std::future::IntoFuture as _;
use std::process::Stdio;
use std::time::Duration;

use nacp::jobs::{Interrupted, Signal};
use nacp::monitor::LinkState;
use nacp::{Builder, HandlerError, JobContext, NApp, Payload, RequestError, Undelivered};
use nacp_test_support::port::closed_port;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use crate::support::{Heard, Outcome, app, quick, sees, skip, target, until, within};
use nacp_test_support::proxy::Proxy;

mod dropped;
mod keyed;

/// Which app it is, and how the two meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Ours, which dials over TCP.
    Tcp,
    /// Ours, which dials over WebSocket.
    Web,
    /// Ours, behind a gateway.
    Relayed,
    /// One as they are in the field. It is dialled, since it does not dial again.
    Field,
}

/// An app of this process, and one under Node.
struct Pair {
    rust: NApp,
    gateway: Option<NApp>,
    proxy: Proxy,
    /// What the app under Node was started with.
    arguments: Value,
    child: Peer,
}

/// The process of the app under Node.
struct Peer {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Peer {
    async fn next_line(&mut self) -> String {
        let line = within("the app under node", self.lines.next_line()).await;
        line.unwrap().expect("the app under node has exited")
    }
}

const JS: &str = "js";

/// Starts the app under Node, and waits until it says something.
async fn start(arguments: &Value) -> (Peer, String) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/js/test/peer.js");
    let mut process = Command::new("node")
        .args([script, &arguments.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let mut peer = Peer { process, lines };
    let line = peer.next_line().await;
    (peer, line)
}

impl Pair {
    async fn new(kind: Kind) -> Self {
        Self::with(kind, json!({}), |builder| builder).await
    }

    /// With options for the app under Node, and others for ours.
    async fn with(kind: Kind, options: Value, build: impl FnOnce(Builder) -> Builder) -> Self {
        let scheme = if kind == Kind::Web { "ws://" } else { "" };
        // Some tests restart the app at this address.
        let listens = format!("{scheme}{}", closed_port());
        let rust = build(abilities("rust").listen(listens).reconnect(quick()));
        let rust = rust.start().await.unwrap();
        let mut arguments = json!({ "name": JS });
        arguments
            .as_object_mut()
            .unwrap()
            .extend(options.as_object().unwrap().clone());
        if kind == Kind::Field {
            arguments["isForeign"] = true.into();
            arguments["listen"] = closed_port().to_string().into();
            let (child, address) = start(&arguments).await;
            let proxy = Proxy::to(address.parse().unwrap()).await;
            let target = format!("{JS}@{}", proxy.addr());
            rust.connect(target).await.unwrap();
            return Self {
                rust,
                gateway: None,
                proxy,
                arguments,
                child,
            };
        }
        let mut gateway = None;
        if kind == Kind::Relayed {
            let builder = NApp::builder("gateway").gateway().listen("127.0.0.1:0");
            let gateway = gateway.insert(builder.start().await.unwrap());
            rust.connect(target(gateway)).await.unwrap();
            arguments["reach"] = "rust".into();
        }
        let (name, server) = gateway
            .as_ref()
            .map_or(("rust", &rust), |gateway| ("gateway", gateway));
        let proxy = Proxy::to(server.listen_addrs()[0]).await;
        arguments["connect"] = format!("{name}@{scheme}{}", proxy.addr()).into();
        let (child, _) = start(&arguments).await;
        Self {
            rust,
            gateway,
            proxy,
            arguments,
            child,
        }
    }

    /// Kills the app under Node, and starts another in its place.
    async fn restart(&mut self) {
        self.child.process.kill().await.unwrap();
        self.child = start(&self.arguments).await.0;
        sees(&self.rust, JS, LinkState::Online).await;
    }

    /// Calls an ability of the app under Node.
    async fn call<R: serde::de::DeserializeOwned>(
        &self,
        name: &str,
        argument: impl serde::Serialize,
    ) -> Result<R, RequestError> {
        within(name, self.rust.request(JS, name, &argument).into_future()).await
    }
}

/// An app with what the one under Node asks for.
fn abilities(name: &str) -> Builder {
    #[derive(Deserialize)]
    struct Sum {
        a: u64,
        b: u64,
    }
    NApp::builder(name)
        .ability_raw("echo", async |_, payload: Payload| Ok(payload))
        .ability("add", async |Sum { a, b }| Ok::<_, HandlerError>(a + b))
        .ability("fail", async |(): ()| {
            Err::<(), _>(HandlerError::failed("on purpose"))
        })
        .job("count", async |ctx: JobContext, to: u32| {
            for n in 1..=to {
                ctx.progress_and_wait(&n).await?;
                ctx.pause_point().await?;
            }
            Ok::<_, HandlerError>(to)
        })
        .job("sum", async |ctx: JobContext, (): ()| {
            let mut sum = 0;
            ctx.progress_and_wait("ready").await?;
            while let Some(signal) = ctx.next_signal().await {
                match signal {
                    Signal::Normal(n) if n.decode::<u32>()? == 0 => break,
                    Signal::Normal(n) => sum += n.decode::<u32>()?,
                    Signal::Pause | Signal::Resume | Signal::Abort => {}
                }
                ctx.progress_and_wait(&sum).await?;
            }
            ctx.check()?;
            Ok::<_, HandlerError>(sum)
        })
}

/// Runs a test with each kind of app.
macro_rules! with_each {
    ($($(#[$meta:meta])* async fn $name:ident($kind:ident: Kind) -> Outcome $body:block)+) => {
        $(
            mod $name {
                use super::*;

                async fn body($kind: Kind) -> Outcome $body

                #[tokio::test]
                #[ignore = "needs node"]
                async fn over_tcp() -> Outcome {
                    body(Kind::Tcp).await
                }

                #[tokio::test]
                #[ignore = "needs node"]
                async fn over_websocket() -> Outcome {
                    body(Kind::Web).await
                }

                #[tokio::test]
                #[ignore = "needs node"]
                async fn through_a_gateway() -> Outcome {
                    body(Kind::Relayed).await
                }

                #[tokio::test]
                #[ignore = "needs node"]
                async fn as_in_the_field() -> Outcome {
                    body(Kind::Field).await
                }
            }
        )+
    };
}

with_each! {
    async fn calls_go_both_ways(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        assert_eq!(pair.call::<u64>("add", json!({"a": 1, "b": 2})).await?, 3);
        let failed = pair.call::<()>("fail", ()).await.unwrap_err();
        assert!(failed.to_string().contains("on purpose"), "{failed}");
        let missing = pair.call::<()>("nothing", ()).await.unwrap_err();
        assert_matches!(missing, RequestError::NotFound(_));

        let ask = async |name: &str, argument: Value| {
            pair.call::<Value>("ask", json!({"name": name, "argument": argument})).await
        };
        assert_eq!(ask("add", json!({"a": 1, "b": 2})).await?, 3);
        let failed = ask("fail", json!(null)).await?;
        assert_eq!(failed, json!({"reason": "processor-failed", "payload": {"error": "on purpose"}}));
        assert_eq!(ask("nothing", json!({})).await?["reason"], "processor-failed");
        Ok(())
    }

    async fn payloads_of_every_kind_stay_what_they_are(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        let zoo = json!([0, -1, 4_294_967_295_u32, 1.5, "ä€😀", "", true, null, [], {}, {"a": [{"b": 1}]}, "x".repeat(70_000)]);
        for value in zoo.as_array().unwrap() {
            assert_eq!(&pair.call::<Value>("echo", value).await?, value);
        }
        let largest = 2_u64.pow(53) - 1;
        assert_eq!(pair.call::<u64>("echo", largest).await?, largest);
        let bytes = Payload::byte_string(vec![1, 2, 3]);
        let back = pair.rust.request_raw(JS, "echo", bytes.clone()).await?;
        assert_eq!(back.as_byte_string(), bytes.as_byte_string());
        assert_eq!(pair.call::<Value>("zoo", ()).await?, json!([]));
        Ok(())
    }

    async fn more_calls_at_once_than_a_queue_holds_are_answered(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        let calls = (0..1500).map(|n| pair.call::<u64>("add", json!({"a": n, "b": 1})));
        let sums = futures_util::future::try_join_all(calls).await?;
        assert!((1..=1500).eq(sums));
        assert_eq!(pair.call::<u64>("flood", 1500).await?, 1500);
        Ok(())
    }

    async fn sixty_four_mebibytes_go_there_and_back(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        let sent = Payload::byte_string(b"nacp".repeat(16 << 20));
        // Each call takes seconds, so `within` would test the speed of a busy machine.
        let limit = Duration::from_secs(120);
        let back = timeout(limit, pair.rust.request_raw(JS, "echo", sent.clone())).await??;
        assert!(back.as_byte_string() == sent.as_byte_string());
        assert!(timeout(limit, pair.rust.request::<bool>(JS, "large", &(64 << 20))).await??);
        Ok(())
    }

    async fn jobs_tell_their_progress_and_take_signals(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        let mut job = pair.rust.run(JS, "count", &json!({"to": 20})).await?;
        let mut reports = Vec::new();
        while let Some(item) = within("a report", job.next()).await {
            reports.push(item.decode::<u32>()?);
            if reports.len() == 3 {
                job.pause().await?;
                job.resume().await?;
            }
        }
        assert!((1..=20).eq(reports));
        assert_eq!(job.response::<Value>().await?["counted"], 20);
        assert_eq!(job.missed(), (kind != Kind::Field).then_some(0));

        let mut job = pair.rust.run(JS, "sum", &()).await?;
        within("the start", job.next()).await;
        for n in [3, 4, 0] {
            job.signal(&n).await?;
        }
        assert_eq!(job.response::<u32>().await?, 7);

        let mut job = pair.rust.run(JS, "count", &json!({"to": 100_000})).await?;
        within("the start", job.next()).await;
        job.abort().await?;
        let aborted = within("the end", job.response::<()>()).await.unwrap_err();
        assert_matches!(aborted, RequestError::Aborted(_));

        // The other way round.
        let done = pair.call::<Value>("run", json!({"job": "count", "argument": 5, "signals": [["pause"]]})).await?;
        assert_eq!((&done["reports"], &done["result"]), (&json!([1, 2, 3, 4, 5]), &json!(5)));
        let signals = json!([["signal", 3], ["signal", 4], ["signal", 0]]);
        let done = pair.call::<Value>("run", json!({"job": "sum", "argument": null, "signals": signals})).await?;
        assert_eq!((&done["reports"], &done["result"]), (&json!(["ready", 3, 7]), &json!(7)));
        let done = pair.call::<Value>("run", json!({"job": "sum", "argument": null, "signals": [["abort"]]})).await?;
        assert_eq!(done["payload"]["error"], Interrupted::Aborted.to_string());
        Ok(())
    }

    async fn events_are_heard_both_ways(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        let mut numbers = pair.rust.subscribe(JS, "n:*").await?;
        pair.call::<Value>("emit", json!({"name": "n:even", "count": 3})).await?;
        for n in 0..3 {
            let event = within("an event", numbers.next()).await.unwrap();
            assert_eq!((event.name.as_str(), event.decode::<u32>()?), ("n:even", n));
        }
        numbers.unsubscribe().await?;

        let mut ready = pair.rust.subscribe(JS, "js:hears").await?;
        let hearing = pair.call::<Value>("hear", json!({"pattern": "clock:*", "count": 2}));
        let emitting = async {
            within("the subscription", ready.next()).await;
            pair.rust.emit("clock:tick", &1).unwrap();
            pair.rust.emit("other", &2).unwrap();
            pair.rust.emit("clock:tock", &3).unwrap();
        };
        let (heard, ()) = tokio::join!(hearing, emitting);
        assert_eq!(heard?, json!([["clock:tick", 1], ["clock:tock", 3]]));
        Ok(())
    }

    async fn a_cut_loses_and_doubles_nothing(kind: Kind) -> Outcome {
        let heard = Heard::default();
        let noting = heard.clone();
        let note = move |n: u32| {
            noting.push(n);
            async { Ok::<_, HandlerError>(()) }
        };
        let pair = Pair::with(kind, json!({}), |builder| builder.ability("note", note)).await;
        let there = async {
            let calls = (0..1200).map(|n| pair.call::<Value>("note", n));
            futures_util::future::try_join_all(calls).await
        };
        let back = pair.call::<u32>("number", json!({"count": 1200}));
        let cutting = async {
            for _ in 0..3 {
                let before = heard.len();
                until("more calls", || heard.len() > before || heard.len() == 1200).await;
                pair.proxy.cut();
            }
        };
        let (there, back, ()) = tokio::join!(there, back, cutting);
        there?;
        assert_eq!(back?, 1200);
        assert!((0..1200).eq(heard.all()));
        let noted: Vec<u32> = pair.call("noted", ()).await?;
        assert!((0..1200).eq(noted));
        Ok(())
    }

    async fn beyond_the_grace_all_that_waits_ends(kind: Kind) -> Outcome {
        // Shorter than the gateway's, which shares our clock.
        const GRACE: Duration = Duration::from_secs(60);
        let mut pair = Pair::with(kind, json!({}), |builder| builder.reconnect_grace(GRACE)).await;
        pair.call::<Value>("skipNextGrace", ()).await?;
        let mut job = pair.rust.run(JS, "sum", &()).await?;
        within("the start", job.next()).await;
        let asked = pair.rust.request::<Value>(JS, "run", &json!({"job": "sum", "argument": null}));
        let asked = tokio::spawn(asked.into_future());
        pair.proxy.refuse(true);
        pair.proxy.cut();
        sees(&pair.rust, JS, LinkState::Offline).await;
        skip(GRACE).await;
        let gone = within("the end", job.response::<u32>()).await.unwrap_err();
        assert_matches!(gone, RequestError::Gone(Undelivered::PeerGone));
        assert!(asked.await?.is_err());
        while pair.child.next_line().await != "dropped rust" {}
        pair.proxy.refuse(false);
        // A register that it sent before the drop may still arrive, and take only our side online.
        while pair.child.next_line().await != "online rust" {}
        sees(&pair.rust, JS, LinkState::Online).await;
        assert_eq!(pair.call::<u64>("add", json!({"a": 1, "b": 2})).await?, 3);
        Ok(())
    }

    async fn what_an_app_offers_is_told_and_what_it_does_not_know_refused(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        let decl = within("its declaration", pair.rust.introduce(JS)).await?;
        assert!(decl.abilities.iter().any(|entry| entry.name == "add"));
        assert!(decl.events.iter().any(|entry| entry.name == "count"));
        within("a heartbeat", pair.rust.heartbeat(JS)).await?;
        let told = pair.call::<Value>("ask", json!({"name": "NApp.introduce", "argument": {}})).await?;
        assert!(told["abilities"].as_array().unwrap().iter().any(|entry| entry["name"] == "add"));
        // A job that nobody does hears nothing, and the signal is acknowledged all the same.
        let nobody = nacp::MessageId::new("nobody")?;
        within("an acknowledgement", pair.rust.signal(JS, nobody, Signal::Pause)).await?;
        Ok(())
    }

    async fn after_our_restart_all_is_well_again(kind: Kind) -> Outcome {
        let pair = Pair::new(kind).await;
        assert_eq!(pair.call::<u64>("add", json!({"a": 1, "b": 2})).await?, 3);
        let address = pair.rust.listen_addresses()[0].clone();
        pair.rust.terminate_now();
        // Its sockets are closed then.
        pair.rust.terminate().await;
        let again = abilities("rust").listen(address).reconnect(quick()).start().await?;
        if kind == Kind::Field {
            again.connect(format!("{JS}@{}", pair.proxy.addr())).await?;
        }
        if let Some(gateway) = &pair.gateway {
            again.connect(target(gateway)).await?;
        }
        sees(&again, JS, LinkState::Online).await;
        let sum = again.request::<u64>(JS, "add", &json!({"a": 1, "b": 2}));
        assert_eq!(within("a sum", sum.into_future()).await?, 3);
        let flood = again.request::<u64>(JS, "flood", &100);
        assert_eq!(within("their calls", flood.into_future()).await?, 100);
        Ok(())
    }

    async fn a_restart_under_node_is_noticed(kind: Kind) -> Outcome {
        let mut pair = Pair::new(kind).await;
        let mut job = pair.rust.run(JS, "sum", &()).await?;
        within("the start", job.next()).await;
        let mut events = pair.rust.subscribe(JS, "n").await?;
        pair.restart().await;
        let lost = within("the end", job.response::<u32>()).await.unwrap_err();
        assert_matches!(lost, RequestError::Gone(Undelivered::SessionLost));
        // The subscription is made again.
        let heard = async {
            loop {
                pair.call::<Value>("emit", json!({"name": "n", "count": 1})).await?;
                let event = timeout(Duration::from_millis(50), events.next()).await;
                if let Ok(event) = event {
                    return Ok::<_, RequestError>(event);
                }
            }
        };
        assert!(within("an event", heard).await?.is_some());
        Ok(())
    }
}

/// An app in the field writes a frame in two parts, and waits for our TCP between them: without an acknowledgement at once
/// each call would take 40 ms.
#[tokio::test]
#[ignore = "needs node"]
async fn calls_from_the_field_do_not_wait_for_delayed_acknowledgements() -> Outcome {
    let arguments = json!({"name": JS, "isForeign": true, "listen": "127.0.0.1:0"});
    let (_child, address) = start(&arguments).await;
    let rust = abilities("rust").start().await?;
    rust.connect(format!("{JS}@{address}")).await?;
    let time_of = async |calls: u32| {
        let began = tokio::time::Instant::now();
        assert_eq!(rust.request::<u32>(JS, "sequence", &calls).await, Ok(calls));
        began.elapsed()
    };
    // Linux acknowledges the first segments at once. After those, load slows some sequences, but the delay would slow all.
    within("the first calls", time_of(30)).await;
    within("a quick sequence", async {
        while time_of(5).await >= Duration::from_millis(100) {}
    })
    .await;
    Ok(())
}

/// Runs the table that `js/test/limits.test.js` runs against the JavaScript package.
#[tokio::test]
#[ignore = "needs node"]
async fn the_shared_limits_hold_at_their_exact_boundaries() -> Outcome {
    let rust = NApp::builder("rust")
        .listen("127.0.0.1:0")
        .handshake_timeout(Duration::MAX)
        .ability_raw("done", async |_, _| Ok(Payload::empty()))
        .ability_raw("hang", async |_, _| std::future::pending().await)
        .job("done", async |_: JobContext, (): ()| {
            Ok::<_, HandlerError>(())
        })
        .start()
        .await?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/js/test/conformance.js");
    let output = Command::new("node")
        .args([script, &format!("rust@{}", rust.listen_addrs()[0])])
        .stderr(Stdio::inherit())
        .kill_on_drop(true)
        .output();
    let output = timeout(Duration::from_secs(300), output).await??;
    let report = String::from_utf8(output.stdout)?;
    assert!(output.status.success(), "{report}");
    assert!(report.contains("ok maxRequests"), "{report}");
    Ok(())
}

/// Jobs with keys, which an app in the field does not know.
async fn keys(kind: Kind) -> Outcome {
    let pair = Pair::new(kind).await;
    let argument = json!({"to": 30});
    let ask = async || pair.rust.run(JS, "count", &argument).key("film").await;
    let (mut first, mut second) = (ask().await?, ask().await?);
    within("the worker", first.accepted()).await?;
    let counted = json!({"counted": 30, "key": "film"});
    assert_eq!(first.response::<Value>().await?, counted);
    assert_eq!(second.response::<Value>().await?, counted);
    let mut third = ask().await?;
    assert_eq!(third.response::<Value>().await?, counted);
    let joined = [&first, &second, &third].map(nacp::Job::is_joined);
    assert_eq!(joined, [Some(false), Some(true), Some(true)]);
    let mut other = pair
        .rust
        .run(JS, "count", &json!({"to": 1}))
        .key("film")
        .await?;
    let refused = other.response::<Value>().await.unwrap_err();
    assert!(refused.to_string().contains("key-in-use"), "{refused}");
    Ok(())
}

/// The worker restarts; whoever has asked for a job with a key asks again.
async fn goes_on_after_a_restart(kind: Kind) -> Outcome {
    let started = Heard::default();
    let film = |started: &Heard, ends: bool| {
        let started = started.clone();
        move |ctx: JobContext, n: u32| {
            started.push(n);
            async move {
                if !ends {
                    ctx.interrupted().await;
                }
                Ok::<_, HandlerError>(n)
            }
        }
    };
    let pair = Pair::with(kind, json!({}), |builder| {
        builder.job("film", film(&started, false))
    })
    .await;
    let job = json!({"job": "film", "argument": 7, "key": "k"});
    let asking = tokio::spawn(pair.rust.request::<Value>(JS, "run", &job).into_future());
    until("the job", || started.len() == 1).await;

    let address = pair.rust.listen_addresses()[0].clone();
    pair.rust.terminate_now();
    assert!(asking.await?.is_err());
    pair.rust.terminate().await;
    let again = abilities("rust")
        .listen(address)
        .job("film", film(&started, true));
    let again = again.start().await?;
    until("the job", || started.len() == 2).await;
    sees(&again, JS, LinkState::Online).await;
    assert_eq!(started.all(), [7, 7]);
    assert!(again.link(&app(JS)).is_some());
    Ok(())
}

macro_rules! with_ours {
    ($($name:ident: $body:ident, $kind:expr;)+) => {
        $(
            #[tokio::test]
            #[ignore = "needs node"]
            async fn $name() -> Outcome {
                $body($kind).await
            }
        )+
    };
}

with_ours! {
    a_job_with_a_key_is_joined_over_tcp: keys, Kind::Tcp;
    a_job_with_a_key_is_joined_over_websocket: keys, Kind::Web;
    a_job_with_a_key_goes_on_after_a_restart_over_tcp: goes_on_after_a_restart, Kind::Tcp;
    a_job_with_a_key_goes_on_after_a_restart_over_websocket: goes_on_after_a_restart, Kind::Web;
}
