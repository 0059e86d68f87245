//! Who reads the text of an internal error (specification, 20.5).

use nacp::hub::{JobQuery, JobRecord};
use nacp::service::Client;
use nacp_test_support::logs;
use serde::Serialize;

use super::*;

const SECRET: &str = "cannot reach postgres://shop:hunter2@db";

/// The credential of each kind of caller, and whether it reads an internal error.
const CALLERS: [(&str, bool); 4] = [
    ("ann", false),
    ("guest", false),
    ("-", true),
    ("root", true),
];

const KINDS: [&str; 5] = ["passed on", "string", "constructed", "typed", "panic"];

#[derive(Debug, Serialize, thiserror::Error)]
#[error("typed")]
struct Typed;

fn fail(kind: &str) -> Out<()> {
    match kind {
        "passed on" => Err(io::Error::other(SECRET))?,
        "string" => Err(kind)?,
        "constructed" => Err(HandlerError::failed(kind)),
        "typed" => Err(HandlerError::typed(&Typed)),
        _ => panic!("{SECRET}"),
    }
}

/// Adds the ability `call` and the job `run`, which fail in the way that their argument names.
fn failing(app: Builder) -> Builder {
    app.ability("call", async |_: AbilityContext, it: String| fail(&it))
        .job("run", async |_: JobContext, it: String| fail(&it))
}

fn grants() -> Grants {
    let user = || Allowed::default().call("*").run("*");
    let grants = Grants::new(user());
    grants.set(id("user:root"), user().steer("*"));
    grants.set(id("user:worker"), user().offer("run"));
    grants
}

/// Returns the id with which the last secret was logged.
fn last_logged_id() -> String {
    let line = logs::logged("error_id=").pop().unwrap();
    assert!(line.contains(SECRET), "{line}");
    let (_, rest) = line.split_once("error_id=").unwrap();
    rest[..16].to_owned()
}

/// Returns the text that a caller must get of the handler that has failed last.
fn expected(kind: &str, reads_internal: bool) -> String {
    match kind {
        "passed on" if reads_internal => SECRET.to_owned(),
        "passed on" => format!("internal error {}", last_logged_id()),
        "panic" => format!("the handler panicked: internal error {}", last_logged_id()),
        _ => kind.to_owned(),
    }
}

/// Returns the text of an error, after checking that no other part of its payload has the secret.
fn text(error: RequestError) -> String {
    let text = error.remote_error().unwrap();
    let payload: serde_json::Value = error.rejection().unwrap().payload.decode().unwrap();
    let has_secret = payload.to_string().contains(SECRET);
    assert_eq!(has_secret, text == SECRET, "{payload}");
    text
}

async fn outcome(request: impl IntoFuture<Output = Result<Job, RequestError>>) -> String {
    text(request.await.unwrap().response::<()>().await.unwrap_err())
}

#[tokio::test(start_paused = true)]
async fn a_principal_and_a_stranger_get_only_the_id_with_which_an_internal_error_is_logged() {
    logs::capture();
    let site = Site::remote();
    let server = failing(site.server()).rights(grants());
    let _server = server.start().await.unwrap();
    for (cookie, reads_internal) in CALLERS {
        let app = site.page(&format!("{cookie}/1"), cookie).await.app;
        for kind in KINDS {
            let called = app.request::<()>("server", "call", kind).await;
            let case = format!("{kind} for {cookie}");
            assert_eq!(
                text(called.unwrap_err()),
                expected(kind, reads_internal),
                "{case}"
            );
            let run = outcome(app.run("server", "run", kind)).await;
            assert_eq!(run, expected(kind, reads_internal), "{case}");
        }
    }
    // Each of the two kinds, for each call and each job.
    assert_eq!(logs::count_logged("error_id="), 4 * CALLERS.len());
}

in_each_setup!(the_user_that_a_gateway_names_decides: gateway_with_principals GatewayWithPrincipals,
    gateway_with_secrets GatewayWithSecrets, open_gateway OpenGateway, policy_behind_gateway PolicyBehindGateway);

async fn the_user_that_a_gateway_names_decides(setup: Setup) {
    logs::capture();
    let site = Site::remote();
    let _served = setup.start(&site, failing(site.service("server"))).await;
    let ann = setup.client(&site, "ann/1").await;
    let called = ann.request::<()>("server", "call", "passed on").await;
    let is_device = setup == Setup::GatewayWithSecrets;
    assert_eq!(text(called.unwrap_err()), expected("passed on", is_device));
}

#[tokio::test(start_paused = true)]
async fn the_error_that_ends_a_download_or_a_watch_is_withheld_too() {
    logs::capture();
    let site = Site::remote();
    let download = async |_: JobContext, (): (), output: Sender<u32>| {
        let source = futures_util::stream::iter([Ok(1), Err(io::Error::other(SECRET))]);
        Out::Ok(output.send_from(source).await?)
    };
    let watch = async |_: JobContext, (): ()| fail("passed on").map(|()| watch::channel(0).1);
    let server = site.server().job("download", download);
    let _server = server.job("watch", watched(watch)).start().await.unwrap();
    let ann = site.page("tab", "ann").await.app;

    let opened = ann.run("server", "download", &()).open::<(), u32>().await;
    let (_input, mut output, _job) = opened.unwrap();
    assert_eq!(output.recv().await.unwrap(), Some(1));
    let ended = output.recv().await.unwrap_err().to_string();
    assert_eq!(ended, format!("failed: {}", expected("passed on", false)));
    let mut watch = Client::new(&ann, "server").watch::<u32, HandlerError>("watch", &());
    let ended = watch.recv().await.unwrap_err();
    assert_eq!(text(ended.into()), expected("passed on", false));
}

#[tokio::test(start_paused = true)]
async fn a_stored_outcome_is_still_internal_after_a_restart() {
    logs::capture();
    let site = Site::remote();
    let store = site.store("server");
    let start = async || {
        let server = failing(site.server()).rights(grants()).jobs(store.clone());
        server.start().await.unwrap()
    };
    let server = start().await;
    let mut outcomes = Vec::new();
    for (cookie, reads_internal) in CALLERS {
        let app = site.page(&format!("{cookie}/1"), cookie).await.app;
        for kind in KINDS {
            let first = outcome(app.run("server", "run", kind).key(kind)).await;
            assert_eq!(first, expected(kind, reads_internal), "{kind} for {cookie}");
            outcomes.push((app.clone(), kind, first));
        }
    }
    server.terminate().await;
    drop(server);

    let _server = start().await;
    for (app, kind, first) in outcomes {
        assert_eq!(outcome(app.join("server", "run", kind)).await, first);
    }
}

#[tokio::test(start_paused = true)]
async fn an_internal_error_that_is_passed_on_by_a_second_handler_stays_internal() {
    logs::capture();
    let site = Site::remote();
    let nested = async |ctx: AbilityContext, is_forwarded: bool| -> Out<()> {
        let result = ctx.napp().request("backend", "call", "passed on").await;
        match is_forwarded {
            true => result.map_err(HandlerError::forward),
            false => Ok(result?),
        }
    };
    let backend = with_secrets(failing(site.app("backend").listen("backend")));
    let _backend = backend.start().await.unwrap();
    let server = site.server().auth("server").ability("nested", nested);
    let server = server.start().await.unwrap();
    server.connect("backend@backend").await.unwrap();
    let ann = site.page("tab", "ann").await.app;
    for is_forwarded in [true, false] {
        let called = ann.request::<()>("server", "nested", &is_forwarded).await;
        assert_eq!(text(called.unwrap_err()), expected("passed on", false));
    }
}

/// Returns each text that a hub gives of a failed job: its outcome, its record's, its attempt's and those of its result.
async fn texts_at_hub(app: &NApp, key: &str, query: &JobQuery) -> Vec<String> {
    let of_record = |job: &JobRecord| [job.error.clone(), job.attempts[0].error.clone()];
    let history = app.job_history("server", query).await.unwrap().jobs;
    let results = app.job_results("server", query).await.unwrap().jobs;
    let mut texts = vec![Some(outcome(app.join("server", "run", key)).await)];
    texts.extend(of_record(&history[0]));
    texts.extend(of_record(&results[0].record));
    texts.push(results[0].error());
    let all = format!("{history:?} {results:?}");
    assert_eq!(all.contains(SECRET), texts[0].as_deref() == Some(SECRET));
    texts.into_iter().map(Option::unwrap).collect()
}

#[tokio::test(start_paused = true)]
async fn a_hub_withholds_an_internal_error_in_its_responses_records_and_results() {
    logs::capture();
    let site = Site::remote();
    let store = site.store("server");
    let start = async || {
        let mut config = HubConfig::new(["run"]);
        config.jobs[0].retries = 0;
        let hub = site.app("server").listen("server");
        let hub = with_principals(hub.hub(store.clone(), config));
        hub.rights(grants()).start().await.unwrap()
    };
    let hub = start().await;
    let worker = failing(site.app("worker/1")).auth("worker");
    let _worker = Setup::Principals.connect(worker).await;
    let root = site.page("operator", "root").await.app;
    let mut jobs = Vec::new();
    for (cookie, reads_internal) in CALLERS {
        let app = site.page(&format!("{cookie}/1"), cookie).await.app;
        for kind in KINDS {
            let key = format!("{kind} for {cookie}");
            let first = outcome(app.run("server", "run", kind).key(&*key)).await;
            assert_eq!(first, expected(kind, reads_internal), "{key}");
            let error_id = (kind == "passed on").then(last_logged_id);
            jobs.push((app.clone(), key, first, expected(kind, true), error_id));
        }
    }

    let check = async || {
        for (app, key, own, whole, error_id) in &jobs {
            let mut query = JobQuery::default();
            query.key = Some(key.clone());
            assert_eq!(texts_at_hub(app, key, &query).await, [&**own; 6], "{key}");
            let job = &root.job_history("server", &query).await.unwrap().jobs[0];
            assert_eq!(job.attempts[0].error_id, *error_id);
            let by_id = format!("NApp.id:{}", job.id);
            assert_eq!(texts_at_hub(&root, &by_id, &query).await, [&**whole; 6]);
        }
    };
    check().await;
    hub.terminate().await;
    drop(hub);
    let _hub = start().await;
    check().await;
}
