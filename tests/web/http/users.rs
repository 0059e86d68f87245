//! The policy, the throttle, the origin, isolation and rights apply as they do to a page.

use std::time::Duration;

use futures_util::StreamExt as _;
use nacp::auth::{Admission, Allowed, Applicant, Certificates, Grants, Secrets};
use nacp::{AppId, NApp};
use nacp_test_deployed::Order;
use nacp_test_support::deadline::within;
use nacp_test_support::logs;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::client::{Request, Response};
use super::{Site, order, policy, receipt};

fn quote(site: &Site) -> Request {
    site.post("Shop.quote", order(Order::new(1)))
}

#[tokio::test]
async fn a_request_without_a_valid_credential_learns_nothing() {
    let site = Site::start(|it| it).await;
    for request in [quote(&site), site.post("Shop.unknown", "")] {
        let response = request.without("authorization").send().await;
        response.problem(401, "unauthorized");
        assert_eq!(response.header("www-authenticate"), Some("Bearer"));
    }
    assert_eq!(site.store.started(), []);
    assert_eq!(site.app.info().links, 0);
}

#[tokio::test]
async fn the_policy_sees_the_request_and_nothing_proven() {
    let (seen, mut applicants) = mpsc::unbounded_channel();
    let spy = move |applicant: Applicant| {
        seen.send(applicant.clone()).unwrap();
        policy(applicant)
    };
    let proxies = ["127.0.0.1".parse().unwrap()];
    let site = Site::start(|it| it.policy_with(spy).trusted_proxies(proxies)).await;
    let request = site.post("Shop.quote?token=1", order(Order::new(1)));
    let request = request.header("x-forwarded-for", "203.0.113.9");
    request.send().await.json(200);
    let applicant = applicants.try_recv().unwrap();
    assert!(applicant.app.as_str().starts_with("http/"));
    assert_eq!(applicant.remote.as_deref(), Some("203.0.113.9:0"));
    let path = applicant.proof.path.as_deref();
    assert_eq!(path, Some("/api/Shop.quote?token=1"));
    assert!(applicant.auth.is_none());
}

#[tokio::test]
async fn secrets_and_certificates_admit_no_request() {
    let secrets = Secrets::default();
    secrets.set(AppId::new("http/*").unwrap(), ["Bearer of ann", "of ann"]);
    let site = Site::start(|it| it.policy(secrets)).await;
    quote(&site).send().await.problem(401, "unauthorized");
    let site = Site::start(|it| it.policy(Certificates)).await;
    quote(&site).send().await.problem(401, "unauthorized");
}

#[tokio::test]
async fn each_guess_of_a_source_takes_longer_and_one_is_logged() {
    logs::capture();
    let site = Site::start(|it| it).await;
    for millis in [100, 200, 400] {
        let began = Instant::now();
        let guess = quote(&site).header("authorization", "Bearer guess");
        guess.send().await.problem(401, "unauthorized");
        assert!(began.elapsed() >= Duration::from_millis(millis));
    }
    assert_eq!(logs::count_logged("nacp::refused"), 1);
    assert_eq!(logs::count_logged("Bearer"), 0);
}

/// Guesses more often than are exempt and may wait together, and checks that a valid request then reaches the policy at once.
async fn guess_and_log_in(vary: impl Fn(Request, usize) -> Request) {
    let (seen, last) = watch::channel(String::new());
    let spy = move |applicant: Applicant| {
        seen.send_replace(applicant.headers.get("authorization").unwrap().into());
        policy(applicant)
    };
    let site = Site::start(|it| it.policy_with(spy)).await;
    let revoked = quote(&site).header("authorization", "Bearer revoked");
    assert_eq!(revoked.clone().serve(&site.app).await.status(), 401);
    let guesses = (0..128 + 64 + 8).map(|count| vary(revoked.clone(), count));
    let mut open = Vec::new();
    for request in guesses.chain([quote(&site)]) {
        // One poll takes a request as far as the throttle lets it, and no delay can end in between.
        let mut request = Box::pin(unconstrained(request.serve(&site.app)));
        _ = futures_util::poll!(&mut request);
        open.push(request);
    }
    assert_eq!(*last.borrow(), "Bearer of ann");
}

#[tokio::test]
async fn repeats_of_a_revoked_token_leave_the_exemptions_to_others() {
    guess_and_log_in(|request, _| request).await;
}

#[tokio::test]
async fn so_does_a_revoked_token_whose_requests_differ() {
    guess_and_log_in(|request, count| request.header("traceparent", count)).await;
}

#[tokio::test]
async fn many_valid_requests_from_one_source_all_wait_for_a_slow_policy() {
    let (open, gate) = watch::channel(false);
    let slow = move |applicant| {
        let mut gate = gate.clone();
        async move {
            gate.wait_for(|is_open| *is_open).await.unwrap();
            policy(applicant).await
        }
    };
    let site = Site::start(|it| it.policy_with(slow)).await;
    let users = (0..1300).map(|number| format!("user{}", number.min(1000)));
    let requests = users.map(|user| quote(&site).user(&user).serve(&site.app));
    let mut all = futures_util::stream::FuturesUnordered::from_iter(requests).collect::<Vec<_>>();
    assert!(futures_util::poll!(&mut all).is_pending());
    open.send_replace(true);
    let responses = within("the responses", all).await;
    assert_eq!(
        Vec::from_iter(responses.iter().map(|it| it.status().as_u16())),
        [200; 1300]
    );
    assert_eq!(site.app.info().links, 1001);
}

#[tokio::test]
async fn each_request_of_a_user_has_the_value_and_the_revocation_of_its_own_credential() {
    #[derive(Clone)]
    struct Token(String);
    let (revoke, revoked) = watch::channel("");
    let policy = move |applicant: Applicant| {
        let token = applicant.headers.get("token").unwrap().to_owned();
        std::future::ready(match token == *revoked.borrow() {
            true => Admission::logged_out(),
            false => Admission::admit().principal("ann").value(Token(token)),
        })
    };
    let (started, mut starts) = mpsc::unbounded_channel();
    let token = move |ctx: nacp::AbilityContext, (): ()| {
        let (go, goes) = tokio::sync::oneshot::channel();
        started.send(go).unwrap();
        async move {
            goes.await?;
            Ok::<_, nacp::HandlerError>(ctx.extension::<Token>().map(|it| it.0))
        }
    };
    let site = Site::start(|it| it.policy_with(policy).ability("token", token)).await;
    let (mut open, mut waiting) = (Vec::new(), Vec::new());
    for token in ["old", "new", "newest"] {
        open.push(site.post("token", "").header("token", token).start().await);
        waiting.push(within("the start", starts.recv()).await.unwrap());
    }
    assert_eq!(site.app.info().links, 1);
    revoke.send_replace("new");
    assert_eq!(site.app.revise_policy().await.len(), 1);
    Response::read(open.remove(1))
        .await
        .problem(500, "peer-gone");
    waiting.remove(1);
    for ((connection, go), token) in open.into_iter().zip(waiting).zip(["old", "newest"]) {
        go.send(()).unwrap();
        assert_eq!(Response::read(connection).await.json(200), token);
    }
}

#[tokio::test]
async fn a_page_of_another_site_is_refused_unless_it_is_listed() {
    let site = Site::start(|it| it.origins(["https://friend.example"])).await;
    let state = || site.request("GET", "/api/Shop.place?key=a");
    for origin in ["https://evil.example", "null"] {
        for request in [quote(&site), state()] {
            let response = request.header("origin", origin).send().await;
            response.problem(403, "forbidden");
        }
    }
    logs::capture();
    for site in ["cross-site", "same-site"] {
        let embedded = state().header("sec-fetch-site", site).send().await;
        embedded.problem(403, "forbidden");
    }
    assert_eq!(logs::count_logged("another site has embedded"), 1);
    assert_eq!(site.store.started(), []);
    for origin in ["https://shop.example", "https://friend.example"] {
        quote(&site).header("origin", origin).send().await.json(200);
    }
}

#[tokio::test]
async fn a_job_does_not_exist_for_another_user() {
    let site = Site::start(|it| it).await;
    let submit = |id| site.submit("Shop.place", "a", order(Order::new(id).slow()));
    let of = |user, method| site.request(method, "/api/Shop.place?key=a").user(user);
    submit(1).send().await.json(202);
    for method in ["GET", "DELETE"] {
        of("bob", method).send().await.problem(404, "not-found");
    }
    let (page, _) = site.page("bob").await;
    assert_eq!(page.jobs("shop").await.unwrap(), []);
    let list = async |user| {
        site.request("GET", "/api/NApp.jobs")
            .user(user)
            .send()
            .await
    };
    assert_eq!(list("bob").await.json(200), json!({ "jobs": [] }));
    let own = json!({ "location": "Shop.place?key=a", "name": "Shop.place", "key": "a", "state": "runs" });
    assert_eq!(list("ann").await.json(200), json!({ "jobs": [own] }));
    list("nobody").await.problem(403, "forbidden");
    submit(2).user("bob").send().await.json(202);
    site.store.release();
    for (user, id) in [("ann", 1), ("bob", 2)] {
        let repeat = submit(id).user(user).without("prefer").send().await;
        assert_eq!(repeat.json(200), receipt(user, id));
        assert_eq!(of(user, "GET").send().await.json(200), receipt(user, id));
    }
}

#[tokio::test]
async fn an_idle_link_gives_way_and_an_app_that_takes_its_id_locks_nobody_out() {
    let caller =
        async |ctx: nacp::AbilityContext, (): ()| Ok::<_, nacp::HandlerError>(ctx.caller().clone());
    let site = Site::start(|it| it.ability("caller", caller).config(|it| it.max_peers(2))).await;
    let id_of = async |user| site.post("caller", "").user(user).send().await.json(200);
    let first = id_of("ann").await;
    let slow = site.post("Shop.quote", order(Order::new(1).slow()));
    let busy = slow.user("bob").start().await;
    site.store.wait_started(1).await;
    id_of("cat").await;
    let eve = NApp::builder(first.as_str().unwrap())
        .start()
        .await
        .unwrap();
    let headers = nacp::connection::RequestHeaders::new().with("Authorization", "Bearer of eve");
    let connect = eve.connect(format!("shop@ws://{}/nacp", site.address));
    connect.http_headers(headers.unwrap()).await.unwrap();
    site.store.release();
    Response::read(busy).await.json(200);
    assert_ne!(id_of("ann").await, first);
}

#[tokio::test]
async fn a_key_needs_a_principal() {
    let site = Site::start(|it| it).await;
    let place = site.post("Shop.place", order(Order::new(1))).user("nobody");
    let keyed = place.clone().header("idempotency-key", "a").send().await;
    keyed.problem(403, "forbidden");
    assert_eq!(site.store.started(), []);
    place.send().await.json(200);
}

#[tokio::test]
async fn rights_apply_to_each_method_and_to_a_waiting_request() {
    let grants = Grants::new(Allowed::default().call("*").run("*"));
    let site = Site::start(|it| it.rights(grants.clone())).await;
    let place = || site.submit("Shop.place", "a", order(Order::new(1).slow()));
    let waiting = place().without("prefer").start().await;
    site.store.wait_started(1).await;
    grants.set(AppId::new("user:ann").unwrap(), Allowed::default());
    site.app.revise_rights();
    Response::read(waiting).await.problem(403, "forbidden");
    let by_key = |method| site.request(method, "/api/Shop.place?key=a");
    let unkeyed = place().without("idempotency-key").without("prefer");
    let denials = || site.app.totals().count_of(nacp_link::Reason::Forbidden);
    let before = denials();
    for request in [
        quote(&site),
        place(),
        unkeyed,
        by_key("GET"),
        by_key("DELETE"),
    ] {
        request.send().await.problem(403, "forbidden");
    }
    assert_eq!((site.store.started().len(), denials() - before), (1, 5));
}

#[tokio::test]
async fn only_a_keyed_request_that_is_cut_off_asks_for_a_retry() {
    let (logins, valid) = watch::channel(true);
    let expiring = move |applicant| {
        let is_valid = *valid.borrow();
        async move {
            match is_valid {
                true => policy(applicant).await,
                false => Admission::logged_out(),
            }
        }
    };
    let site = Site::start(|it| it.policy_with(expiring)).await;
    let place = site.post("Shop.place", order(Order::new(1).slow()));
    let unkeyed = place.clone().start().await;
    let keyed = place.header("idempotency-key", "a").start().await;
    site.store.wait_started(2).await;
    logins.send_replace(false);
    assert_eq!(site.app.revise_policy().await.len(), 2);
    Response::read(unkeyed).await.problem(500, "peer-gone");
    Response::read(keyed).await.problem(503, "peer-gone");
}

#[tokio::test]
async fn a_request_is_no_member_and_leaves_nothing_behind() {
    logs::capture();
    let site = Site::start(|it| it).await;
    let mut changes = site.app.watch_links();
    let slow = site.post("Shop.quote", order(Order::new(1).slow()));
    let slow = slow.start().await;
    site.store.wait_started(1).await;
    assert_eq!((site.app.links().len(), site.app.info().running), (0, 1));
    site.store.release();
    Response::read(slow).await.json(200);
    let submit = site.submit("Shop.place", "a", order(Order::new(2)));
    submit.send().await.json(202);

    site.until_released().await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(10)).await;
    tokio::time::resume();
    let is_empty =
        |app: &NApp| (app.info().links, app.info().peers, app.info().memory) == (0, 0, 0);
    site.until("the idle link's end", is_empty).await;
    site.app.terminate().await;
    assert_eq!(within("the watch's end", changes.next()).await, None);
    assert_eq!(logs::count_logged(""), 0);
}
