//! Callers notice at once that a worker behind a gateway has crashed or restarted.

use std::time::Duration;

use nacp::{HandlerError, JobContext, NApp, RequestError, Undelivered};
use nacp_test_support::wire::Wire;

use crate::support::{Clock, Net, Outcome, target, within};

async fn join(net: &Net, name: &str, gateway: &NApp) -> NApp {
    let hang = |_: JobContext, (): ()| std::future::pending::<Result<(), HandlerError>>();
    let app = net.node(name).job("hang", hang).start().await.unwrap();
    app.connect(target(gateway)).await.unwrap();
    app
}

#[tokio::test(start_paused = true)]
async fn a_restart_ends_jobs_and_restores_subscriptions_within_a_second() -> Outcome {
    let (net, clock) = (Net::Wire(Wire::default()), Clock::start());
    let gateway = net.server("gateway").gateway().start().await?;
    let worker = join(&net, "worker", &gateway).await;
    let caller = join(&net, "caller", &gateway).await;
    let mut events = caller.subscribe("worker", "tick").await?;
    let mut job = caller.run("worker", "hang", &()).await?;
    clock.reach(1.0).await;
    worker.terminate_now();
    clock.reach(1.5).await;
    let worker = join(&net, "worker", &gateway).await;
    let result = within("the job's end", job.response::<()>()).await;
    assert_eq!(result, Err(RequestError::Gone(Undelivered::SessionLost)));
    clock.reach(1.6).await;
    worker.emit("tick", &7)?;
    let event = within("the event", events.next()).await.unwrap();
    assert_eq!(event.decode::<u32>()?, 7);
    assert_eq!(clock.ms() / 100, 16);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn max_away_counts_from_the_crash() -> Outcome {
    let (net, clock) = (Net::Wire(Wire::default()), Clock::start());
    let gateway = net.server("gateway").gateway().start().await?;
    let worker = join(&net, "worker", &gateway).await;
    let caller = join(&net, "caller", &gateway).await;
    let mut job = caller
        .run("worker", "hang", &())
        .key("k")
        .max_away(Duration::from_secs(8))
        .await?;
    clock.reach(1.0).await;
    worker.terminate_now();
    let result = within("the job's end", job.response::<()>()).await;
    assert_eq!(result, Err(RequestError::Gone(Undelivered::PeerGone)));
    assert_eq!(clock.ms() / 100, 90);
    Ok(())
}
