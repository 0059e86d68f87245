//! Permissions to offer, watch and control jobs, and key scopes (specification, 15.6).

use std::assert_matches;
use std::time::Duration;

use nacp::auth::{Allowed, Allowlist, Grants, JobAccess, JobAction, Rights, Wish};
use nacp::connection::MemoryTransport;
use nacp::jobs::Signal;
use nacp::store::JobStore;
use nacp::{AppId, Builder, HandlerError, JobContext, NApp, RequestError, SendError, Undelivered};

use crate::support::{Net, Outcome, app, target, within};

fn network() -> Net {
    Net::Memory(MemoryTransport::new())
}

async fn connected(builder: Builder, to: &NApp) -> Result<NApp, Box<dyn std::error::Error>> {
    let app = builder.start().await?;
    app.connect(target(to)).await?;
    Ok(app)
}

/// Returns the worker's id.
async fn payroll(ctx: JobContext, (): ()) -> Result<String, HandlerError> {
    Ok(ctx.napp().app_id().to_string())
}

/// Returns its argument after the first signal.
async fn export(ctx: JobContext, n: u32) -> Result<u32, HandlerError> {
    ctx.next_signal().await;
    ctx.check()?;
    Ok(n)
}

async fn dispatch(app: &NApp) -> Result<String, RequestError> {
    app.run_any("payroll", &()).fail_fast().await
}

#[tokio::test(start_paused = true)]
async fn only_an_app_with_permission_to_offer_receives_work() -> Outcome {
    let (net, grants) = (network(), Grants::default());
    let hub = net.server("hub").rights(grants.clone()).start().await?;
    let _guest = connected(net.node("guest").job("payroll", payroll), &hub).await?;
    assert_eq!(dispatch(&hub).await, Err(RequestError::NoWorker));

    grants.set(app("worker/*"), Allowed::default().offer("payroll"));
    assert_eq!(dispatch(&hub).await, Err(RequestError::NoWorker));
    let _worker = connected(net.node("worker/1").job("payroll", payroll), &hub).await?;
    assert_eq!(
        [dispatch(&hub).await?, dispatch(&hub).await?],
        ["worker/1"; 2]
    );

    grants.reset(&app("worker/*"));
    assert_eq!(dispatch(&hub).await, Err(RequestError::NoWorker));
    grants.set(app("guest"), Allowed::default().offer("*"));
    hub.revise_rights();
    assert_eq!(dispatch(&hub).await?, "guest");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_gateway_lists_only_permitted_offers() -> Outcome {
    let (net, grants) = (
        network(),
        Grants::new(Allowed::default().call("NApp.members").offer("render")),
    );
    let gateway = net
        .server("gateway")
        .gateway()
        .rights(grants.clone())
        .start()
        .await?;
    let _guest = connected(net.node("guest").job("payroll", payroll), &gateway).await?;
    let hub = connected(net.node("hub"), &gateway).await?;
    assert_eq!(dispatch(&hub).await, Err(RequestError::NoWorker));

    let mut changes = hub.watch_members().await;
    grants.set(app("guest"), Allowed::default().offer("payroll"));
    gateway.revise_rights();
    within("the new declaration", changes.next()).await;
    assert_eq!(dispatch(&hub).await?, "guest");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_confined_request_goes_only_to_its_name_prefix() -> Outcome {
    let net = network();
    let hub = net.server("hub").start().await?;
    let _guest = connected(net.node("guest").job("payroll", payroll), &hub).await?;
    let confined = || hub.run_any::<String>("payroll", &()).among("worker/*");
    assert_eq!(
        confined().timeout(Duration::from_secs(30)).await,
        Err(RequestError::TimedOut)
    );
    let _worker = connected(net.node("worker/1").job("payroll", payroll), &hub).await?;
    for key in ["a", "b", "c", "d"] {
        assert_eq!(confined().key(key).await?, "worker/1");
    }
    Ok(())
}

#[tokio::test]
async fn users_keep_their_own_keys_across_a_restart() -> Outcome {
    let path = std::env::temp_dir().join(format!("nacp-scopes-{}.redb", std::process::id()));
    let (net, store) = (network(), JobStore::open(&path)?);
    let start = || {
        net.server("worker")
            .policy(Allowlist::new([app("first"), app("second")]))
            .jobs(store.clone())
            .job("export", export)
            .start()
    };
    let worker = start().await?;
    let (first, second) = (
        connected(net.node("first"), &worker).await?,
        connected(net.node("second"), &worker).await?,
    );
    let mut job = first.run("worker", "export", &1).key("report").await?;
    job.accepted().await?;
    worker.drain(Duration::from_secs(10)).await;
    let worker = start().await?;
    second.connect(target(&worker)).await?;

    let guessed = second
        .join("worker", "export", "report")
        .await?
        .response::<u32>()
        .await;
    assert_matches!(guessed, Err(RequestError::NotFound(_)));
    assert_eq!(second.jobs("worker").await?, []);
    let mut own = second.run("worker", "export", &2).key("report").await?;
    own.abort().await?;
    assert_matches!(own.response::<u32>().await, Err(RequestError::Aborted(_)));

    job.signal(&()).await?;
    assert_eq!(
        (job.response::<u32>().await?, job.is_joined()),
        (1, Some(true))
    );
    std::fs::remove_file(path)?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn watching_does_not_include_starting_or_controlling() -> Outcome {
    let (net, grants) = (network(), Grants::new(Allowed::default().watch("export")));
    grants.set(app("owner"), Allowed::default().run("export"));
    let worker = net
        .server("worker")
        .rights(grants)
        .job("export", export)
        .start()
        .await?;
    let (owner, viewer) = (
        connected(net.node("owner"), &worker).await?,
        connected(net.node("viewer"), &worker).await?,
    );
    let job = owner.run("worker", "export", &7).key("a").await?;
    job.accepted().await?;

    assert_eq!(viewer.jobs("worker").await?[0].id, job.id());
    let refused = Err(SendError::Undelivered(Undelivered::Refused));
    assert_eq!(
        viewer.join("worker", "export", "a").await?.abort().await,
        refused
    );
    let mut view = viewer.join("worker", "export", "a").await?;
    view.accepted().await?;
    assert_eq!(view.pause().await, refused);
    assert_eq!(
        viewer
            .steer("worker", &job.id(), Signal::Abort)
            .await
            .unwrap_err()
            .why(),
        Some("forbidden")
    );
    let mut started = viewer.run("worker", "export", &1).key("b").await?;
    assert_eq!(
        started.response::<u32>().await.unwrap_err().why(),
        Some("forbidden")
    );

    job.signal(&()).await?;
    assert_eq!(view.response::<u32>().await?, 7);
    Ok(())
}

/// Any app may watch a public job. Everything else is for its owner.
struct PublicKeys;

impl Rights for PublicKeys {
    fn allow(&self, _: &AppId, _: Wish<'_>) -> bool {
        true
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        let is_public = access.action == JobAction::Watch && access.key == Some("public");
        Some(is_public || access.owner.is_none_or(|owner| owner == app))
    }
}

#[tokio::test(start_paused = true)]
async fn permissions_see_the_key_and_the_owner_of_a_retained_outcome() -> Outcome {
    let net = network();
    let worker = net
        .server("worker")
        .rights(PublicKeys)
        .job("payroll", payroll)
        .start()
        .await?;
    let (owner, guest) = (
        connected(net.node("owner"), &worker).await?,
        connected(net.node("guest"), &worker).await?,
    );
    for (key, refusal) in [("public", None), ("private", Some("forbidden"))] {
        owner
            .run("worker", "payroll", &())
            .key(key)
            .await?
            .response::<String>()
            .await?;
        for request in [
            guest.join("worker", "payroll", key),
            guest.run("worker", "payroll", &()).key(key),
        ] {
            let read = request.await?.response::<String>().await;
            assert_eq!(
                read.as_ref().err().map(RequestError::why),
                refusal.map(Some)
            );
        }
    }
    Ok(())
}
