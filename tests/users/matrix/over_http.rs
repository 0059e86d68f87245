//! The HTTP requests of the matrix: the first user's as victims, and another's against every victim.

use axum::body::{Body, to_bytes};
use nacp::NApp;
use tokio::task::JoinHandle;
use tower::ServiceExt as _;

use super::{Victim, finish, rows};

/// A call that waits, and a job that was submitted.
pub(super) struct Posted(JoinHandle<(u16, String)>);

impl Posted {
    pub(super) async fn start(server: &NApp) -> Self {
        let call = tokio::spawn(visit(server.clone(), "ann", "POST /wait", None));
        let job = visit(server.clone(), "ann", "POST /export", Some("posted")).await;
        assert_eq!(job.0, 202);
        Self(call)
    }

    pub(super) async fn finish(self, ann: &NApp) {
        assert_eq!(self.0.await.unwrap(), (200, "true".into()));
        let job = ann.join("server", "export", "posted").await.unwrap();
        assert_eq!(finish(job).await.unwrap(), "user:ann done");
    }
}

/// Returns the status and the body of a user's HTTP request, such as `GET /export?key=a`. With a key, it does not wait.
async fn visit(server: NApp, user: &str, line: &str, key: Option<&str>) -> (u16, String) {
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = http::Request::builder().method(method).uri(path);
    if let Some(key) = key {
        request = (request.header("idempotency-key", key)).header("prefer", "respond-async");
    }
    let request = request
        .header("authorization", user)
        .header("content-type", "application/json");
    let router = nacp::axum::http(&server).unwrap();
    let response = router.oneshot(request.body(Body::empty()).unwrap());
    let (head, body) = response.await.unwrap().into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    (
        head.status.as_u16(),
        String::from_utf8(body.into()).unwrap(),
    )
}

pub(super) async fn interfere(server: &NApp, victim: &Victim) {
    let Victim { name, key, .. } = victim;
    let (get, delete) = match name.as_str() {
        "wait" => (405, 405),
        "echo" => (400, 400),
        // It would be the other user's own watch, which has no such parameter.
        "level" => (422, 405),
        _ => (404, 404),
    };
    let built_ins = rows(victim).into_iter();
    let refusal = |name| if name == "jobs" { 405 } else { 404 };
    let mut requests =
        Vec::from_iter(built_ins.map(|it| (format!("POST /NApp.{}", it.0), refusal(it.0))));
    requests.push(("GET /NApp.jobs".into(), 200));
    requests.extend(
        [("GET", get), ("DELETE", delete)]
            .map(|(it, status)| (format!("{it} /{name}?key={key}"), status)),
    );
    for (line, expected) in requests {
        let (status, body) = visit(server.clone(), "cat", &line, None).await;
        assert_eq!(status, expected, "{line}: {body}");
        assert!(
            !body.contains("ann/") && !body.contains("user:ann"),
            "{body}"
        );
    }
}
