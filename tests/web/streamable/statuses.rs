//! The responses that NASDK's client expects, and those to bad input.

use nacp::NApp;

use super::{BINARY, FETCH, Site, register};
use crate::Outcome;

#[tokio::test]
async fn a_session_has_nasdks_headers_and_takes_a_frame_in_any_pieces() {
    let site = Site::start(|it| it).await;
    let (mut get, post) = site.open("").await;
    for (name, value) in [
        ("content-type", "application/octet-stream"),
        ("cache-control", "no-store, no-transform"),
        ("x-accel-buffering", "no"),
        ("content-encoding", "identity"),
        ("x-nact-backpressure", "1"),
    ] {
        assert_eq!(get.header(name), Some(value));
    }
    assert_eq!(get.header("access-control-allow-origin"), None);
    let frame = register("client");
    for piece in [&frame[..9], b"", &frame[9..]] {
        assert_eq!(site.status("POST", &post, piece).await, 204);
    }
    get.read_until("response").await;
    assert_eq!(site.app.links().len(), 1);
    assert_ne!(site.open("").await.1, post);
}

#[tokio::test]
async fn only_a_client_of_the_transport_gets_a_session() {
    let site = Site::start(|it| it).await;
    let reload = "accept: text/html,*/*;q=0.8\r\ncache-control: no-cache\r\n";
    for (method, headers, status) in [
        ("GET", FETCH, 200),
        ("GET", "accept: */*\r\nuser-agent: Bun/1.5.0\r\n", 200),
        ("GET", "accept: */*\r\nuser-agent: Deno/2.9.10\r\n", 200),
        ("GET", "accept: application/octet-stream\r\n", 200),
        ("GET", "", 426),
        ("GET", "accept: */*\r\nuser-agent: kube-probe/1.31\r\n", 426),
        ("GET", reload, 426),
        ("GET", &format!("{FETCH}sec-fetch-dest: script\r\n"), 426),
        ("GET", &format!("{FETCH}sec-websocket-key: a\r\n"), 426),
        ("HEAD", FETCH, 426),
        ("DELETE", FETCH, 405),
        ("OPTIONS", FETCH, 405),
    ] {
        let response = site.send(method, headers, b"").await;
        assert_eq!(
            response.head[9..12],
            status.to_string(),
            "{method} {headers}"
        );
        assert_eq!(response.header("x-nact-session").is_some(), status == 200);
    }
}

#[tokio::test]
async fn a_misdirected_post_is_refused_and_ends_no_session() {
    let site = Site::start(|it| it).await;
    let (mut get, post) = site.open("").await;
    let large = vec![0; 1 << 20];
    for (headers, status) in [
        (BINARY.to_owned(), 404),
        (post.replace("session: ", "session: 0"), 404),
        (post.replace("application/octet-stream", "text/plain"), 415),
        (post.replace(BINARY, ""), 415),
    ] {
        assert_eq!(site.status("POST", &headers, &large).await, status);
    }
    let frame = register("client");
    let waiting = format!(
        "{post}expect: 100-continue\r\ncontent-length: {}\r\n",
        frame.len()
    );
    let mut first = site.begin("POST", &waiting).await;
    assert_eq!(first.status().await, 100);
    assert_eq!(site.status("POST", &post, b"x").await, 409);
    first.write(&frame).await;
    assert_eq!(first.status().await, 204);
    get.read_until("response").await;
}

#[tokio::test]
async fn a_bad_body_ends_its_own_session_only() -> Outcome {
    let site = Site::start(|it| it).await;
    let bystander = NApp::builder("bystander").start().await?;
    bystander.connect(site.target()).await?;
    let mut changes = bystander.watch_links();
    for (framing, body, status) in [
        ("content-length: 32", &[0; 32][..], Some(204)),
        ("content-length: 4194305", b"", Some(413)),
        ("transfer-encoding: chunked", b"no size\r\n", Some(400)),
        ("content-length: 9", b"cut", None),
    ] {
        let (mut get, post) = site.open("").await;
        let mut bad = site.begin("POST", &format!("{post}{framing}\r\n")).await;
        bad.write(body).await;
        if let Some(status) = status {
            assert_eq!(bad.status().await, status);
        }
        drop(bad);
        assert_eq!(get.chunk().await, b"", "{framing}");
        assert_eq!(site.status("POST", &post, b"").await, 404);
    }
    assert_eq!(bystander.request::<String>("shop", "echo", "a").await?, "a");
    assert_eq!(futures_util::FutureExt::now_or_never(changes.next()), None);
    Ok(())
}

#[tokio::test]
async fn a_body_of_unknown_length_is_limited_to_4_mib() {
    use nacp::proto::{FrameHeader, MsgId};

    let site = Site::start(|it| it).await;
    let (mut get, post) = site.open("").await;
    assert_eq!(site.status("POST", &post, &register("client")).await, 204);
    get.read_until("response").await;
    let header = FrameHeader::new(MsgId([2; 16]), 0, 9 << 20, 9 << 20).unwrap();
    assert_eq!(site.status("POST", &post, &header.to_bytes()).await, 204);
    for (size, status) in [(4 << 20, 204), ((4 << 20) + 1, 413)] {
        let mut large = site
            .begin("POST", &format!("{post}transfer-encoding: chunked\r\n"))
            .await;
        large.write(format!("{size:x}\r\n").as_bytes()).await;
        large.write(&vec![0; size]).await;
        large.write(b"\r\n0\r\n\r\n").await;
        assert_eq!(large.status().await, status);
    }
    assert_eq!(site.status("POST", &post, b"").await, 404);
}

#[tokio::test]
async fn a_terminated_app_ends_its_sessions_and_opens_none() {
    let site = Site::start(|it| it).await;
    let (mut get, post) = site.open("").await;
    site.app.terminate_now();
    assert_eq!(get.chunk().await, b"");
    assert_eq!(site.status("POST", &post, b"").await, 503);
    assert_eq!(site.status("GET", FETCH, b"").await, 503);
}
