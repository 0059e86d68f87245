//! Handlers that wait for a shutdown.

use std::time::Duration;

use nacp::connection::MemoryTransport;
use nacp::jobs::TypedContext;
use nacp::stream::Sender;
use nacp::{AbilityContext, Builder, HandlerError, JobContext, NApp};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

const LIMIT: Duration = Duration::from_secs(30);

#[nacp::service]
trait Feed {
    async fn follow(&self, ctx: JobContext, output: Sender<u32>) -> Result<(), HandlerError>;
    async fn work(&self, ctx: TypedContext<u32>) -> Result<(), HandlerError>;
}

struct Endless;

impl Feed for Endless {
    async fn follow(&self, ctx: JobContext, mut output: Sender<u32>) -> Result<(), HandlerError> {
        output.send(0).await?;
        ctx.draining().await;
        Ok(output.send(1).await?)
    }

    async fn work(&self, ctx: TypedContext<u32>) -> Result<(), HandlerError> {
        ctx.draining().await;
        Ok(())
    }
}

async fn pair(server: Builder) -> (NApp, NApp) {
    let network = MemoryTransport::new();
    let server = server
        .transport(network.clone())
        .listen("here")
        .start()
        .await
        .unwrap();
    let client = NApp::builder("client")
        .transport(network)
        .start()
        .await
        .unwrap();
    client.connect("server@here").await.unwrap();
    (server, client)
}

#[tokio::test(start_paused = true)]
async fn a_stream_notices_a_drain_and_ends_it_early() {
    let follow =
        async |ctx: JobContext, (): (), output: Sender<u32>| Endless.follow(ctx, output).await;
    let (server, client) = pair(NApp::builder("server").job("follow", follow)).await;
    let (_, mut items, _job) = client
        .run("server", "follow", &())
        .open::<(), u32>()
        .await
        .unwrap();
    assert_eq!(items.recv().await.unwrap(), Some(0));
    let start = Instant::now();
    let rest = async { [items.recv().await.unwrap(), items.recv().await.unwrap()] };
    assert_eq!(tokio::join!(server.drain(LIMIT), rest).1, [Some(1), None]);
    assert_eq!(start.elapsed().as_secs(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_drain_lets_the_endless_methods_of_a_service_end() {
    let (server, client) = pair(NApp::builder("server").handlers(Endless.into_handlers())).await;
    let feed = FeedClient::new(&client, "server");
    let job = tokio::spawn(feed.work().into_future());
    let mut items = feed.follow();
    assert_eq!(items.recv().await.unwrap(), Some(0));
    timeout(LIMIT, items.recv()).await.unwrap_err();
    let start = Instant::now();
    let rest = async { [items.recv().await.unwrap(), items.recv().await.unwrap()] };
    assert_eq!(tokio::join!(server.drain(LIMIT), rest).1, [Some(1), None]);
    job.await.unwrap().unwrap();
    assert_eq!(start.elapsed().as_secs(), 0);
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_shutdown_completes_earlier_and_later_waits() {
    for kind in 0..4 {
        let (sender, mut contexts) = mpsc::unbounded_channel();
        let keep = move |ctx: AbilityContext, (): ()| {
            sender.send(ctx).unwrap();
            async { Ok::<_, HandlerError>(()) }
        };
        let (server, client) = pair(NApp::builder("server").ability("keep", keep)).await;
        client.request::<()>("server", "keep", &()).await.unwrap();
        let ctx = contexts.recv().await.unwrap();
        let early = ctx.clone();
        let mut early = tokio::spawn(async move { early.draining().await });
        timeout(LIMIT, &mut early).await.unwrap_err();
        match kind {
            0 => _ = server.drain(LIMIT).await,
            1 => server.finish_jobs(LIMIT).await,
            2 => _ = server.terminate().await,
            _ => server.terminate_now(),
        }
        timeout(LIMIT, early).await.unwrap().unwrap();
        timeout(LIMIT, ctx.draining()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_output_for_a_caller_that_stays_offline_holds_up_a_drain_for_15_s() {
    let (server, client) = pair(NApp::builder("server").handlers(Endless.into_handlers())).await;
    let mut items = FeedClient::new(&client, "server").follow();
    assert_eq!(items.recv().await, Ok(Some(0)));
    client.terminate_now();
    let start = Instant::now();
    server.drain(LIMIT).await;
    assert_eq!(start.elapsed().as_secs(), 15);
}
