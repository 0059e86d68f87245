//! Routing and admission at a gateway.

use std::time::Duration;

use async_trait::async_trait;
use nacp::auth::{Admission, Allowlist, Applicant, RegisterPolicy, Secrets};
use nacp::connection::{DialError, Reconnect};
use nacp::monitor::LinkState;
use nacp::proto::{Message, Response};
use nacp::{AbilityContext, ConnectError, HandlerError, Headers, JobContext, NApp, RequestError};
use nacp_test_support::wire::Wire;

use crate::support::{Clock, Hands, Net, Outcome, app, sees, target, within};
use nacp_test_support::proxy::Proxy;

async fn count(ctx: JobContext, up_to: u64) -> Result<u64, HandlerError> {
    for n in 1..=up_to {
        ctx.progress_and_wait(&n).await?;
    }
    Ok(up_to)
}

fn refusal(result: Result<nacp::AppId, ConnectError>) -> String {
    match result {
        Err(ConnectError::Register(DialError::Refused { why })) => why.into(),
        other => format!("{other:?}"),
    }
}

over_both! {
    async fn headers_go_beside_the_argument_through_a_gateway(net: Net) -> Outcome {
        let gateway = net.server("gateway").gateway().start().await?;
        let ability = async |ctx: AbilityContext, (): ()| Ok::<_, HandlerError>(ctx.headers().clone());
        let job = async |ctx: JobContext, (): ()| Ok::<_, HandlerError>(ctx.headers().clone());
        let b = net.node("b").ability("headers", ability).job("headers", job).start().await?;
        let a = net.node("a").start().await?;
        a.connect(target(&gateway)).await?;
        b.connect(target(&gateway)).await?;
        let headers = Headers::from([
            ("traceparent".to_owned(), "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".to_owned()),
            ("tenant".to_owned(), "ä".repeat(400)),
        ]);
        let called = a.request::<Headers>("b", "headers", &()).headers(headers.clone()).await?;
        assert_eq!(called, headers);
        let mut first = a.run("b", "headers", &()).key("k").headers(headers.clone()).await?;
        assert_eq!(within("its result", first.response::<Headers>()).await?, headers);
        // Whoever joins a job has no say in it.
        let mut joined = a.run("b", "headers", &()).key("k").await?;
        assert_eq!(within("its result", joined.response::<Headers>()).await?, headers);
        let large = Headers::from([("x".to_owned(), "x".repeat(nacp::proto::MAX_HEADERS))]);
        let refused = a.request::<Headers>("b", "headers", &()).headers(large).await;
        assert_eq!(refused, Err(RequestError::Headers));
        Ok(())
    }

    async fn apps_call_each_other_through_a_gateway(net: Net) -> Outcome {
        let gateway = net.server("gateway").gateway().start().await?;
        let b = net
            .node("b")
            .ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
            .job("count", count)
            .start()
            .await?;
        let a = net.node("a").start().await?;
        a.connect(target(&gateway)).await?;
        b.connect(target(&gateway)).await?;
        assert_eq!(within("the answer", a.request::<u32>("b", "echo", &7)).await?, 7);
        let mut job = a.run("b", "count", &50).await?;
        for n in 1..=50 {
            assert_eq!(within("an item", job.next()).await.unwrap().decode::<u64>()?, n);
        }
        assert_eq!(job.response::<u64>().await?, 50);
        let mut stream = within("the subscription", a.subscribe("b", "x")).await?;
        b.emit("x", &1)?;
        assert_eq!(within("an event", stream.next()).await.unwrap().decode::<u32>()?, 1);
        let link = a.link(&app("b")).ok_or("there is a link")?;
        assert_eq!((link.state, link.gateway), (LinkState::Online, Some(app("gateway"))));
        Ok(())
    }

    async fn apps_behind_different_gateways_are_reached_through_each(net: Net) -> Outcome {
        let one = net.server("one").gateway().start().await?;
        let two = net.server("two").gateway().start().await?;
        let a = net.node("a").start().await?;
        let echo = async |n: u32| Ok::<_, HandlerError>(n);
        let b = net.node("b").ability("echo", echo).start().await?;
        let c = net.node("c").ability("echo", echo).start().await?;
        for (app, gateway) in [(&a, &one), (&a, &two), (&b, &one), (&c, &two)] {
            app.connect(target(gateway)).await?;
        }
        assert_eq!(within("b", a.request::<u32>("b", "echo", &1)).await?, 1);
        assert_eq!(within("c", a.request::<u32>("c", "echo", &2)).await?, 2);
        let way = |name| a.link(&app(name)).and_then(|link| link.gateway);
        assert_eq!((way("b"), way("c")), (Some(app("one")), Some(app("two"))));
        assert_eq!(refusal(one.connect(target(&two)).await), "dual-gateway");
        Ok(())
    }

    async fn a_policy_says_who_may_come_in(net: Net) -> Outcome {
        let guarded = net.server("guarded").policy(Allowlist::new([app("friend")])).start().await?;
        let friend = net.node("friend").start().await?;
        friend.connect(target(&guarded)).await?;
        let foe = net.node("foe").start().await?;
        assert_eq!(refusal(foe.connect(target(&guarded)).await), "unauthorized");
        assert_eq!(guarded.links().len(), 1);

        let secrets = Secrets::new([(app("knows"), "sesame"), (app("guesses"), "tahini")]);
        let secret = net.server("secret").policy(secrets).start().await?;
        let knows = net.node("knows").auth("sesame").start().await?;
        knows.connect(target(&secret)).await?;
        let guesses = net.node("guesses").auth("sesame").start().await?;
        assert_eq!(refusal(guesses.connect(target(&secret)).await), "unauthorized");
        let learned = guesses.connect(target(&secret)).auth(nacp::Payload::new("tahini")?).await;
        assert_eq!(learned?.as_str(), "secret");
        Ok(())
    }

    async fn a_credential_never_goes_to_whoever_answers(net: Net) -> Outcome {
        let secret = net.server("secret").policy(Secrets::new([(app("knows"), "sesame")])).start().await?;
        let knows = net.node("knows").auth("sesame").start().await?;
        let unnamed = target(&secret).replacen("secret@", "", 1);
        assert_eq!(refusal(knows.connect(unnamed).await), "unauthorized");
        Ok(())
    }

    async fn a_policy_that_panics_lets_nobody_in(net: Net) -> Outcome {
        let server = net.server("server").policy(Panics).start().await?;
        let client = net.node("client").start().await?;
        let refused = within("the refusal", client.connect(target(&server)).into_future()).await;
        assert_eq!(refusal(refused), "limit-reached");
        assert_eq!(server.links().len(), 0);
        Ok(())
    }

    async fn what_is_sent_beside_an_undecided_register_is_handled_behind_it(net: Net) -> Outcome {
        let (decide, decided) = tokio::sync::watch::channel(false);
        let server = net
            .server("server")
            .ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
            .policy(Waits(decided))
            .start()
            .await?;
        let client = net.node("client").start().await?;
        let connecting = tokio::spawn(client.connect(target(&server)).into_future());
        crate::support::until("the register", || server.info().peers == 1).await;
        assert!(!connecting.is_finished());
        decide.send(true)?;
        within("the register", connecting).await??;
        assert_eq!(client.request::<u32>("server", "echo", &1).await?, 1);
        Ok(())
    }

    async fn a_node_that_ends_during_a_policy_ends_at_once(net: Net) -> Outcome {
        let (_decide, decided) = tokio::sync::watch::channel(false);
        let server = net.server("server").policy(Waits(decided)).start().await?;
        let client = net.node("client").reconnect(Reconnect::OFF).start().await?;
        let connecting = tokio::spawn(client.connect(target(&server)).into_future());
        crate::support::until("the register", || server.info().peers == 1).await;
        within("the end", server.terminate()).await;
        assert!(within("the failure", connecting).await?.is_err());
        Ok(())
    }
}

struct Panics;

#[async_trait]
impl RegisterPolicy for Panics {
    #[expect(clippy::panic, reason = "what the test is about")]
    async fn decide(&self, _: &Applicant) -> Admission {
        panic!("undecided")
    }
}

struct Waits(tokio::sync::watch::Receiver<bool>);

#[async_trait]
impl RegisterPolicy for Waits {
    async fn decide(&self, _: &Applicant) -> Admission {
        match self.0.clone().wait_for(|decided| *decided).await {
            Ok(_) => Admission::admit(),
            Err(_) => Admission::refuse(),
        }
    }
}

#[tokio::test]
async fn what_goes_through_a_gateway_survives_the_cut_behind_it() -> Outcome {
    // Ten signals, and the connection between the gateway and b breaks meanwhile.
    let gateway = NApp::builder("gateway")
        .gateway()
        .listen("127.0.0.1:0")
        .start()
        .await?;
    let proxy = Proxy::to(gateway.listen_addrs()[0]).await;
    let quick = Reconnect::after(Duration::from_millis(1));
    let heard = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let hearing = std::sync::Arc::clone(&heard);
    let b = NApp::builder("b")
        .reconnect(quick)
        .job("hear", move |ctx: JobContext, (): ()| {
            let hearing = std::sync::Arc::clone(&hearing);
            async move {
                ctx.progress_and_wait("ready").await?;
                while let Some(nacp::jobs::Signal::Normal(payload)) = ctx.next_signal().await {
                    hearing.lock().unwrap().push(payload.decode::<u32>()?);
                }
                Ok::<_, HandlerError>(())
            }
        })
        .start()
        .await?;
    let a = NApp::builder("a").start().await?;
    a.connect(target(&gateway)).await?;
    b.connect(proxy.addr()).await?;
    sees(&gateway, "b", LinkState::Online).await;
    let mut job = a.run("b", "hear", &()).await?;
    within("the start", job.next()).await.unwrap();
    let mut watch = a.watch_links();
    for n in 0..10 {
        if n == 4 {
            proxy.cut();
            sees(&gateway, "b", LinkState::Offline).await;
        }
        within("an acknowledgement", job.signal(&n)).await?;
    }
    assert_eq!(*heard.lock().unwrap(), (0..10).collect::<Vec<_>>());
    for state in [LinkState::Offline, LinkState::Online] {
        let change = within("the gateway's notice", watch.next()).await.unwrap();
        assert_eq!((change.app, change.state), (app("b"), state));
    }
    assert!(
        futures_util::poll!(Box::pin(watch.next())).is_pending(),
        "the gateway stayed online"
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_request_to_an_app_that_no_gateway_knows_ends_at_once() -> Outcome {
    let net = Net::Memory(nacp::connection::MemoryTransport::new());
    let gateway = net.server("gateway").gateway().start().await?;
    let a = net.node("a").start().await?;
    a.connect(target(&gateway)).await?;
    let clock = Clock::start();
    let error = a.request::<()>("nobody", "x", &()).await.unwrap_err();
    assert_eq!(error, RequestError::UnknownApp(app("nobody")));
    assert!(clock.is_at(0.0), "{clock:?}");
    Ok(())
}

#[tokio::test]
async fn subscriptions_through_a_gateway_survive_its_loss_and_return() -> Outcome {
    let gateway = NApp::builder("gateway")
        .gateway()
        .listen("127.0.0.1:0")
        .start()
        .await?;
    let proxy = Proxy::to(gateway.listen_addrs()[0]).await;
    let quick = || Reconnect::after(Duration::from_millis(1));
    let a = NApp::builder("a").reconnect(quick()).start().await?;
    let b = NApp::builder("b")
        .reconnect(quick())
        .ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
        .start()
        .await?;
    a.connect(proxy.addr()).await?;
    b.connect(target(&gateway)).await?;
    let mut stream = a.subscribe("b", "x").await?;
    for round in 0..5 {
        proxy.cut();
        let mut watch = a.watch_links();
        while a.links()[0].state != LinkState::Online {
            within("the return", watch.next()).await;
        }
        assert_eq!(
            within("the answer", a.request::<u32>("b", "echo", &round)).await?,
            round
        );
        b.emit("x", &round)?;
        assert_eq!(
            within("an event", stream.next())
                .await
                .unwrap()
                .decode::<u32>()?,
            round
        );
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_app_ends_at_once_though_one_behind_its_gateway_was_killed() -> Outcome {
    let net = Net::Memory(nacp::connection::MemoryTransport::new());
    let gateway = net.server("gateway").gateway().start().await?;
    let echo = async |n: u32| Ok::<_, HandlerError>(n);
    let killed = net.node("killed").ability("echo", echo).start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&gateway)).await?;
    killed.connect(target(&gateway)).await?;
    assert_eq!(client.request::<u32>("killed", "echo", &7).await?, 7);
    killed.terminate_now();
    sees(&gateway, "killed", LinkState::Offline).await;
    let clock = Clock::start();
    client.terminate().await;
    assert!(clock.is_at(0.0), "{clock:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_with_a_key_goes_on_when_its_worker_behind_a_gateway_restarts() -> Outcome {
    let net = Net::Memory(nacp::connection::MemoryTransport::new());
    let gateway = net.server("gateway").gateway().start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&gateway)).await?;
    let goes_on = std::sync::Arc::new(tokio::sync::Semaphore::new(0));
    let worker = async || {
        let job =
            async |goes_on: std::sync::Arc<tokio::sync::Semaphore>, ctx: JobContext, n: u32| {
                ctx.progress(&n)?;
                goes_on.acquire().await?.forget();
                Ok::<_, HandlerError>(n)
            };
        let worker = net.node("worker").job("job", (goes_on.clone(), job));
        let worker = worker.start().await?;
        worker.connect(target(&gateway)).await?;
        Ok::<_, Box<dyn std::error::Error>>(worker)
    };
    let first = worker().await?;
    let mut job = client.run("worker", "job", &7).key("a").await?;
    within("the start", job.next()).await.ok_or("a report")?;
    first.terminate().await;
    let _second = worker().await?;
    within("the new start", job.next())
        .await
        .ok_or("a report")?;
    // The old handler may still wait, too.
    goes_on.add_permits(2);
    assert_eq!(within("the answer", job.response::<u32>()).await?, 7);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_credential_goes_to_the_app_that_was_named_and_nobody_else() -> Outcome {
    let net = Net::Wire(Wire::default());
    let secret = nacp::Payload::new("sesame")?;
    for (named, carried) in [(false, None), (true, Some(secret))] {
        let mut hands = net.hands("b").await;
        let a = net.node("a").auth("sesame").start().await?;
        let to = hands.target();
        let address = to.trim_start_matches("b@");
        let connecting = a.connect(if named { &to } else { address }).into_future();
        let connecting = tokio::spawn(connecting);
        if !named {
            // This one only asks who is there.
            assert_eq!(hands.accept().await.admit().await.auth, None);
        }
        let mut first = hands.accept().await;
        assert_eq!(first.admit().await.auth, carried, "named: {named}");
        connecting.await??;
        first.cut();
        let mut again = hands.accept().await;
        assert_eq!(again.asked().await.1.auth, carried, "named: {named}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_timeout_names_the_unsupported_release_of_an_app_behind_a_gateway() -> Outcome {
    let net = Net::Wire(Wire::default());
    let mut hands = net.hands("gateway").await;
    let caller = net.node("caller").start().await?;
    let admit = async |hands: &mut Hands| {
        let mut hand = hands.accept().await;
        hand.info.is_gateway = true;
        hand.admit().await;
        hand
    };
    let (connected, mut hand) = tokio::join!(caller.connect(hands.target()), admit(&mut hands));
    connected?;
    hand.app = app("old");
    hand.info.native.as_mut().ok_or("it is native")?.wire = 1;
    let answer = async {
        let is_introduction = |it: &Message| (it.to == app("old")).then(|| it.id.clone());
        let id = hand.hear_that(is_introduction).await;
        hand.answer(&id, Response::ok(id.clone(), hand.info.to_introduction()));
    };
    let call = caller.request::<()>("old", "echo", &());
    let (result, ()) = tokio::join!(call.timeout(Duration::from_secs(1)), answer);
    let Err(RequestError::TimedOutAfterRefusal(refusal)) = result else {
        return Err(format!("{result:?}").into());
    };
    assert_eq!(refusal.why.as_deref(), Some("version-mismatch"));
    Ok(())
}
