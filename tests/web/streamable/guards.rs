//! Who gets a session, and as which user.

use std::time::Duration;

use nacp::NApp;
use nacp::auth::{Admission, Applicant};
use nacp::connection::RequestHeaders;
use tokio::sync::mpsc;

use super::{FETCH, Site, register};
use crate::Outcome;

async fn watched() -> (Site, mpsc::UnboundedReceiver<Applicant>) {
    let (seen, applicants) = mpsc::unbounded_channel();
    let policy = move |applicant: Applicant| {
        let admission = match applicant.headers.get("authorization") {
            Some("wrong") => Admission::refuse(),
            user => Admission::admit().principal(user.unwrap_or("guest")),
        };
        seen.send(applicant).unwrap();
        std::future::ready(admission)
    };
    let site = Site::start(|it| it.policy_with(policy).origins(["https://app.example"]));
    (site.await, applicants)
}

#[tokio::test]
async fn every_request_must_come_from_an_allowed_page() {
    let (site, _applicants) = watched().await;
    let (_get, post) = site.open("").await;
    let preflight = "access-control-request-method: POST\r\n";
    for foreign in [
        "origin: https://evil.example",
        "origin: null",
        "sec-fetch-site: cross-site",
        "sec-fetch-site: same-site",
    ] {
        for (method, headers) in [("GET", FETCH), ("POST", &post), ("OPTIONS", preflight)] {
            let response = site
                .send(method, &format!("{headers}{foreign}\r\n"), b"")
                .await;
            assert_eq!(&response.head[9..12], "403", "{method} {foreign}");
            assert_eq!(response.header("access-control-allow-origin"), None);
        }
    }
    assert_eq!(site.status("POST", &post, b"").await, 204);
}

#[tokio::test]
async fn a_listed_page_may_read_the_responses() {
    let (site, _applicants) = watched().await;
    let page = "origin: https://app.example\r\nsec-fetch-site: cross-site\r\n";
    let asked = format!(
        "{page}access-control-request-method: POST\r\naccess-control-request-headers: content-type,x-nact-session\r\n"
    );
    let preflight = site.send("OPTIONS", &asked, b"").await;
    assert_eq!(&preflight.head[9..12], "204");
    assert_eq!(
        preflight.header("access-control-allow-methods"),
        Some("GET, POST")
    );
    assert_eq!(
        preflight.header("access-control-allow-headers"),
        Some("content-type,x-nact-session")
    );
    let (get, post) = site.open(page).await;
    let posted = site.send("POST", &format!("{post}{page}"), b"").await;
    let unknown = site.send("POST", page, b"").await;
    for response in [preflight, get, posted, unknown] {
        for (name, value) in [
            ("access-control-allow-origin", "https://app.example"),
            ("access-control-allow-credentials", "true"),
            ("access-control-expose-headers", "x-nact-session"),
            ("vary", "origin"),
        ] {
            assert_eq!(response.header(name), Some(value), "{}", response.head);
        }
    }
}

#[tokio::test]
async fn a_page_of_the_same_origin_is_known_as_a_page() {
    let (site, mut applicants) = watched().await;
    for (n, (headers, origin)) in [
        ("", None),
        (
            "origin: https://app.example\r\n",
            Some("https://app.example"),
        ),
        ("sec-fetch-site: same-origin\r\n", Some("http://localhost")),
        (
            "sec-fetch-site: same-origin\r\nhost: shop.example\r\n",
            Some("https://shop.example"),
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let (_get, post) = site.open(headers).await;
        site.send("POST", &post, &register(&format!("page{n}")))
            .await;
        assert_eq!(
            applicants.recv().await.unwrap().proof.origin.as_deref(),
            origin
        );
    }
}

#[tokio::test]
async fn a_page_cannot_post_to_a_session_that_the_policy_knows_as_a_programs() {
    let (site, _applicants) = watched().await;
    let (_get, post) = site.open("").await;
    let page = format!("{post}origin: https://app.example\r\n");
    assert_eq!(site.status("POST", &page, &register("page")).await, 403);
    assert_eq!(site.status("POST", &post, &register("program")).await, 204);
}

#[tokio::test]
async fn without_a_policy_every_request_must_come_from_this_machine() {
    let site = Site::start(|it| it).await;
    let (_get, post) = site.open("").await;
    for elsewhere in ["x-forwarded-for: 192.0.2.1\r\n", "host: shop.example\r\n"] {
        for (method, headers) in [("GET", FETCH), ("POST", &post)] {
            assert_eq!(
                site.status(method, &format!("{headers}{elsewhere}"), b"")
                    .await,
                403
            );
        }
    }
}

#[tokio::test]
async fn the_user_is_that_of_the_get_whatever_a_post_claims() {
    let (site, mut applicants) = watched().await;
    let (_get, post) = site.open("authorization: ann\r\n").await;
    let as_bob = format!("{post}authorization: bob\r\n");
    assert_eq!(site.status("POST", &as_bob, &register("client")).await, 204);
    let applicant = applicants.recv().await.unwrap();
    assert_eq!(applicant.headers.get("authorization"), Some("ann"));
    assert_eq!(applicant.headers.get("x-nact-session"), None);
}

#[tokio::test]
async fn the_policy_admits_and_refuses_as_on_a_websocket() -> Outcome {
    let (site, _applicants) = watched().await;
    let mut outcomes = Vec::new();
    for scheme in ["ws", "http"] {
        let client = NApp::builder(scheme).start().await?;
        let target = site.target().replace("http", scheme);
        let connect = |token| {
            let headers = RequestHeaders::new().with("Authorization", token).unwrap();
            client.connect(&target).http_headers(headers)
        };
        let refused = connect("wrong").await.unwrap_err().to_string();
        connect("ann").await?;
        outcomes.push((
            refused,
            client.request::<String>("shop", "user", &()).await?,
        ));
    }
    assert_eq!(outcomes[0].0, "cannot register: unauthorized");
    assert!(outcomes[0].1.contains("ann"), "{outcomes:?}");
    assert_eq!(outcomes[0], outcomes[1]);
    Ok(())
}

#[tokio::test]
async fn clients_of_unknown_address_share_one_throttle() -> Outcome {
    let (seen, mut remotes) = mpsc::unbounded_channel();
    let app = NApp::builder("shop").policy_with(move |applicant: Applicant| {
        seen.send(applicant.remote).unwrap();
        std::future::ready(Admission::admit())
    });
    let address = crate::route::serve(&app.start().await?, |it| it).await;
    let client = NApp::builder("client").start().await?;
    client
        .connect(format!("shop@http://{address}/api/nacp"))
        .await?;
    assert_eq!(remotes.try_recv()?.as_deref(), Some("0.0.0.0:0"));
    Ok(())
}

#[tokio::test]
async fn a_session_that_does_not_register_is_closed_like_any_connection() {
    let site = Site::start(|it| it.handshake_timeout(Duration::from_millis(50))).await;
    assert_eq!(site.open("").await.0.chunk().await, b"");

    let site = Site::start(|it| it.config(|it| it.max_unregistered_peers(1))).await;
    let (mut oldest, _) = site.open("").await;
    let (_get, post) = site.open("").await;
    assert_eq!(oldest.chunk().await, b"");
    assert_eq!(site.status("POST", &post, b"").await, 204);
}
