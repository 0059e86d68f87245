//! The session of `examples/web.rs`, and what is logged of credentials. The log is process-wide, so this has its own binary.

#[path = "../examples/web.rs"]
#[expect(dead_code, reason = "the example's `main`")]
mod web;

use std::time::Duration;

use nacp::auth::{Admission, Applicant};
use nacp::connection::RequestHeaders;
use nacp::middleware::Incoming;
use nacp::{AbilityContext, ConnectError, HandlerError, JobContext, NApp};
use tokio::net::TcpListener;

const HOUR: Duration = Duration::from_secs(3600);

async fn serve(app: NApp) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("greeter@ws://{}/nacp", listener.local_addr().unwrap());
    let router = axum::Router::new().route("/nacp", nacp::axum::route(&app).unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());
    url
}

fn cookie(value: &str) -> RequestHeaders {
    RequestHeaders::new()
        .with("Cookie", format!("theme=dark; {value}"))
        .unwrap()
}

async fn greet(url: &str, headers: RequestHeaders) -> Result<String, ConnectError> {
    let page = NApp::builder("page").start().await.unwrap();
    page.connect(url).http_headers(headers).await?;
    let greeter = web::GreeterClient::new(&page, "greeter");
    let greeting = greeter.greet("Hello".into()).await.unwrap();
    page.terminate().await;
    Ok(greeting)
}

#[tokio::test]
async fn only_a_current_cookie_from_the_same_origin_authenticates() {
    let sessions = web::Sessions::default();
    let url = serve(web::greeter(sessions.clone()).start().await.unwrap()).await;
    let log_in = |user, lifetime| cookie(&sessions.log_in(user, lifetime).unwrap());
    assert_eq!(
        greet(&url, log_in("ann", HOUR)).await.unwrap(),
        "Hello, ann"
    );
    assert_eq!(
        greet(&url, log_in("bob", HOUR)).await.unwrap(),
        "Hello, bob"
    );
    for headers in [
        RequestHeaders::new(),
        cookie("session=0"),
        log_in("ann", Duration::ZERO),
    ] {
        let error = greet(&url, headers).await.unwrap_err().to_string();
        assert!(error.contains("unauthorized"), "{error}");
    }
    let foreign = log_in("ann", HOUR)
        .with("Origin", "https://other.example")
        .unwrap();
    let error = format!("{:?}", greet(&url, foreign).await.unwrap_err());
    assert!(error.contains("403"), "{error}");
}

#[tokio::test]
async fn credentials_are_never_logged() {
    const SECRET: &str = "sesame";
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = std::sync::Mutex::new(log.reopen().unwrap());
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_ansi(false)
        .with_writer(writer)
        .init();
    let server = NApp::builder("greeter")
        .policy_with(async |applicant: Applicant| {
            let admission = match applicant.app.as_str() {
                "page" => Admission::admit().value(SECRET),
                _ => Admission::refuse(),
            };
            tracing::info!(?applicant, ?admission);
            admission
        })
        .wrap(async |request: Incoming| {
            tracing::info!(?request);
            request.proceed().await
        })
        .ability("call", async |ability: AbilityContext, (): ()| {
            tracing::info!(?ability);
            Ok::<_, HandlerError>(())
        })
        .job("work", async |job: JobContext, (): ()| {
            tracing::info!(?job);
            Ok::<_, HandlerError>(())
        });
    let server = server.start().await.unwrap();
    let url = serve(server.clone()).await;
    for name in ["stranger", "page"] {
        let builder = NApp::builder(name).auth(SECRET);
        tracing::info!(?builder);
        let client = builder.start().await.unwrap();
        let connect = client.connect(&*url).http_headers(cookie(SECRET));
        tracing::info!(?connect);
        if let Err(error) = connect.await {
            tracing::info!(?error);
            continue;
        }
        let call = client
            .request::<()>("greeter", "call", &())
            .header("authorization", SECRET);
        let run = client
            .run("greeter", "work", &())
            .header("authorization", SECRET);
        tracing::info!(?call, ?run, ?client, ?server);
        call.await.unwrap();
        run.await.unwrap().response::<()>().await.unwrap();
        server.revise_policy().await;
    }
    let log = std::fs::read_to_string(log).unwrap();
    for expected in [
        "applicant=",
        "ability=",
        "job=",
        "authorization",
        "cookie",
        "refused",
    ] {
        assert!(log.contains(expected), "{expected}");
    }
    let bytes = format!("{:?}", SECRET.as_bytes()).replace(['[', ']'], "");
    for form in [SECRET, &hex::encode(SECRET), &bytes] {
        assert_eq!(log.lines().find(|line| line.contains(form)), None);
    }
}

#[test]
fn the_guide_shuts_down_as_the_example_does() {
    let body = |source: &'static str| {
        let lines = source
            .lines()
            .skip_while(|it| !it.contains("let mut terminate"));
        lines.take_while(|it| *it != "}").collect::<Vec<_>>()
    };
    let example = body(include_str!("../examples/web.rs"));
    assert_eq!(example.last(), Some(&"    Ok(())"));
    assert_eq!(body(include_str!("../docs/guide/web.md")), example);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn sigterm_starts_the_drain_while_another_response_is_open_and_that_still_ends() {
    use std::sync::Arc;

    use nacp_test_support::deadline::within;
    use rustix::process::{Signal, getpid, kill_process};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::sync::Barrier;

    // The slow route waits here twice: when it has started, and when it may end.
    let barrier = Arc::new(Barrier::new(2));
    let steps = Arc::clone(&barrier);
    let slow = async move || {
        _ = (steps.wait().await, steps.wait().await);
        "finished"
    };
    let app = NApp::builder("greeter").admit_everybody();
    let app = app.start().await.unwrap();
    let router = axum::Router::new().route("/slow", axum::routing::get(slow));
    let router = router.route("/nacp", nacp::axum::route(&app).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = app.clone();
    let server = tokio::spawn(async move { web::serve(listener, router, &served).await });
    let mut browser = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = b"GET /slow HTTP/1.1\r\nHost: a\r\n\r\n";
    browser.write_all(request).await.unwrap();
    within("the slow route", barrier.wait()).await;

    // A watch of the links ends with the app.
    let mut links = app.watch_links();
    kill_process(getpid(), Signal::TERM).unwrap();
    assert!(within("the end of the drain", links.next()).await.is_none());
    assert!(!server.is_finished());
    barrier.wait().await;
    let mut response = String::new();
    let read = within("the response", browser.read_to_string(&mut response));
    read.await.unwrap();
    assert!(response.ends_with("\r\n\r\nfinished"), "{response}");
    within("the shutdown", server).await.unwrap().unwrap();
}

#[tokio::test]
#[ignore = "needs curl and jq"]
async fn the_script_of_the_guide_calls_uploads_submits_follows_and_downloads() {
    let sessions = web::Sessions::default();
    let app = web::greeter(sessions.clone()).start().await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let site = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, web::router(&app, sessions).unwrap()).into_future());

    let blocks = include_str!("../docs/guide/http.md").split("```sh").skip(1);
    let script = String::from_iter(blocks.filter_map(|it| it.split("```").next()));
    let folder = tempfile::tempdir().unwrap();
    let mut shell = tokio::process::Command::new("sh");
    shell.args(["-ec", &script.replace('\r', "")]);
    let output = shell.env("SITE", site).current_dir(&folder).output().await;
    let output = String::from_utf8(output.unwrap().stdout).unwrap();
    // Which updates a client sees depends on its pace.
    let (start, events) = output.split_once("event: state\n").unwrap();
    assert_eq!(start, "Hello, guest\nlost\n100\n50\n8\n");
    let (progress, end) = events.split_once("event: result\n").unwrap();
    assert!(progress.contains("event: progress\n"), "{output}");
    assert_eq!(end, "id: end\ndata: null\n\nONE\nTWO\n");
}
