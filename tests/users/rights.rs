//! What needs an explicit right (specification, 20.2).

use serde::de::IgnoredAny;

use super::*;

fn users() -> Allowed {
    Allowed::default().call("*").run("*")
}

#[tokio::test(start_paused = true)]
async fn an_operator_is_named_by_its_principal_and_a_wildcard_covers_no_built_in() {
    let (site, grants) = (Site::default(), Grants::new(users()));
    grants.set(id("user:root"), users().steer("*").call("NApp.links"));
    grants.set(id("ops"), Allowed::everything());
    let _server = site.server().rights(grants).start().await.unwrap();
    let ann = site.page("tab", "ann").await;
    let _job = ann.export("report").await;
    let cases = [
        ("a", "root", true),
        ("ops", "-", true),
        ("root", "-", false),
        ("user:root", "bob", false),
        ("ops", "bob", false),
        ("b", "ops", false),
    ];
    for (name, cookie, is_operator) in cases {
        let page = site.page(name, cookie).await;
        let links = page
            .app
            .request::<IgnoredAny>("server", "NApp.links", &())
            .await;
        assert_eq!(
            (page.keys().await.len(), links.is_ok()),
            (is_operator.into(), is_operator),
            "{name} as {cookie}"
        );
        page.app.terminate().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_sees_whose_job_each_one_is() {
    let (site, grants) = (Site::default(), Grants::new(users()));
    grants.set(id("user:root"), users().steer("*"));
    let _server = site.server().rights(grants).start().await.unwrap();
    let [ann, root] = [site.page("a", "ann").await, site.page("b", "root").await];
    let _jobs = [ann.export("may").await, root.export("may").await];
    let listed = root.app.jobs("server").await.unwrap();
    let owners = listed
        .iter()
        .map(|it| (it.user.as_deref(), it.is_of_another_user));
    assert_eq!(
        Vec::from_iter(owners),
        [(Some("user:ann"), true), (Some("user:root"), false)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_right_to_events_does_not_cover_those_of_a_request() {
    let site = Site::default();
    let server = site
        .server()
        .rights(Grants::new(users().hear("*:*:*:*")))
        .start()
        .await
        .unwrap();
    let [ann, bob] = [site.page("a", "ann").await, site.page("b", "bob").await];
    let job = ann.export("report").await;
    let news = format!("news:of:{}:today", job.id());
    let mut events = bob
        .app
        .subscribe("server", &format!("*:*:{}:*", job.id()))
        .await
        .unwrap();
    finish(job).await.unwrap();
    settle().await;
    server.emit(&news, "public").unwrap();
    assert_eq!(
        events.next().await.unwrap().decode::<String>().unwrap(),
        "public"
    );
}

#[tokio::test(start_paused = true)]
async fn a_user_gets_no_work_without_a_right_to_offer() {
    let (site, grants) = (Site::default(), Grants::new(users()));
    let server = site.server().rights(grants.clone()).start().await.unwrap();
    let worker = site
        .app("bob/worker")
        .auth("bob")
        .ability("pay", async |_: AbilityContext, (): ()| Out::Ok(()));
    let worker = worker.start().await.unwrap();
    worker.connect("server@server").await.unwrap();
    assert_eq!(
        server.request_any::<()>("pay", &()).fail_fast().await,
        Err(RequestError::NoWorker)
    );
    for (name, result) in [
        ("bob/worker", Err(RequestError::NoWorker)),
        ("user:bob", Ok(())),
    ] {
        grants.set(id(name), users().offer("pay"));
        server.revise_rights();
        assert_eq!(server.request_any("pay", &()).fail_fast().await, result);
    }
}

#[tokio::test(start_paused = true)]
async fn an_app_that_the_server_has_addressed_without_an_admission_can_only_respond() {
    let site = Site::default();
    let _gateway = site.gateway().await;
    let server = site.server().start().await.unwrap();
    let stranger = site.unconnected("nobody", "-").await;
    for app in [&server, &stranger.app] {
        app.connect("gateway@gateway").await.unwrap();
    }
    assert_eq!(server.jobs("nobody").await, Ok(vec![]));
    assert_eq!(
        stranger.whoami("key").await.unwrap_err().why(),
        Some("forbidden")
    );
    assert_eq!(
        stranger.app.jobs("server").await.unwrap_err().why(),
        Some("forbidden")
    );
}

#[tokio::test(start_paused = true)]
async fn a_user_that_takes_a_hubs_id_gets_nothing_of_its_attempts() {
    let (site, grants) = (Site::default(), Grants::new(users()));
    for user in ["user:hub", "user:bob"] {
        grants.set(id(user), users().run("NApp.attempt"));
    }
    let render = async |ctx: JobContext, (): ()| {
        settle().await;
        settle().await;
        Out::Ok(ctx.checkpoint("secret").await?)
    };
    let server = site
        .server()
        .rights(grants)
        .job("render", render)
        .start()
        .await
        .unwrap();
    let hub = site.page("hub", "hub").await;
    let attempt =
        serde_json::json!([{"name": "render", "key": "film", "number": 1, "parts": 0}, null]);
    let _attempt = hub
        .app
        .run("server", "NApp.attempt", &attempt)
        .key("attempt")
        .await
        .unwrap();
    assert_eq!(hub.keys().await, ["attempt"]);
    hub.app.terminate_now();

    let bob = site.page("hub", "bob").await;
    assert_eq!(bob.keys().await, [""; 0]);
    settle().await;
    let received = || bob.app.link(&id("server")).unwrap().messages_in;
    let before = received();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(received(), before);

    let lease = serde_json::json!({"leaseMs": 60_000, "release": ["attempt"], "list": true});
    let leased: serde_json::Value = bob
        .app
        .request("server", "NApp.lease", &lease)
        .await
        .unwrap();
    settle().await;
    assert_eq!(leased["attempts"], serde_json::json!([]));
    assert_eq!(server.jobs("server").await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_dispatched_job_is_not_resubmitted_to_the_next_user_of_its_workers_id() {
    let (site, grants) = (Site::default(), Grants::new(users()));
    grants.set(id("user:ann"), users().offer("pay"));
    let server = site.server().rights(grants).start().await.unwrap();
    let work = async |name: &str, user: &'static str, result: Option<&'static str>| {
        let pay = move |_: JobContext, (): ()| async move {
            match result {
                Some(result) => Out::Ok(result),
                None => std::future::pending().await,
            }
        };
        let worker = site
            .app(name)
            .auth(user)
            .job("pay", pay)
            .start()
            .await
            .unwrap();
        worker.connect("server@server").await.unwrap();
        worker
    };
    let first = work("worker-0123456789ab", "ann", None).await;
    let mut job = server
        .run_any::<String>("pay", &())
        .key("may")
        .start()
        .unwrap();
    job.accepted().await.unwrap();
    first.terminate_now();
    let _bob = work("worker-0123456789ab", "bob", Some("forged")).await;
    settle().await;
    let _second = work("ann/other", "ann", Some("paid")).await;
    assert_eq!(job.response::<String>().await.unwrap(), "paid");
}
