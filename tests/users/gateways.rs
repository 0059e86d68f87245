//! Users behind a gateway (specification, 20.1.4 to 20.1.6 and 20.4).

use std::assert_matches;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use nacp::Undelivered;
use nacp_test_support::deadline::if_ready;

use super::*;

in_each_setup!(a_keyed_request_starts_its_job_although_its_app_terminates_at_once);
in_each_setup!(a_waiting_call_is_not_sent_as_the_next_user: principals Principals, gateway_with_principals GatewayWithPrincipals);

async fn page(site: &Site, setup: Setup, name: &str, user: &'static str) -> Page {
    let page = site.unconnected(name, user).await;
    page.app.connect(setup.target()).forever().unwrap();
    settle().await;
    page
}

#[tokio::test(start_paused = true)]
async fn the_next_user_of_an_id_gets_nothing_of_the_last_one() {
    for is_terminated in [true, false] {
        let (setup, site) = (Setup::GatewayWithPrincipals, Site::remote());
        let _served = setup.start(&site, site.service("server")).await;
        let ann = page(&site, setup, "tab", "ann").await;
        let job = ann.export("report").await;
        assert_eq!(ann.whoami("kept").await.unwrap(), "user:ann");
        match is_terminated {
            true => _ = ann.app.terminate().await,
            false => ann.app.terminate_now(),
        }

        let bob = page(&site, setup, "tab", "bob").await;
        assert_eq!(bob.keys().await, [""; 0]);
        let steered = bob.app.steer("server", &job.id(), Signal::Abort).await;
        assert_matches!(steered, Err(RequestError::NotFound(_)));
        let aborted = bob.app.signal("server", job.id(), Signal::Abort).await;
        aborted.unwrap();
        assert_eq!(bob.whoami("kept").await.unwrap(), "user:bob");
        let own = bob.export("report").await;
        assert_eq!(finish(own).await.unwrap(), "user:bob done");

        let ann = page(&site, setup, "other", "ann").await;
        assert_eq!(ann.keys().await, ["report"]);
        let job = ann.export("report").await;
        assert_eq!(finish(job).await.unwrap(), "user:ann done");
    }
}

async fn a_waiting_call_is_not_sent_as_the_next_user(setup: Setup) {
    // Within the grace period and beyond it.
    for (outage, is_announced) in [(5, true), (5, false), (200, true), (200, false)] {
        let site = Site::remote();
        let _served = setup.start(&site, site.service("server")).await;
        let page = page(&site, setup, "tab", "ann").await;
        let post = |text| page.app.request::<()>("server", "post", text);
        post("first").await.unwrap();
        site.network.isolate("tab");
        tokio::time::sleep(Duration::from_secs(outage)).await;
        let waiting = tokio::spawn(post("waiting").into_future());
        settle().await;
        page.cookie.send_replace("bob");
        match is_announced {
            true => page.app.reauthenticate(),
            // The attempt in progress has the old cookie.
            false => tokio::time::sleep(Duration::from_secs(30)).await,
        }
        site.network.heal("tab");

        let changed = RequestError::Undelivered(Undelivered::UserChanged);
        let case = format!("{outage} s, announced: {is_announced}");
        assert_eq!(waiting.await.unwrap(), Err(changed), "{case}");
        post("own").await.unwrap();
        assert_eq!(site.posts(), ["user:ann first", "user:bob own"], "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_user_recovers_without_a_reconnect_although_the_server_has_addressed_it_first() {
    for was_admitted in [false, true] {
        let site = Site::remote();
        let is_allowed = Arc::new(AtomicBool::new(was_admitted));
        let allows = Arc::clone(&is_allowed);
        let server = site.service("server").policy_with(move |applicant| {
            ready(match allows.load(SeqCst) {
                true => admit(&applicant),
                false => Admission::refuse(),
            })
        });
        let gateway = site.gateway().await;
        let server = Setup::OpenGateway.connect(server).await;
        let ann = page(&site, Setup::OpenGateway, "ann/1", "ann").await;
        assert_eq!(server.jobs("ann/1").await, Ok(vec![]));
        if was_admitted {
            assert_eq!(ann.whoami("before").await.unwrap(), "user:ann");
            is_allowed.store(false, SeqCst);
            // The policy is asked when the app comes online again.
            ann.app.reauthenticate();
            settle().await;
        }
        let mut changes = gateway.watch_links();
        let refused = ann.app.request::<()>("server", "post", "refused");
        refused.timeout(Duration::from_secs(30)).await.unwrap_err();

        is_allowed.store(true, SeqCst);
        // A refusal stands for a second.
        tokio::time::sleep(Duration::from_secs(2)).await;
        let user = within_a_day(ann.whoami("after")).await;
        assert_eq!(user.unwrap(), "user:ann", "admitted: {was_admitted}");
        assert_eq!(server.jobs("ann/1").await, Ok(vec![]));
        assert_eq!(if_ready(changes.next()), None);
        assert_eq!(site.posts(), [""; 0]);
    }
}

async fn a_keyed_request_starts_its_job_although_its_app_terminates_at_once(setup: Setup) {
    // Without a link, `terminate` waits only for a job whose handle was dropped.
    for (is_introduced, is_dropped) in [(true, false), (true, true), (false, true)] {
        let site = Site::remote();
        let served = setup.start(&site, site.service("server")).await;
        let ann = setup.client(&site, "ann/1").await;
        if is_introduced {
            ann.introduce("server").await.unwrap();
        }
        let job = ann.run("server", "export", &()).key("may").await.unwrap();
        let _job = (!is_dropped).then_some(job);
        ann.terminate().await;
        settle().await;
        let jobs = served.server.jobs("server").await.unwrap();
        assert_eq!(
            jobs.len(),
            1,
            "introduced: {is_introduced}, dropped: {is_dropped}"
        );

        let ann = setup.client(&site, "ann/1").await;
        let job = ann.join("server", "export", "may").await.unwrap();
        let expected = format!("{} done", setup.user("ann/1"));
        assert_eq!(finish(job).await.unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_apps_on_the_machine_of_a_gateway_without_a_policy_are_one_user() {
    let site = Site::default();
    let _gateway = site.gateway().await;
    let setup = Setup::OpenGateway;
    let _server = setup.connect(site.service("server")).await;
    let [ann, bob] = [
        page(&site, setup, "ann", "-").await,
        page(&site, setup, "bob", "-").await,
    ];
    let _job = ann.export("report").await;
    assert_eq!(bob.keys().await, ["report"]);
    assert_eq!(
        finish(bob.export("report").await).await.unwrap(),
        "none done"
    );
}
