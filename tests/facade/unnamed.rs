//! Connects to an address without an app's name (specification, 4.1.5 and 4.1.7).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use nacp::auth::Secrets;
use nacp::connection::{ConnectStage, MemoryTransport, Reconnect};
use nacp::monitor::LinkState;
use nacp::{Builder, HandlerError, NApp};
use nacp_test_support::faults::Flow;
use nacp_test_support::wire::{VOID, Wire};

use crate::support::{Clock, Net, Outcome, app, sees, target, under_way, until};

/// A server that admits `worker` and `other`, each with the credential `sesame`.
fn guarded(net: &Net) -> Builder {
    let secrets = ["worker", "other"].map(|name| (app(name), "sesame"));
    net.server("server").policy(Secrets::new(secrets))
}

async fn assert_reconnects(client: &NApp, cut: impl FnOnce()) {
    let mut changes = client.watch_links();
    cut();
    for state in [LinkState::Offline, LinkState::Online] {
        assert_eq!(changes.next().await.unwrap().state, state);
    }
}

#[tokio::test(start_paused = true)]
async fn connecting_by_address_alone_does_not_fail_with_an_attempt_elsewhere() -> Outcome {
    // An attempt that is waiting after 4 s does not give its address up for the next one.
    for addresses in ["server.memory", "server.memory,closed.memory"] {
        let net = Net::Wire(Wire::default());
        let _server = net.server("server").start().await?;
        let client = net.node("client").start().await?;
        let clock = Clock::start();
        let elsewhere = under_way(client.connect(format!("server@{VOID}")).into_future());
        assert_eq!(client.connect(addresses).await?, app("server"));
        assert!(clock.is_at(10.0), "{clock:?}");
        let error = elsewhere.await?.unwrap_err();
        assert_eq!(error.to_string(), "cannot register: response-timeout");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn connecting_again_by_address_alone_keeps_the_credential_for_reconnects() -> Outcome {
    let network = MemoryTransport::new();
    let net = Net::Memory(network.clone());
    let server = guarded(&net).start().await?;
    let worker = net.node("worker").auth("sesame").start().await?;
    worker.connect(target(&server)).await?;
    worker.connect("server.memory").await?;
    assert_reconnects(&worker, || network.cut()).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_credential_for_a_gateway_is_kept_too() -> Outcome {
    let network = MemoryTransport::new();
    let net = Net::Memory(network.clone());
    let gateway = guarded(&net).gateway().start().await?;
    let double = async |n: u32| Ok::<_, HandlerError>(2 * n);
    let worker = net.node("worker").auth("sesame").ability("double", double);
    let worker = worker.start().await?;
    let other = net.node("other").auth("sesame").start().await?;
    for member in [&worker, &other] {
        member.connect(target(&gateway)).await?;
        member.connect("server.memory").await?;
    }
    assert_eq!(other.request::<u32>("worker", "double", &1).await?, 2);
    network.cut();
    assert_eq!(other.request::<u32>("worker", "double", &21).await?, 42);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_credential_is_kept_if_the_app_dials_in_during_the_attempt() -> Outcome {
    let wire = Wire::default();
    let net = Net::Wire(wire.clone());
    let server = guarded(&net).reconnect(Reconnect::OFF).start().await?;
    let worker = net.server("worker").auth("sesame").start().await?;
    let named = net.line_to(&server).await;
    worker.connect(named.target()).await?;
    named.refuse(true);
    named.cut();
    sees(&worker, "server", LinkState::Offline).await;

    // The first connection learns the name. The second one's register, which the server would refuse, is lost.
    let (address, unnamed) = wire.line_to("server.memory");
    let (line, dials) = (Arc::clone(&unnamed), AtomicUsize::new(0));
    let connect = worker.connect(address).on_stage(move |stage| {
        if matches!(stage, ConnectStage::Dialling) && dials.fetch_add(1, Ordering::Relaxed) == 1 {
            line.both(Flow::Swallow);
        }
    });
    let connect = tokio::spawn(connect.into_future());
    until("the second connection", || unnamed.accepted() == 2).await;
    let inbound = net.line_to(&worker).await;
    server.connect(inbound.target()).await?;
    assert_eq!(connect.await??, app("server"));

    named.refuse(false);
    unnamed.both(Flow::Pass);
    assert_reconnects(&worker, || inbound.cut()).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn reconnects_follow_an_app_that_was_found_at_a_new_address() -> Outcome {
    let network = MemoryTransport::new();
    let net = Net::Memory(network.clone());
    let old = net.server("server").start().await?;
    let client = net.node("client").auth("sesame").start().await?;
    client.connect(target(&old)).await?;
    old.terminate_now();
    sees(&client, "server", LinkState::Offline).await;
    let _moved = net.node("server").listen("new.memory").start().await?;
    client.connect("new.memory").await?;
    assert_reconnects(&client, || network.cut()).await;
    Ok(())
}
