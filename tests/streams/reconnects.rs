//! While the link lives, each item arrives once and in order (17.2).

use std::time::Duration;

use bytes::Bytes;
use nacp::connection::OverflowPolicy;
use nacp::{Builder, NApp};

use crate::support::{Apps, drain, node, source};

/// Echoes 300 kB over a slow connection that is cut every second, before its largest item could pass.
async fn echo_through_cuts(apps: &Apps, client: &NApp, name: &str) {
    apps.network.throttle(name, 40_000);
    let sizes = [0, 1, 300, 9000, 90_000].into_iter().cycle();
    let items = Vec::from_iter(
        (0..15)
            .zip(sizes)
            .map(|(first, len)| Bytes::from_iter((first..=250).cycle().take(len))),
    );
    let (input, output, _) = client
        .run("server", "cat", &())
        .open::<Bytes, Bytes>()
        .await
        .unwrap();
    let cutting = async {
        for _ in 0..300 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            apps.network.isolate(name);
            apps.network.heal(name);
        }
    };
    let (sent, (echoed, end)) = tokio::select! {
        both = async { tokio::join!(input.send_from(source(items.clone())), drain(output)) } => both,
        () = cutting => panic!("the stream makes no progress"),
    };
    sent.unwrap();
    assert_eq!((end.as_str(), echoed == items), ("end", true));
    assert_eq!(client.totals().count_of(nacp::link::Reason::Poisoned), 0);
}

#[tokio::test(start_paused = true)]
async fn frequent_cuts_of_a_slow_link_lose_nothing_under_any_policy() {
    let policies: [fn(Builder) -> Builder; 4] = [
        |app| app,
        |app| app.overflow(OverflowPolicy::Wait).queue_max_count(1),
        |app| app.overflow(OverflowPolicy::Evict).queue_max_count(2),
        |app| {
            app.overflow(OverflowPolicy::Strict)
                .config(|it| it.queue_max_bytes(4096))
        },
    ];
    for policy in policies {
        let apps = Apps::with(policy).await;
        echo_through_cuts(&apps, &apps.client, "client").await;
    }
}

#[tokio::test(start_paused = true)]
async fn cuts_behind_a_gateway_lose_nothing() {
    let apps = Apps::new().await;
    let _gateway = node(&apps.network, "gateway")
        .gateway()
        .listen("gateway")
        .start()
        .await
        .unwrap();
    let remote = node(&apps.network, "remote").start().await.unwrap();
    for app in [&apps.server, &remote] {
        app.connect("gateway@gateway").await.unwrap();
    }
    echo_through_cuts(&apps, &remote, "remote").await;
}
