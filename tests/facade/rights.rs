//! Authorization of admitted apps (specification, section 10).

use std::assert_matches;

use nacp::auth::{Allowed, Grants};
use nacp::events::SubscribeError;
use nacp::jobs::Signal;
use nacp::{HandlerError, JobContext, NApp, RequestError};

use crate::support::{Net, Outcome, app, target, within};

async fn wait(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    ctx.progress(&1)?;
    Err(ctx.interrupted().await.into())
}

async fn worker(net: &Net, grants: &Grants) -> Result<NApp, nacp::StartError> {
    let echo = async |n: u32| Ok::<_, HandlerError>(n);
    let worker = net.server("worker").rights(grants.clone());
    let worker = worker.ability("echo", echo).ability("secret", echo);
    worker.job("wait", wait).job("other", wait).start().await
}

fn is_forbidden<T: std::fmt::Debug>(result: Result<T, RequestError>) -> bool {
    matches!(&result, Err(RequestError::Refused(told)) if told.why.as_deref() == Some("forbidden"))
}

over_both! {
    async fn an_app_may_do_what_it_is_allowed_and_is_told_what_not(net: Net) -> Outcome {
        let grants = Grants::new(Allowed::default().call("echo").run("wait").hear("clock:*"));
        let worker = worker(&net, &grants).await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        assert_eq!(client.request::<u32>("worker", "echo", &7).await?, 7);
        assert!(is_forbidden(client.request::<u32>("worker", "secret", &7).await));
        let mut job = client.run("worker", "other", &()).await?;
        assert!(is_forbidden(job.response::<()>().await));
        let mut job = client.run("worker", "other", &()).key("a").await?;
        assert!(is_forbidden(job.response::<()>().await));
        let mut job = client.join("worker", "other", "a").await?;
        assert!(is_forbidden(job.response::<()>().await));
        // What the protocol needs is everybody's.
        client.heartbeat("worker").await?;
        client.introduce("worker").await?;

        let mut ticks = client.subscribe("worker", "clock:*").await?;
        for pattern in ["*:*", "login:new"] {
            let refused = client.subscribe("worker", pattern).await.unwrap_err();
            assert_eq!(refused, SubscribeError::Rejected { why: Some("forbidden".into()) });
        }
        worker.emit("login:new", &1)?;
        worker.emit("clock:tick", &2)?;
        let event = within("an event", ticks.next()).await.ok_or("an event")?;
        assert_eq!((event.name.as_str(), event.decode::<u32>()?), ("clock:tick", 2));
        let refusals: Vec<_> = worker.totals().reasons().filter(|(reason, _)| reason.as_str() == "forbidden").collect();
        assert_eq!(refusals.first().map(|(_, count)| *count), Some(6));
        Ok(())
    }

    async fn an_app_sees_and_steers_its_own_jobs_and_others_only_if_it_may(net: Net) -> Outcome {
        let grants = Grants::new(Allowed::default().run("wait"));
        grants.set(app("operator"), Allowed::default().steer("*"));
        let worker = worker(&net, &grants).await?;
        let [client, other, operator] = ["client", "other", "operator"].map(|name| net.node(name));
        let (client, other, operator) = (client.start().await?, other.start().await?, operator.start().await?);
        for app in [&client, &other, &operator] {
            app.connect(target(&worker)).await?;
        }
        let mut job = client.run("worker", "wait", &()).await?;
        within("a report", job.next()).await.ok_or("a report")?;
        assert_eq!(client.jobs("worker").await?.len(), 1);
        assert_eq!(other.jobs("worker").await?.len(), 0);
        assert_eq!(operator.jobs("worker").await?.len(), 1);
        let steered = other.steer("worker", &job.id(), Signal::Abort).await;
        assert_matches!(steered, Err(RequestError::NotFound(_)));
        operator.steer("worker", &job.id(), Signal::Abort).await?;
        assert_matches!(job.response::<()>().await, Err(RequestError::Aborted(_)));
        Ok(())
    }
}
