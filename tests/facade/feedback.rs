//! Nodes that listen to traffic which their listening causes.

use std::time::Duration;

use nacp::events::{SubscribeError, Subscription};
use nacp::monitor::LinkState;
use nacp::proto::MessageType;
use nacp::{Builder, NApp};
use nacp_test_support::deadline::if_ready;
use nacp_test_support::wire::Wire;

use crate::support::{Net, Outcome, sees, target, within};

fn quiet(builder: Builder) -> Builder {
    builder.heartbeat_interval(None)
}

fn sent(node: &NApp, message_type: MessageType) -> u64 {
    node.totals().sent_of(Some(message_type))
}

/// What a stream has got until now.
fn names(stream: &mut Subscription) -> Vec<String> {
    let mut names = Vec::new();
    while let Some(Some(item)) = if_ready(stream.next()) {
        names.push(item.name.to_string());
    }
    names
}

/// Waits until no message is under way any more, and checks that none follows.
async fn come_to_rest(nodes: &[&NApp]) {
    let totals = || nodes.iter().map(|node| node.totals()).collect::<Vec<_>>();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = totals();
    tokio::time::sleep(Duration::from_secs(3600)).await;
    assert_eq!(totals(), before, "the count of messages grows by itself");
}

over_both! {
    async fn patterns_that_cover_internal_traffic_get_the_users_own_events_alone(net: Net) -> Outcome {
        let b = quiet(net.server("b")).start().await?;
        let a = quiet(net.node("a")).start().await?;
        a.connect(target(&b)).await?;
        let refused = a.subscribe("b", "nacp:outbound:notify").await.unwrap_err();
        assert_eq!(refused, SubscribeError::Rejected { why: Some("not-exposed".into()) });
        let mut streams = Vec::new();
        for pattern in ["nacp:*:notify", "*:outbound:*", "*:*:*"] {
            streams.push(a.subscribe("b", pattern).await?);
        }
        for name in ["nacp:x:notify", "x:outbound:y", "x:y:z"] {
            b.emit(name, &())?;
        }
        // Traffic of every kind that the patterns would cover, and the last word of all.
        a.heartbeat("b").await?;
        b.emit("a:outbound:notify", &())?;
        a.heartbeat("b").await?;
        let got: Vec<_> = streams.iter_mut().map(names).collect();
        assert_eq!(got[0], ["nacp:x:notify"]);
        assert_eq!(got[1], ["x:outbound:y", "a:outbound:notify"]);
        assert_eq!(got[2], ["nacp:x:notify", "x:outbound:y", "x:y:z", "a:outbound:notify"]);
        Ok(())
    }

    async fn a_loop_of_the_users_own_keeps_links_alive_and_ends_with_the_node(net: Net) -> Outcome {
        // Each `x:1` makes the next.
        let a = net.server("a").start().await?;
        let b = net.node("b").start().await?;
        b.connect(target(&a)).await?;
        let mut stream = b.subscribe("a", "x:1").await?;
        let napp = a.to_unowned();
        a.listen("x:1", move |_| {
            let napp = napp.clone();
            tokio::spawn(async move { napp.emit("x:1", &()) });
        })?;
        a.emit("x:1", &())?;
        for _ in 0..100 {
            within("an event", stream.next()).await.unwrap();
        }
        within("a heartbeat", b.heartbeat("a")).await?;
        within("a heartbeat", a.heartbeat("b")).await?;
        assert_eq!(b.links()[0].state, LinkState::Online);
        within("the end", a.terminate()).await;
        within("the end of the stream", async { while stream.next().await.is_some() {} }).await;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn two_that_listen_to_each_other_come_to_rest() -> Outcome {
    for pattern in ["nacp:*:notify", "*:inbound:*", "*:*:*"] {
        let net = Net::Wire(Wire::default());
        let b = quiet(net.server("b")).start().await?;
        let a = quiet(net.node("a")).start().await?;
        a.connect(target(&b)).await?;
        sees(&b, "a", LinkState::Online).await;
        let mut of_b = a.subscribe("b", pattern).await?;
        let _of_a = b.subscribe("a", pattern).await?;
        let _plain = a.subscribe("b", "x").await?;
        b.emit("x", &1)?;
        come_to_rest(&[&a, &b]).await;
        assert_eq!(names(&mut of_b), [""; 0], "{pattern}");
        assert_eq!(sent(&b, MessageType::Notify), 1, "{pattern}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_ring_of_three_that_listen_to_all_comes_to_rest() -> Outcome {
    let net = Net::Wire(Wire::default());
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(quiet(net.server(name)).start().await?);
    }
    for (from, to) in [(0, 1), (1, 2), (2, 0)] {
        nodes[from].connect(target(&nodes[to])).await?;
    }
    let mut streams = Vec::new();
    for (from, to) in [(0, "b"), (1, "c"), (2, "a")] {
        streams.push(nodes[from].subscribe(to, "*:*:*").await?);
    }
    nodes[0].emit("x:y:z", &1)?;
    come_to_rest(&nodes.iter().collect::<Vec<_>>()).await;
    let notifies: u64 = nodes
        .iter()
        .map(|node| sent(node, MessageType::Notify))
        .sum();
    assert_eq!(notifies, 1);
    Ok(())
}
