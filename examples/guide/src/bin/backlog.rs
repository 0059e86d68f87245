use nacp::connection::{MemoryTransport, Reconnect};
use nacp::{HandlerError, NApp};
use serde::Deserialize;
use tokio::sync::oneshot;

#[derive(Deserialize)]
struct Warning {
    reason: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let network = MemoryTransport::new();
    let _server = NApp::builder("server")
        .transport(network.clone())
        .listen("memory")
        .ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
        .start()
        .await?;
    let client = NApp::builder("client")
        .transport(network.clone())
        .reconnect(Reconnect::OFF)
        .queue_max_count(2)
        .config(|config| config.queue_max_bytes(1 << 20))
        .start()
        .await?;
    client.connect("server@memory").await?;

    let mut links = client.watch_links();
    network.cut();
    if let Some(change) = links.next().await {
        println!("link: {}", change.state.as_str());
    }

    let (sender, warning) = oneshot::channel();
    client.listen_once("nacp:internal:backlog:warning", |event| {
        _ = sender.send(event.payload().decode::<Warning>());
    })?;
    let calls = [1, 2, 3].map(|n| client.request::<u32>("server", "echo", &n));
    let calls = calls.map(|call| tokio::spawn(call.into_future()));
    println!("warning: {}", warning.await??.reason);

    client.connect("server@memory").await?;
    for call in calls {
        println!("{:?}", call.await?);
    }
    client.terminate().await;
    Ok(())
}
