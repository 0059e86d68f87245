//! Jobs with a key.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use nacp::proto::EpochMillis;
use nacp::store::JobStore;
use nacp::{Builder, HandlerError, JobContext};
use nacp_test_deployed::{Order, Receipt};
use nacp_test_support::deadline::within;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::client::Response;
use super::{Site, order, receipt};

/// Polls a job until it has an outcome.
async fn outcome(site: &Site, location: &str) -> Response {
    let polling = async {
        loop {
            let response = site.request("GET", location).send().await;
            if response.status != 202 {
                return response;
            }
        }
    };
    within("an outcome", polling).await
}

#[tokio::test]
async fn a_job_is_submitted_polled_and_joined_by_a_page() {
    let site = Site::start(|it| it).await;
    let (first, second) = (Order::new(1).slow(), Order::new(2));
    let location = "/api/Shop.ship?key=a";
    let response = site.submit("Shop.ship", "a", order(first.clone()));
    let response = response.send().await;
    let relative = "Shop.ship?key=a";
    assert_eq!(response.json(202), json!({ "location": relative }));
    assert_eq!(response.header("location"), Some(relative));
    let queued = site.submit("Shop.ship", "b", order(second));
    queued.send().await.json(202);

    let state = async |location| site.request("GET", location).send().await.json(202);
    let running = json!({ "location": relative, "state": "runs" });
    assert_eq!(state(location).await, running);
    let waiting = json!({ "location": "Shop.ship?key=b", "state": "waits", "place": 1 });
    assert_eq!(state("/api/Shop.ship?key=b").await, waiting);

    let (_page, shop) = site.page("ann").await;
    let mut joined = shop.ship(first).key("a").start().await.unwrap();
    site.store.release();
    assert_eq!(joined.response().await.unwrap(), Receipt::new("ann", 1));
    assert_eq!(outcome(&site, location).await.json(200), receipt("ann", 1));
    site.store.wait_started(2).await;
    assert_eq!(site.store.started().len(), 2);
}

#[tokio::test]
async fn a_job_that_rust_has_started_has_the_same_argument_and_result_in_json() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Scan {
        id: Uuid,
        at: EpochMillis,
        pages: BTreeMap<u32, bool>,
        note: Option<String>,
    }
    let runs = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&runs);
    let echo = move |_: JobContext, scan: Scan| {
        counted.fetch_add(1, Ordering::Relaxed);
        async { Ok::<_, HandlerError>(scan) }
    };
    let site = Site::start(|it| it.job("scan", echo)).await;
    let (page, _) = site.page("ann").await;
    let (id, at) = (Uuid::max(), EpochMillis(1_800_000_000_123));
    let scan = Scan {
        id,
        at,
        pages: [(7, true)].into(),
        note: None,
    };
    let mut job = page.run("shop", "scan", &scan).key("a").await.unwrap();
    assert_eq!(job.response::<Scan>().await.unwrap(), scan);

    let argument = json!({ "id": id, "at": at, "pages": { "7": true } });
    let expected = serde_json::to_value(scan).unwrap();
    assert_eq!(outcome(&site, "/api/scan?key=a").await.json(200), expected);
    let repeat = site.post("scan", argument).header("idempotency-key", "a");
    assert_eq!(repeat.send().await.json(200), expected);
    assert_eq!(runs.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_keyed_job_outlives_its_client_and_a_repeat_gets_its_result() {
    let site = Site::start(|it| it).await;
    let request = site.post("Shop.place", order(Order::new(1).slow()));
    let connection = request.clone().header("idempotency-key", "a").start().await;
    site.store.wait_started(1).await;
    drop(connection);
    site.until("the request's end", |app| app.info().running == 0)
        .await;
    site.store.release();
    let repeat = request.header("idempotency-key", "\"a\"").send().await;
    assert_eq!(repeat.json(200), receipt("ann", 1));
    assert_eq!(site.store.started().len(), 1);
}

#[tokio::test]
async fn a_key_whose_result_was_evicted_is_gone_and_does_not_run_again() {
    let site = Site::start(|it| it.max_results(0)).await;
    let request = site.post("Shop.place", order(Order::new(1)));
    let request = request.header("idempotency-key", "a");
    assert_eq!(request.clone().send().await.json(200), receipt("ann", 1));
    for repeat in [request, site.request("GET", "/api/Shop.place?key=a")] {
        repeat.send().await.problem(410, "expired");
    }
    let abort = site.request("DELETE", "/api/Shop.place?key=a").send().await;
    abort.problem(409, "finished");
    assert_eq!(site.store.started().len(), 1);
}

/// Adds a job that fails with the number of its runs.
fn with_failing_job(builder: Builder) -> Builder {
    let runs = Arc::new(AtomicU32::new(0));
    builder.job("fail", move |_: JobContext, _: Value| {
        let run = runs.fetch_add(1, Ordering::Relaxed) + 1;
        std::future::ready(Err::<(), _>(HandlerError::failed(format!("run {run}"))))
    })
}

#[tokio::test]
async fn a_repeat_gets_the_same_failure_and_another_argument_is_refused() {
    let site = Site::start(with_failing_job).await;
    let post = |body| site.post("fail", body).header("idempotency-key", "a");
    for (body, mark) in [
        (r#"{"a":1,"b":2}"#, None),
        (r#"{ "b": 2.0, "a": 1 }"#, Some("true")),
    ] {
        let response = post(body).send().await;
        assert_eq!(response.problem(500, "processor-failed")["detail"], "run 1");
        assert_eq!(response.header("idempotent-replayed"), mark);
    }
    post("3").send().await.problem(422, "key-in-use");
    let other = site.submit("fail", "a", "3").send().await;
    other.problem(422, "key-in-use");
}

#[tokio::test]
async fn a_request_whose_body_is_late_does_not_replace_a_failure() {
    let site = Site::start(with_failing_job).await;
    let post = |body| site.post("fail", body).header("idempotency-key", "a");
    let mut late = post("").header("content-length", 1).start().await;
    site.until("its admission", |app| app.info().links == 1)
        .await;
    post("1").send().await.problem(500, "processor-failed");
    late.write_all(b"2").await.unwrap();
    Response::read(late).await.problem(422, "key-in-use");
}

#[tokio::test]
async fn only_a_response_to_a_post_reports_a_failure() {
    let site = Site::start(with_failing_job).await;
    for _ in 0..2 {
        site.submit("fail", "a", "1").send().await.json(202);
        let failure = outcome(&site, "/api/fail?key=a").await;
        failure.problem(500, "processor-failed");
    }
    let abort = site.request("DELETE", "/api/fail?key=a").send().await;
    abort.problem(409, "finished");
    // After a reported failure, this request would start the job again.
    let (page, _) = site.page("ann").await;
    let mut job = page.run("shop", "fail", &1).key("a").await.unwrap();
    let error = job.response::<()>().await.unwrap_err();
    assert_eq!(error.remote_error().as_deref(), Some("run 1"));
}

#[tokio::test]
async fn a_key_stays_text_in_its_location() {
    let site = Site::start(|it| it).await;
    let submitted = site.submit("Shop.place", "../a b+&#%é\"<", order(Order::new(1)));
    let location = "/api/Shop.place?key=..%2Fa%20b%2B%26%23%25%C3%A9%22%3C";
    let response = submitted.send().await;
    assert_eq!(response.header("location"), location.strip_prefix("/api/"));
    assert_eq!(outcome(&site, location).await.json(200), receipt("ann", 1));
    let as_a_form = location.replace("%20", "+");
    assert_eq!(outcome(&site, &as_a_form).await.status, 200);
}

#[tokio::test]
async fn a_quoted_key_is_its_text_without_escapes() {
    let site = Site::start(|it| it).await;
    let submitted = site.submit("Shop.place", r#""a\"b\\""#, order(Order::new(1)));
    let response = submitted.send().await;
    assert_eq!(response.header("location"), Some("Shop.place?key=a%22b%5C"));
}

#[tokio::test]
async fn an_invalid_argument_is_refused_at_once_and_leaves_its_key_free() {
    let site = Site::start(|it| it).await;
    let busy = site.submit("Shop.ship", "busy", order(Order::new(1).slow()));
    busy.send().await.json(202);
    let invalid = site.submit("Shop.ship", "a", "{}").send().await;
    invalid.problem(422, "bad-argument");
    site.store.release();
    let corrected = site.submit("Shop.ship", "a", order(Order::new(2)));
    let response = corrected.without("prefer").send().await;
    assert_eq!(response.json(200), receipt("ann", 2));
    assert_eq!(response.header("idempotent-replayed"), None);
}

#[tokio::test]
async fn a_request_waits_as_long_as_it_prefers() {
    let site = Site::start(|it| it).await;
    let submit = |key, order| site.submit("Shop.place", key, super::order(order));
    let quick = submit("quick", Order::new(1)).header("prefer", "respond-async, wait=600");
    assert_eq!(quick.send().await.json(200), receipt("ann", 1));

    let slow = submit("slow", Order::new(2).slow()).header("prefer", "wait=1");
    let location = "Shop.place?key=slow";
    assert_eq!(slow.send().await.json(202), json!({ "location": location }));
    let poll = |wait| (site.request("GET", "/api/Shop.place?key=slow")).header("prefer", wait);
    let long = poll("wait=600").start().await;
    let state = json!({ "location": location, "state": "runs" });
    assert_eq!(poll("wait=1").send().await.json(202), state);
    site.store.release();
    assert_eq!(Response::read(long).await.json(200), receipt("ann", 2));
}

#[tokio::test]
async fn parts_never_wait_for_a_reader_and_the_state_has_the_progress() {
    let (sent, mut has_sent) = mpsc::unbounded_channel();
    let talk = move |ctx: JobContext, waits: bool| {
        let sent = sent.clone();
        async move {
            for part in 0..100 {
                ctx.part(&part).await?;
            }
            ctx.progress(&json!({ "percent": 50 }))?;
            if waits {
                sent.send(())?;
                ctx.interrupted().await;
            }
            Ok::<_, HandlerError>("done")
        }
    };
    let site = Site::start(|it| it.job("talk", talk)).await;
    assert_eq!(site.post("talk", false).send().await.json(200), "done");
    site.submit("talk", "a", true).send().await.json(202);
    within("the parts", has_sent.recv()).await;
    let state = site.request("GET", "/api/talk?key=a").send().await;
    assert_eq!(state.json(202)["progress"], json!({ "percent": 50 }));
}

/// Adds a job that waits for its end, unless it has a checkpoint.
fn with_patient_job(builder: Builder) -> Builder {
    builder.job("wait", async |ctx: JobContext, (): ()| {
        if ctx.last_checkpoint::<bool>()?.is_none() {
            ctx.checkpoint(&true).await?;
            ctx.progress(&"saved")?;
            return Err(HandlerError::from(ctx.interrupted().await));
        }
        Ok("resumed")
    })
}

#[tokio::test]
async fn an_abort_is_final_and_can_be_repeated() {
    let site = Site::start(with_patient_job).await;
    let abort = async || site.request("DELETE", "/api/wait?key=a").send().await;
    abort().await.problem(404, "not-found");
    site.submit("wait", "a", "").send().await.json(202);
    abort().await.json(202);
    outcome(&site, "/api/wait?key=a")
        .await
        .problem(409, "aborted");
    abort().await.json(202);
    let repeat = site.post("wait", "").header("idempotency-key", "a");
    repeat.send().await.problem(409, "aborted");
}

#[tokio::test]
async fn a_stored_job_and_its_abort_outlast_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    let start = async || {
        let store = JobStore::open(folder.path().join("jobs")).unwrap();
        Site::start(|it| with_patient_job(it).jobs(store)).await
    };
    let site = start().await;
    for key in ["kept", "aborted"] {
        site.submit("wait", key, "").send().await.json(202);
    }
    let state = site.request("GET", "/api/wait?key=kept");
    let saved = async { while state.clone().send().await.json(202)["progress"] != "saved" {} };
    within("the checkpoint", saved).await;
    let abort = site.request("DELETE", "/api/wait?key=aborted");
    abort.send().await.json(202);
    site.app.terminate_now();
    site.app.terminate().await;

    let site = start().await;
    let kept = outcome(&site, "/api/wait?key=kept").await;
    assert_eq!(kept.json(200), "resumed");
    let aborted = outcome(&site, "/api/wait?key=aborted").await;
    aborted.problem(409, "aborted");
}

#[tokio::test]
async fn a_stored_job_may_have_a_parameter_that_its_handler_has_lost() {
    #[derive(serde::Deserialize)]
    struct Fewer {
        kept: u8,
    }
    let folder = tempfile::tempdir().unwrap();
    let store = || JobStore::open(folder.path().join("jobs")).unwrap();
    let endless =
        async |ctx: JobContext, _: Value| Err::<(), HandlerError>(ctx.interrupted().await.into());
    let site = Site::start(|it| it.job("work", endless).jobs(store())).await;
    let argument = json!({ "kept": 1, "lost": 2 });
    site.submit("work", "a", &argument).send().await.json(202);
    site.app.terminate_now();
    site.app.terminate().await;

    let changed = async |_: JobContext, it: Fewer| Ok::<_, HandlerError>(it.kept);
    let site = Site::start(|it| it.job("work", changed).jobs(store())).await;
    assert_eq!(outcome(&site, "/api/work?key=a").await.json(200), 1);
    let new = site.post("work", argument).send().await;
    new.problem(422, "bad-argument");
}

#[tokio::test]
async fn an_abort_discards_a_quarantined_job() {
    let folder = tempfile::tempdir().unwrap();
    let store = || JobStore::open(folder.path().join("jobs")).unwrap();
    let site = Site::start(|it| with_patient_job(it).jobs(store())).await;
    site.submit("wait", "a", "").send().await.json(202);
    site.app.terminate().await;

    // The next release cannot read the stored argument.
    let changed = async |_: JobContext, _: String| Ok::<_, HandlerError>(());
    let site = Site::start(|it| it.job("wait", changed).jobs(store())).await;
    let location = "/api/wait?key=a";
    outcome(&site, location).await.problem(500, "quarantined");
    site.request("DELETE", location).send().await.json(202);
    outcome(&site, location).await.problem(409, "aborted");
}
