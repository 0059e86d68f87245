//! Events of another app's bus: subscribe, emit, notify.

use nacp::events::{NotifyError, StreamEnd, SubscribeError};
use nacp::{HandlerError, JobContext, Undelivered};
use nacp_test_support::wire::Wire;

use crate::support::{Net, Outcome, target, within};

over_both! {
    async fn a_subscription_hears_what_its_pattern_matches(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let mut stream = client.subscribe("server", "x:*").await?;
        assert_eq!(server.emit("x:1", &1)?, 1);
        assert_eq!(server.emit("y:1", &2)?, 0);
        assert_eq!(server.emit("x:1:2", &3)?, 0);
        assert_eq!(server.emit("x:2", &4)?, 1);
        for (name, value) in [("x:1", 1), ("x:2", 4)] {
            let item = within("an event", stream.next()).await.unwrap();
            assert_eq!((item.from.as_str(), &*item.name, item.missed), ("server", name, Some(0)));
            assert_eq!(item.decode::<u32>()?, value);
        }
        within("the answer", stream.unsubscribe()).await?;
        assert_eq!(server.emit("x:1", &5)?, 0);
        assert_eq!(client.info().streams, 0);
        Ok(())
    }

    async fn two_subscriptions_for_one_name_are_two(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let a = net.node("a").start().await?;
        let c = net.node("c").start().await?;
        a.connect(target(&server)).await?;
        c.connect(target(&server)).await?;
        let mut s1 = a.subscribe("server", "x:*").await?;
        let mut s2 = a.subscribe("server", "x:*").await?;
        let mut s3 = a.subscribe("server", "x:y").await?;
        let mut of_c = c.subscribe("server", "x:*").await?;

        assert_eq!(server.emit("x:y", &1)?, 4);
        for stream in [&mut s1, &mut s2, &mut s3, &mut of_c] {
            assert_eq!(within("an event", stream.next()).await.unwrap().decode::<u32>()?, 1);
        }
        within("the answer", s1.unsubscribe()).await?;
        assert_eq!(server.emit("x:y", &2)?, 3);
        for stream in [&mut s2, &mut s3, &mut of_c] {
            assert_eq!(within("an event", stream.next()).await.unwrap().decode::<u32>()?, 2);
        }
        drop(s2);
        within("the answer", s3.unsubscribe()).await?;
        assert_eq!(server.emit("x:y", &3)?, 1, "what was dropped has unsubscribed before");
        let mut again = a.subscribe("server", "x:*").await?;
        assert_eq!(server.emit("x:y", &4)?, 2);
        assert_eq!(within("an event", again.next()).await.unwrap().decode::<u32>()?, 4);
        Ok(())
    }

    async fn a_notify_goes_to_one_app_alone(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let a = net.node("a").start().await?;
        let b = net.node("b").start().await?;
        a.connect(target(&server)).await?;
        b.connect(target(&server)).await?;
        let mut of_a = a.subscribe("server", "x").await?;
        let mut of_b = b.subscribe("server", "x").await?;
        assert_eq!(within("the acceptance", server.notify("a", "x", "for a")).await?, 1);
        assert_eq!(server.notify("b", "y", "z").await, Err(NotifyError::NotSubscribed));
        assert_eq!(server.emit("x", "for all")?, 2);
        let text = async |stream: &mut nacp::events::Subscription| {
            within("an event", stream.next()).await.unwrap().decode::<String>()
        };
        assert_eq!(text(&mut of_a).await?, "for a");
        assert_eq!(text(&mut of_a).await?, "for all");
        assert_eq!(text(&mut of_b).await?, "for all");
        Ok(())
    }

    async fn a_notify_does_not_confuse_an_apps_name_with_the_events(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let mut kept = Vec::new();
        for (name, pattern) in [("a", "b:x"), ("a:b", "x"), ("*:b", "y")] {
            let app = net.node(name).start().await?;
            app.connect(target(&server)).await?;
            kept.push((app.subscribe("server", pattern).await?, app));
        }
        assert_eq!(server.notify("a", "b:x", &1).await?, 1);
        assert_eq!(server.notify("a:b", "x", &2).await?, 1);
        assert_eq!(server.notify("a:b", "y", &0).await, Err(NotifyError::NotSubscribed));
        assert_eq!(server.notify("*:b", "y", &3).await?, 1);
        for ((events, _), value) in kept.iter_mut().zip(1..) {
            assert_eq!(within("an event", events.next()).await.unwrap().decode::<u32>()?, value);
        }
        Ok(())
    }

    async fn a_pattern_with_a_jobs_id_hears_its_signal_progress_and_response(net: Net) -> Outcome {
        let relay = async |ctx: JobContext, (): ()| {
            ctx.next_signal().await;
            ctx.next_signal().await;
            ctx.progress(&1)?;
            Ok::<_, HandlerError>(2)
        };
        let server = net.server("server").job("relay", relay).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let job = client.run("server", "relay", &()).await?;
        let name = |what: &str| format!("nacp:event:{}:{what}", job.id().to_text());
        let mut signals = client.subscribe("server", &name("signal")).await?;
        job.signal(&()).await?;
        assert_eq!(within("the signal", signals.next()).await.unwrap().name.as_str(), name("signal"));
        within("the answer", signals.unsubscribe()).await?;

        let mut events = client.subscribe("server", &name("*")).await?;
        job.signal(&()).await?;
        let mut names = Vec::new();
        for _ in 0..3 {
            names.push(within("an event", events.next()).await.unwrap().name.to_string());
        }
        names.sort();
        assert_eq!(names, [name("process"), name("response"), name("signal")]);
        Ok(())
    }

    async fn a_subscription_that_cannot_be_is_refused_with_its_reason(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        for (pattern, reason) in [
            ("nacp:outbound:notify", "not-exposed"),
            ("nacp:inbound:*", "not-exposed"),
            ("nacp:event:*:process", "not-exposed"),
            ("", "bad-target-sub-name"),
        ] {
            let refused = client.subscribe("server", pattern).await.unwrap_err();
            assert_eq!(refused, SubscribeError::Rejected { why: Some(reason.into()) });
        }
        let long = "x".repeat(1025);
        let refused = client.subscribe("server", &long).await.unwrap_err();
        assert_eq!(refused, SubscribeError::Rejected { why: Some("limit-reached".into()) });
        let refused = client.subscribe("nobody", "x").await.unwrap_err();
        assert_eq!(refused, SubscribeError::Undelivered(Undelivered::NoRoute));
        assert_eq!((client.info().streams, client.info().calls), (0, 0));
        Ok(())
    }

    async fn a_stream_ends_with_its_link_and_says_why(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let mut stream = client.subscribe("server", "x").await?;
        assert_eq!(stream.ended(), None);
        server.emit("x", &1)?;
        within("an event", stream.next()).await.unwrap();
        client.disconnect("server").await?;
        assert_eq!(within("the end", stream.next()).await, None);
        assert_eq!(stream.ended(), Some(StreamEnd::Undelivered(Undelivered::PeerGone)));
        Ok(())
    }

    async fn a_dropped_subscribe_leaves_nothing_behind(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        {
            let mut subscribing = Box::pin(client.subscribe("server", "x"));
            // Polled once, so the subscribe is on its way.
            drop(futures_util::poll!(&mut subscribing));
        }
        // Behind the unsubscribe on the same way, so it is done by now.
        let _other = client.subscribe("server", "y").await?;
        assert_eq!(server.emit("x", &1)?, 0);
        assert_eq!(client.info().streams, 1);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_that_keeps_up_misses_nothing() -> Outcome {
    const EVENTS: u32 = 50_000;
    let net = Net::Wire(Wire::default());
    let server = net.server("server").start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&server)).await?;
    let mut stream = client.subscribe("server", "tick").await?;
    let sending = tokio::spawn(async move {
        for n in 0..EVENTS {
            server.notify("client", "tick", &n).await?;
        }
        Ok::<_, NotifyError>(server)
    });
    for n in 0..EVENTS {
        let event = within("an event", stream.next()).await.unwrap();
        assert_eq!((event.decode::<u32>()?, event.missed), (n, Some(0)));
    }
    sending.await??;
    Ok(())
}
