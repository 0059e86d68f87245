//! Whose jobs, keys and limits they are (specification, 20.1 and 20.2).

use super::*;

#[tokio::test(start_paused = true)]
async fn a_key_is_shared_by_the_tabs_of_one_user_and_by_nobody_else() {
    let site = Site::default();
    let _server = site.server().start().await.unwrap();
    let first = site.page("tab-1", "ann").await;
    let _job = first.export("report").await;
    first.app.terminate().await;

    // One has the first tab's id, and the other calls itself `ann`.
    for (name, cookie, result) in [("tab-1", "bob", "user:bob done"), ("ann", "-", "ann done")] {
        let other = site.page(name, cookie).await;
        assert_eq!(other.keys().await, [""; 0]);
        assert_eq!(finish(other.export("report").await).await.unwrap(), result);
    }
    let reloaded = site.page("tab-2", "ann").await;
    let listed = reloaded.app.jobs("server").await.unwrap();
    let input = Signal::Normal(nacp::Payload::new("steered").unwrap());
    reloaded
        .app
        .steer("server", &listed[0].id, input)
        .await
        .unwrap();
    assert_eq!(
        reloaded
            .export("report")
            .await
            .response::<String>()
            .await
            .unwrap(),
        "user:ann steered"
    );
}

#[tokio::test(start_paused = true)]
async fn an_admission_is_refused_if_its_user_would_be_ambiguous() {
    let site = Site::default();
    let server = site.server().start().await.unwrap();
    let billing = site.app("billing").listen("billing").start().await.unwrap();
    server.connect("billing@billing").await.unwrap();
    billing.terminate().await;
    let longest: &str = "x".repeat(251).leak();
    for (name, cookie) in [("user:ann", "-"), ("billing", "bob"), ("tab", longest)] {
        let refusal = site
            .unconnected(name, cookie)
            .await
            .app
            .connect("server@server")
            .await
            .unwrap_err();
        assert!(refusal.to_string().contains("unauthorized"), "{refusal}");
    }
    assert_eq!(
        site.page("user:ann", "bob")
            .await
            .whoami("key")
            .await
            .unwrap(),
        "user:bob"
    );
    assert_eq!(
        site.page("tab", &longest[1..])
            .await
            .whoami("key")
            .await
            .unwrap()
            .len(),
        255
    );
}

#[tokio::test(start_paused = true)]
async fn the_tabs_of_a_user_share_the_limit_on_jobs() {
    let site = Site::default();
    let _server = site.server().max_jobs_per_caller(1).start().await.unwrap();
    let [first, second] = [
        site.page("tab-1", "ann").await,
        site.unconnected("tab-2", "ann").await,
    ];
    second.app.connect("server@server").await.unwrap();
    let job = first.export("one").await;
    assert_eq!(
        second.whoami("two").await.unwrap_err().why(),
        Some("limit-reached")
    );
    assert_eq!(
        site.page("tab-3", "bob").await.whoami("two").await.unwrap(),
        "user:bob"
    );
    finish(job).await.unwrap();
    assert_eq!(second.whoami("two").await.unwrap(), "user:ann");
}

#[tokio::test(start_paused = true)]
async fn a_user_with_many_tabs_evicts_only_its_own_outcomes() {
    let site = Site::default();
    let _server = site.server().max_results(3).start().await.unwrap();
    let ann = site.page("tab", "ann").await;
    ann.whoami("kept").await.unwrap();
    for name in ["a", "b", "c", "d"] {
        site.page(name, "bob").await.whoami(name).await.unwrap();
    }
    let mut kept = ann.app.join("server", "whoami", "kept").await.unwrap();
    assert_eq!(kept.response::<String>().await.unwrap(), "user:ann");
}

#[tokio::test(start_paused = true)]
async fn a_user_deletes_only_its_own_key_at_a_worker_whether_or_not_it_is_evicted() {
    use nacp::hub::{BulkAction, JobQuery, JobSelection};

    let mut query = JobQuery::default();
    query.key = Some("same".into());
    for max_results in [0, 2] {
        let site = Site::default();
        let server = site.server().max_results(max_results);
        let _server = server.start().await.unwrap();
        let pages = [site.page("a", "ann").await, site.page("b", "bob").await];
        for page in &pages {
            page.whoami("same").await.unwrap();
        }
        for (user, deleted) in [(1, 1), (1, 0), (0, 1)] {
            let mut selection = JobSelection::new(&query, BulkAction::Delete);
            let app = &pages[user].app;
            app.apply_selection("server", &mut selection).await.unwrap();
            assert_eq!(selection.applied(), deleted);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stored_job_keeps_its_user() {
    let site = Site::default();
    let store = site.store("server");
    let grants = Grants::new(Allowed::default().run("*"));
    grants.set(id("user:root"), Allowed::everything());
    let start = async |server: Builder| {
        server
            .rights(grants.clone())
            .jobs(store.clone())
            .start()
            .await
            .unwrap()
    };
    let submit_and_stop = async |server: NApp, name, cookie, key| {
        let page = site.page(name, cookie).await;
        let _job = page.export(key).await;
        page.app.terminate().await;
        server.drain(Duration::from_secs(10)).await;
    };
    // Without a policy, any id can be claimed.
    let unguarded = start(site.service("server")).await;
    submit_and_stop(unguarded, "user:ann", "bob", "planted").await;
    submit_and_stop(start(site.server()).await, "tab-1", "ann", "report").await;

    let _server = start(site.server()).await;
    assert_eq!(site.page("tab-1", "bob").await.keys().await, [""; 0]);
    assert_eq!(
        site.page("tab-2", "root").await.keys().await,
        ["planted", "report"]
    );
    let ann = site.page("tab-3", "ann").await;
    assert_eq!(ann.keys().await, ["report"]);
    let job = ann.app.join("server", "export", "report").await.unwrap();
    assert_eq!(finish(job).await.unwrap(), "user:ann done");
}

#[tokio::test(start_paused = true)]
async fn revising_the_policy_keeps_a_links_user() {
    let site = Site::default();
    let server = site
        .server()
        .policy(|_: &Applicant| nacp::auth::Decision::Admit)
        .start()
        .await
        .unwrap();
    let device = site.page("device", "ann").await;
    let job = device.app.run("server", "export", &()).await.unwrap();
    assert_eq!(server.revise_policy().await, []);
    assert_eq!(finish(job).await.unwrap(), "device done");
}

#[tokio::test(start_paused = true)]
async fn the_output_of_an_aborted_stream_does_not_go_to_the_next_user_of_its_id() {
    let site = Site::default();
    let server = site.server().start().await.unwrap();
    let ann = site.page("tab", "ann").await;
    let (mut input, mut output, job) = ann
        .app
        .run("server", "echo", &())
        .open::<u32, u32>()
        .await
        .unwrap();
    input.send(1).await.unwrap();
    assert_eq!(output.recv().await.unwrap(), Some(1));
    site.network.mute("server");
    input.send(2).await.unwrap();
    settle().await;
    // Its ACK is lost too.
    tokio::time::timeout(Duration::from_millis(100), job.abort())
        .await
        .unwrap_err();
    ann.app.terminate_now();

    let _bob = site.page("tab", "bob").await;
    settle().await;
    assert_eq!(server.link(&id("tab")).unwrap().messages_out, 0);
}

#[tokio::test(start_paused = true)]
async fn a_user_that_has_taken_an_id_loses_it_when_the_server_dials_that_app() {
    for target in ["gateway@gateway", "gateway"] {
        let site = Site::default();
        let server = site.server().start().await.unwrap();
        let bob = site
            .app("gateway")
            .gateway()
            .auth("bob")
            .start()
            .await
            .unwrap();
        bob.connect("server@server").await.unwrap();
        let real = site.gateway().await;
        server.connect(target).await.unwrap();
        settle().await;
        let is_online = |it: &NApp| {
            it.link(&id("server"))
                .is_some_and(|link| link.state == nacp::monitor::LinkState::Online)
        };
        assert_eq!([is_online(&real), is_online(&bob)], [true, false]);
    }
}
