//! Typed contracts reach every kind of call, and change nothing on the wire.

use std::time::Duration;

use futures_util::StreamExt as _;
use nacp::connection::MemoryTransport;
use nacp::events::EventType;
use nacp::hub::HubConfig;
use nacp::jobs::{JobType, TypedContext};
use nacp::serving::{Ability, with_schema};
use nacp::store::JobStore;
use nacp::{AbilityContext, HandlerError, Headers, JobContext, NApp, RequestError};

use crate::support::{Net, Outcome, target};

const ADD: Ability<(i64, i64), i64> = Ability::new("add");
const TRACE: Ability<(), String> = Ability::new("trace");
const COUNT: JobType<u32, String, u32> = JobType::new("count");
const WAIT: JobType<(), ()> = JobType::new("wait");
const TICK: EventType<u32> = EventType::new("clock:tick");

async fn count(
    unit: &'static str,
    ctx: TypedContext<u32>,
    to: u32,
) -> Result<String, HandlerError> {
    ctx.progress(&1)?;
    ctx.clone().progress_and_wait(&2).await?;
    ctx.part(&to).await?;
    Ok(format!("{to} {unit}"))
}

async fn pair(net: &Net) -> (NApp, NApp) {
    let add = async |(a, b): (i64, i64)| Ok::<_, HandlerError>(a + b);
    let trace = async |ctx: AbilityContext, (): ()| {
        Ok::<_, HandlerError>(ctx.headers()["traceparent"].to_string())
    };
    let wait = async |ctx: TypedContext<()>, (): ()| Err::<(), _>(ctx.interrupted().await);
    let server = net
        .server("server")
        .serve(ADD, with_schema(add))
        .serve(TRACE, trace)
        .serve_job(COUNT, with_schema(("sheep", count)))
        .serve_job(WAIT, wait);
    let server = server.start().await.unwrap();
    let caller = net.node("caller").start().await.unwrap();
    caller.connect(target(&server)).await.unwrap();
    (server, caller)
}

fn memory() -> Net {
    Net::Memory(MemoryTransport::new())
}

#[tokio::test(start_paused = true)]
async fn an_ability_is_called_with_the_usual_options() -> Outcome {
    let (_server, caller) = pair(&memory()).await;
    assert_eq!(ADD.request(&caller, "server", &(1, 2)).await?, 3);
    assert_eq!(ADD.request_any(&caller, &(3, 4)).idempotent().await?, 7);
    let headers = Headers::from([("traceparent".into(), "00-1".into())]);
    let traced = TRACE.request(&caller, "server", &()).headers(headers);
    assert_eq!(traced.await?, "00-1");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_has_typed_items_and_the_usual_options() -> Outcome {
    let (_server, caller) = pair(&memory()).await;
    let direct = COUNT.run(&caller, "server", &9).key("direct").await?;
    let balanced = COUNT.run_any(&caller, &9).start()?;
    for mut job in [direct, balanced] {
        let items = job.by_ref().map(|item| (item.decode(), item.is_part));
        assert_eq!(
            items.collect::<Vec<_>>().await,
            [(Ok(1), false), (Ok(2), false), (Ok(9), true)]
        );
        assert_eq!(job.response().await?, "9 sheep");
    }
    let mut joined = COUNT.join(&caller, "server", "direct").await?;
    assert_eq!(joined.response().await?, "9 sheep");
    assert_eq!(joined.is_joined(), Some(true));
    assert_eq!(COUNT.run_any(&caller, &4).await?, "4 sheep");

    let limited = WAIT.run(&caller, "server", &());
    let mut limited = limited.timeout(Duration::from_secs(1)).await?;
    assert_eq!(limited.response().await, Err(RequestError::TimedOut));
    let mut job = WAIT.run(&caller, "server", &()).await?;
    job.abort().await?;
    let aborted = job.response().await;
    assert!(matches!(aborted, Err(RequestError::Aborted(_))));
    Ok(())
}

#[tokio::test]
async fn a_job_is_enqueued_at_a_hub() -> Outcome {
    let (net, folder) = (memory(), tempfile::tempdir()?);
    let store = JobStore::open(folder.path().join("hub"))?;
    let hub = net.server("hub").hub(store, HubConfig::new([COUNT.name()]));
    let (hub, (server, caller)) = (hub.start().await?, pair(&net).await);
    caller.connect(target(&hub)).await?;
    let record = COUNT.enqueue(&caller, "hub", "flock", &5).await?;
    assert_eq!(record.name, "count");
    let mut job = COUNT.join(&caller, "hub", "flock").await?;
    server.connect(target(&hub)).await?;
    assert_eq!(job.response().await?, "5 sheep");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_event_reaches_typed_and_untyped_subscribers() -> Outcome {
    let (server, caller) = pair(&memory()).await;
    let mut typed = TICK.subscribe(&caller, "server").await?;
    let mut untyped = caller.subscribe("server", "clock:*").await?;
    assert_eq!(TICK.emit(&server, &1)?, 2);
    assert_eq!(TICK.notify(&server, "caller", &2).await?, 2);
    server.emit("clock:tick", "three")?;
    for tick in [1, 2] {
        assert_eq!(typed.next().await.unwrap().decode()?, tick);
        assert_eq!(untyped.next().await.unwrap().decode::<u32>()?, tick);
    }
    let wrong = typed.next().await.unwrap();
    assert!(wrong.decode().is_err());
    assert_eq!(wrong.payload.decode::<String>()?, "three");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn either_side_may_use_the_name_as_a_string() -> Outcome {
    let (server, caller) = pair(&memory()).await;
    assert_eq!(caller.request::<i64>("server", "add", &[1, 2]).await?, 3);
    let mut job = caller.run("server", "count", &2).await?;
    assert_eq!(job.response::<String>().await?, "2 sheep");
    let declared = caller.introduce("server").await?;
    let schemas = [&declared.abilities[0].result, &declared.events[0].argument];
    assert!(
        schemas
            .iter()
            .all(|schema| schema.as_ref().unwrap().contains("integer"))
    );

    let disagreeing = nacp::Handlers::default()
        .ability("add", async |_: [i64; 2]| Ok::<_, HandlerError>("three"))
        .job("count", async |_: JobContext, to: u32| {
            Ok::<_, HandlerError>(to.to_string())
        });
    caller.add_handlers(disagreeing)?;
    assert_eq!(
        COUNT.run(&server, "caller", &7).await?.response().await?,
        "7"
    );
    let wrong = ADD.request(&server, "caller", &(1, 2)).await;
    assert!(matches!(wrong, Err(RequestError::Decode(_))));
    Ok(())
}
