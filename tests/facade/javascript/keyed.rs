//! The rules for keyed jobs across the two implementations (specification, sections 15.2, 15.3 and 15.5).

use std::assert_matches;
use std::collections::HashMap;
use std::future::{IntoFuture as _, pending};
use std::time::Duration;

use nacp::hub::HubConfig;
use nacp::monitor::LinkState;
use nacp::store::JobStore;
use nacp::{Builder, HandlerError, JobContext, RequestError};
use serde_json::{Value, json};

use super::{JS, Kind, Pair, abilities};
use crate::stored::Shelf;
use crate::support::{Heard, Outcome, sees, until, within};

impl Pair {
    /// Stops the Rust app as a crash would, and starts another at its address.
    async fn restart_rust(&mut self, build: impl FnOnce(Builder) -> Builder) -> Outcome {
        let address = self.rust.listen_addresses()[0].clone();
        self.rust.terminate_now();
        self.rust.terminate().await;
        self.rust = build(abilities("rust").listen(address)).start().await?;
        sees(&self.rust, JS, LinkState::Online).await;
        Ok(())
    }
}

/// Adds a job `film` that records each start and runs until it is interrupted.
fn endless(builder: Builder, starts: &Heard) -> Builder {
    let starts = starts.clone();
    builder.job("film", move |ctx: JobContext, _: Value| {
        starts.push(0);
        async move {
            ctx.interrupted().await;
            ctx.check()?;
            Ok::<_, HandlerError>(())
        }
    })
}

#[tokio::test]
#[ignore = "needs node"]
async fn an_abort_from_javascript_survives_a_worker_restart() -> Outcome {
    let starts = Heard::default();
    let mut pair = Pair::with(Kind::Tcp, json!({}), |app| endless(app, &starts)).await;
    pair.call::<()>("start", json!({"abortWhenLost": true}))
        .await?;
    until("the start", || starts.len() == 1).await;
    pair.restart_rust(|app| endless(app, &starts)).await?;
    assert_eq!(pair.call::<Value>("outcome", ()).await?["kind"], "aborted");
    assert_eq!(starts.len(), 1);
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn an_abort_from_rust_survives_a_worker_restart() -> Outcome {
    let mut pair = Pair::new(Kind::Tcp).await;
    let mut job = pair.rust.run(JS, "endless", &()).key("k").await?;
    within("acceptance", job.accepted()).await?;
    within("the abort", job.abort()).await?;
    pair.restart().await;
    let outcome = within("the outcome", job.response::<()>()).await;
    assert_matches!(outcome, Err(RequestError::Aborted(_)));
    assert_eq!(pair.call::<Value>("noted", ()).await?, json!([]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn a_signal_from_rust_follows_the_resubmission() -> Outcome {
    let mut pair = Pair::new(Kind::Tcp).await;
    let mut job = pair.rust.run(JS, "sum", &()).key("k").await?;
    within("acceptance", job.accepted()).await?;
    pair.restart().await;
    for n in [3, 4, 0] {
        within("a signal", job.signal(&n)).await?;
    }
    assert_eq!(within("the sum", job.response::<u32>()).await?, 7);
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn javascript_only_joins_a_job_that_a_store_has_accepted() -> Outcome {
    let starts = Heard::default();
    // Each worker has an empty store, as another server of its name would.
    let worker = |app| endless(app, &starts).jobs(Shelf::new());
    let mut pair = Pair::with(Kind::Tcp, json!({}), worker).await;
    pair.call::<()>("start", json!({})).await?;
    until("the start", || starts.len() == 1).await;
    pair.restart_rust(worker).await?;
    let outcome = pair.call::<Value>("outcome", ()).await?;
    assert_eq!(outcome["kind"], "unknown-here");
    assert_eq!(starts.len(), 1);
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn javascript_learns_of_repeated_parts() -> Outcome {
    let sent = Heard::default();
    let worker = |app: Builder, stalls_at: u32| {
        let sent = sent.clone();
        app.job("film", move |ctx: JobContext, _: Value| {
            let sent = sent.clone();
            async move {
                for part in 0..3 {
                    if part == stalls_at {
                        pending::<()>().await;
                    }
                    ctx.part(&part).await?;
                    sent.push(part);
                }
                Ok::<_, HandlerError>(())
            }
        })
    };
    let mut pair = Pair::with(Kind::Tcp, json!({}), |app| worker(app, 2)).await;
    pair.call::<()>("start", json!({})).await?;
    until("two parts", || sent.len() == 2).await;
    pair.restart_rust(|app| worker(app, u32::MAX)).await?;
    let read = json!([0, 1, {"expected": 2, "next": 0}, 0, 1, 2]);
    assert_eq!(
        pair.call::<Value>("outcome", ()).await?,
        json!({"read": read})
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn equal_values_are_the_same_argument_in_both_directions() -> Outcome {
    let pair = Pair::with(Kind::Tcp, json!({}), |app| endless(app, &Heard::default())).await;
    // Each map has its own order, and JavaScript sends 30.0 as an integer.
    let map = || -> HashMap<_, _> { (0..2000).map(|n| (format!("key-{n}"), 30.0)).collect() };
    for is_joined in [false, true] {
        let mut job = pair.rust.run(JS, "count", &map()).key("k").await?;
        within("the result", job.response::<Value>()).await?;
        assert_eq!(job.is_joined(), Some(is_joined));
    }

    pair.call::<()>("start", json!({"argument": map()})).await?;
    let other = abilities("other").start().await?;
    other
        .connect(format!("rust@{}", pair.rust.listen_addrs()[0]))
        .await?;
    let job = other.run("rust", "film", &map()).key("k").await?;
    within("acceptance", job.accepted()).await?;
    within("the abort", job.abort()).await?;
    assert_eq!(pair.call::<Value>("outcome", ()).await?["kind"], "aborted");
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn a_hub_behind_a_gateway_resumes_javascript_from_its_checkpoint() -> Outcome {
    let folder = tempfile::tempdir()?;
    let store = JobStore::open(folder.path().join("jobs.redb"))?;
    let mut config = HubConfig::new(["flaky"]);
    (config.jobs[0].retries, config.jobs[0].retry_delay) = (1, Duration::from_millis(1));
    let pair = Pair::with(Kind::Relayed, json!({}), |builder| {
        builder.hub(store, config)
    })
    .await;
    let run = json!({"job": "flaky", "argument": 41, "key": "k"});
    assert_eq!(pair.call::<Value>("run", run).await?["result"], 42);
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn a_dispatcher_uses_a_handler_that_javascript_adds_later() -> Outcome {
    for kind in [Kind::Tcp, Kind::Relayed] {
        let pair = Pair::new(kind).await;
        pair.call::<()>("offer", "late").await?;
        let job = pair.rust.run_any::<u32>("late", &7).key("k");
        assert_eq!(within("the result", job.into_future()).await?, 7);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs node"]
async fn both_implementations_name_the_job_limit_that_refuses() -> Outcome {
    for (js_limit, rust_limit, max_jobs, per_caller) in [
        ("maxJobs", "max_jobs", 1, 2),
        ("maxJobsPerCaller", "max_jobs_per_caller", 2, 1),
    ] {
        let options = json!({"limits": {js_limit: 1}});
        let worker = |app| {
            endless(app, &Heard::default())
                .max_jobs(max_jobs)
                .max_jobs_per_caller(per_caller)
        };
        let pair = Pair::with(Kind::Tcp, options, worker).await;

        let first = pair.rust.run(JS, "endless", &()).key("k").await?;
        within("acceptance", first.accepted()).await?;
        let mut second = pair.rust.run(JS, "endless", &()).key("other").await?;
        let refusal = within("the refusal", second.response::<()>())
            .await
            .unwrap_err();
        assert!(refusal.to_string().contains(js_limit), "{refusal}");

        pair.call::<()>("start", json!({})).await?;
        let refusal: Value = pair
            .call("run", json!({"job": "film", "key": "other"}))
            .await?;
        assert_eq!(refusal["reason"], "limit-reached");
        assert!(
            refusal["payload"].to_string().contains(rust_limit),
            "{refusal}"
        );
    }
    Ok(())
}
