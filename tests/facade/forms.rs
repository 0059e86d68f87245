//! Types that serde encodes differently for binary and text formats, in every place that carries a value.

use std::collections::HashMap;
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr};

use futures_util::stream;
use nacp::connection::MemoryTransport;
use nacp::jobs::Signal;
use nacp::{HandlerError, JobContext, NApp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::stored::Shelf;
use crate::support::{Net, Outcome, target, within};

const V4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged<T> {
    Host { address: T },
}

trait Data: Serialize + DeserializeOwned + Debug + Clone + PartialEq + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Debug + Clone + PartialEq + Send + Sync + 'static> Data
    for T
{
}

/// Sends its argument back in every way, and returns it together with two signals.
async fn mirror<T: Data>(ctx: JobContext, value: T) -> Result<Vec<T>, HandlerError> {
    ctx.progress(&value)?;
    ctx.part(&value).await?;
    ctx.progress_and_wait(&value).await?;
    ctx.napp().emit("seen", &value)?;
    ctx.napp().notify("client", "seen", &value).await?;
    let mut values = vec![value];
    while values.len() < 3
        && let Some(Signal::Normal(signal)) = ctx.next_signal().await
    {
        values.push(signal.decode()?);
    }
    Ok(values)
}

async fn pair<T: Data>() -> (NApp, NApp) {
    let net = Net::Memory(MemoryTransport::new());
    let server = net
        .server("server")
        .ability("echo", async |value: T| Ok::<_, HandlerError>(value))
        .job("mirror", mirror::<T>);
    let server = server.start().await.unwrap();
    let client = net.node("client").start().await.unwrap();
    client.connect(target(&server)).await.unwrap();
    (server, client)
}

async fn survives_everywhere<T: Data>(value: T) -> Outcome {
    let (_server, client) = pair::<T>().await;
    assert_eq!(client.request::<T>("server", "echo", &value).await?, value);
    assert_eq!(client.request_any::<T>("echo", &value).await?, value);

    let mut events = client.subscribe("server", "seen").await?;
    let mut job = client.run("server", "mirror", &value).key("a").await?;
    for _ in 0..3 {
        let item = within("an item", job.next()).await.ok_or("no item")?;
        assert_eq!(item.decode::<T>()?, value);
    }
    for _ in 0..2 {
        let event = within("an event", events.next()).await.ok_or("no event")?;
        assert_eq!(event.decode::<T>()?, value);
    }
    job.signal(&value).await?;
    job.signal_all(stream::iter([&value])).await?;
    assert_eq!(job.response::<Vec<T>>().await?, vec![value.clone(); 3]);
    survives_a_restart(value).await
}

/// Stores its argument as a checkpoint and waits. After a restart, returns the argument and the checkpoint.
async fn resume<T: Data>(ctx: JobContext, value: T) -> Result<(T, T), HandlerError> {
    if let Some(checkpoint) = ctx.last_checkpoint()? {
        return Ok((value, checkpoint));
    }
    ctx.checkpoint(&value).await?;
    ctx.progress(&())?;
    std::future::pending().await
}

async fn survives_a_restart<T: Data>(value: T) -> Outcome {
    let shelf = Shelf::new();
    for is_restarted in [false, true] {
        let net = Net::Memory(MemoryTransport::new());
        let worker = net.server("worker").jobs(shelf.clone());
        let worker = worker.job("resume", resume::<T>).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut job = client.run("worker", "resume", &value).key("a").await?;
        if is_restarted {
            let result = within("the result", job.response::<(T, T)>()).await?;
            assert_eq!(result, (value.clone(), value.clone()));
        } else {
            within("the checkpoint", job.next())
                .await
                .ok_or("no checkpoint")?;
        }
        worker.terminate_now();
    }
    Ok(())
}

#[tokio::test]
async fn a_map_with_address_keys_arrives_everywhere() -> Outcome {
    survives_everywhere(HashMap::from([(IpAddr::V4(V4), 1)])).await
}

#[tokio::test]
async fn an_address_in_a_tagged_enum_arrives_everywhere() -> Outcome {
    survives_everywhere(Tagged::Host { address: V4 }).await
}
