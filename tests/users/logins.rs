//! A client never sends one user's request as another (specification, 20.3).

use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use nacp::events::StreamEnd;
use nacp::service::{Client, Watch};
use nacp::{CallError, Undelivered};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::*;

const CHANGED: RequestError = RequestError::Undelivered(Undelivered::UserChanged);

fn post(page: &Page, text: &str) -> JoinHandle<Result<(), RequestError>> {
    tokio::spawn(page.app.request("server", "post", text).into_future())
}

async fn with_events(site: &Site) -> NApp {
    let grants = Grants::new(Allowed::default().call("*").run("*").hear("news"));
    site.server().rights(grants).start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_login_over_a_live_session_takes_effect_at_once() {
    for is_forever in [true, false] {
        let site = Site::default();
        let _server = site.server().start().await.unwrap();
        let page = site.unconnected("tab", "ann").await;
        match is_forever {
            true => page.app.connect("server@server").forever().unwrap(),
            false => drop(page.app.connect("server@server").await.unwrap()),
        }
        assert_eq!(post(&page, "first").await.unwrap(), Ok(()));
        let start = Instant::now();
        for user in ["bob", "ann"] {
            // Its task has not run yet.
            let late = post(&page, "late");
            page.log_in(user);
            assert_eq!(post(&page, "next").await.unwrap(), Ok(()));
            assert_eq!(late.await.unwrap(), Err(CHANGED));
        }
        assert_eq!(
            site.posts(),
            ["user:ann first", "user:bob next", "user:ann next"]
        );
        assert!(
            start.elapsed() < Duration::from_millis(10),
            "{:?}",
            start.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_that_waits_offline_reaches_the_next_user() {
    // Within the grace period and beyond it.
    for (outage, is_announced) in [(5, true), (5, false), (200, true), (200, false)] {
        let site = Site::default();
        let server = with_events(&site).await;
        let page = site.page("tab", "ann").await;
        let mut job = page.export("report").await;
        let mut news = page.app.subscribe("server", "news").await.unwrap();
        let clients = [Client::new(&page.app, "server"), Client::any(&page.app)];
        let mut watches: [Watch<u32>; 2] = clients.map(|it| it.watch("level", &()).keep_trying());
        for watch in &mut watches {
            assert_eq!(watch.recv().await, Ok(0));
        }
        site.network.isolate("tab");
        sleep(Duration::from_secs(outage)).await;
        let posts = [
            post(&page, "named"),
            tokio::spawn(page.app.request_any("post", "any").into_future()),
        ];
        settle().await;
        page.cookie.send_replace("bob");
        match is_announced {
            true => page.app.reauthenticate(),
            // The attempt in progress has the old cookie.
            false => sleep(Duration::from_secs(30)).await,
        }
        site.network.heal("tab");

        for post in posts {
            assert_eq!(post.await.unwrap(), Err(CHANGED));
        }
        assert_eq!(job.response::<String>().await, Err(CHANGED));
        for watch in &mut watches {
            assert_eq!(watch.recv().await, Err(CallError::Request(CHANGED)));
        }
        assert!(news.next().await.is_none());
        assert_eq!(
            news.ended(),
            Some(StreamEnd::Undelivered(Undelivered::UserChanged))
        );
        assert_eq!(post(&page, "own").await.unwrap(), Ok(()));
        assert_eq!(site.posts(), ["user:bob own"]);

        // The old handle must not abort the new user's job of that key.
        let own = page.export("report").await;
        assert!(job.abort().await.is_err());
        assert_eq!(finish(own).await.unwrap(), "user:bob done");
        assert_eq!(server.jobs("server").await.unwrap().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn everything_resumes_for_the_same_user_but_what_was_made_between_two_logins() {
    let site = Site::default();
    let server = with_events(&site).await;
    let page = site.page("tab", "ann").await;
    let job = page.app.run("server", "export", &()).await.unwrap();
    let mut news = page.app.subscribe("server", "news").await.unwrap();
    let before = post(&page, "before");
    page.log_in("nobody");
    let between = post(&page, "between");
    sleep(Duration::from_secs(60)).await;
    let start = Instant::now();
    page.log_in("ann");
    assert_eq!(post(&page, "after").await.unwrap(), Ok(()));
    assert!(start.elapsed() < Duration::from_millis(10));

    assert_eq!(
        [before.await.unwrap(), between.await.unwrap()],
        [Ok(()), Err(CHANGED)]
    );
    assert_eq!(site.posts(), ["user:ann before", "user:ann after"]);
    assert_eq!(finish(job).await.unwrap(), "user:ann done");
    server.emit("news", &1).unwrap();
    assert_eq!(news.next().await.unwrap().decode(), Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_request_before_the_first_connection_fails_if_a_login_comes_first() {
    let site = Site::default();
    let page = site.unconnected("tab", "ann").await;
    page.app.connect("server@server").forever().unwrap();
    let early = post(&page, "early");
    settle().await;
    page.log_in("bob");
    let own = post(&page, "own");
    let _server = site.server().start().await.unwrap();
    assert_eq!(
        [early.await.unwrap(), own.await.unwrap()],
        [Err(CHANGED), Ok(())]
    );
    assert_eq!(site.posts(), ["user:bob own"]);
}

#[tokio::test(start_paused = true)]
async fn a_request_stays_with_its_user_while_its_headers_are_computed() {
    let site = Site::default();
    let _server = site.server().start().await.unwrap();
    let page = site.page("tab", "ann").await;
    let client = Client::new(&page.app, "server").with_headers_from(async || {
        settle().await;
        io::Result::Ok(HashMap::<String, String>::new())
    });
    let (posted, ()) = tokio::join!(client.request::<(), HandlerError>("post", "slow"), async {
        page.log_in("bob")
    });
    assert_eq!(posted, Err(CallError::Request(CHANGED)));
}

#[tokio::test(start_paused = true)]
async fn a_credential_that_was_read_before_a_login_is_not_used() {
    let site = Site::default();
    let _server = site.server().start().await.unwrap();
    let page = site.unconnected("tab", "ann").await;
    let cookie = page.cookie.subscribe();
    let slow = move || {
        let user = *cookie.borrow();
        async move {
            if user == "ann" {
                sleep(Duration::from_secs(5)).await;
            }
            io::Result::Ok(user)
        }
    };
    page.app
        .connect("server@server")
        .auth_with(slow)
        .forever()
        .unwrap();
    settle().await;
    page.log_in("bob");
    let start = Instant::now();
    assert_eq!(page.whoami("key").await.unwrap(), "user:bob");
    assert!(start.elapsed() < Duration::from_millis(10));
}

#[tokio::test(start_paused = true)]
async fn a_new_user_at_each_admission_costs_one_more_register_with_a_fresh_credential() {
    let (site, tickets) = (Site::default(), AtomicU32::new(0));
    let _server = site.server().start().await.unwrap();
    let page = site.unconnected("tab", "-").await;
    let ticket = move || ready(io::Result::Ok(tickets.fetch_add(1, SeqCst).to_string()));
    page.app
        .connect("server@server")
        .auth_with(ticket)
        .await
        .unwrap();
    assert_eq!(page.whoami("key").await.unwrap(), "user:0");
    page.app.reauthenticate();
    assert_eq!(page.whoami("key").await.unwrap(), "user:2");
}

#[tokio::test(start_paused = true)]
async fn a_job_fails_over_to_a_new_replica_only_as_its_own_user() {
    for (user, expected) in [("ann", Ok("user:ann".to_owned())), ("bob", Err(CHANGED))] {
        let site = Site::default();
        let server = site.server().start().await.unwrap();
        let page = site.page("tab", "ann").await;
        server.terminate().await;
        let job = tokio::spawn(page.app.run_any("whoami", &()).into_future());
        page.log_in(user);
        let _replica = with_principals(site.service("replica"))
            .start()
            .await
            .unwrap();
        page.app.connect("replica@replica").await.unwrap();
        assert_eq!(job.await.unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_policy_fails_no_request() {
    let site = Site::default();
    let _server = site.service("server").start().await.unwrap();
    let page = site.page("tab", "ann").await;
    let job = page.export("report").await;
    page.log_in("bob");
    page.log_in("cat");
    assert_eq!(finish(job).await.unwrap(), "none done");
}

#[tokio::test(start_paused = true)]
async fn a_backlog_from_before_a_login_is_not_replayed_to_a_server_that_has_got_a_policy() {
    let site = Site::default();
    let old = site.service("server").start().await.unwrap();
    let page = site.page("tab", "ann").await;
    old.terminate_now();
    settle().await;
    let early = post(&page, "early");
    settle().await;
    page.log_in("bob");
    let own = post(&page, "own");
    let _new = site.server().start().await.unwrap();
    assert_eq!(
        [early.await.unwrap(), own.await.unwrap()],
        [Err(CHANGED), Ok(())]
    );
}

#[tokio::test(start_paused = true)]
async fn a_login_stays_at_the_same_address() {
    for is_forever in [true, false] {
        let site = Site::default();
        let _first = site.server().start().await.unwrap();
        let _second = site.app("server").listen("second").start().await.unwrap();
        let page = site.unconnected("tab", "ann").await;
        let connect = page.app.connect("server@server,second");
        match is_forever {
            true => connect.forever().unwrap(),
            false => drop(connect.await.unwrap()),
        }
        let job = page.app.run("server", "export", &()).await.unwrap();
        settle().await;
        page.log_in("ann");
        assert_eq!(finish(job).await.unwrap(), "user:ann done");
    }
}

#[tokio::test(start_paused = true)]
async fn behind_a_gateway_a_new_user_at_each_admission_causes_no_loop() {
    let (site, admissions) = (Site::default(), Arc::new(AtomicU32::new(0)));
    let _gateway = site.gateway().await;
    let counter = Arc::clone(&admissions);
    let policy =
        move |_| ready(Admission::admit().principal(counter.fetch_add(1, SeqCst).to_string()));
    let server = site.server().policy_with(policy).start().await.unwrap();
    let page = site.unconnected("tab", "-").await;
    for app in [&server, &page.app] {
        app.connect("gateway@gateway").await.unwrap();
    }
    assert_eq!(page.whoami("key").await.unwrap(), "user:0");
    page.app.reauthenticate();
    let user = page.whoami("key").await.unwrap();
    assert!(admissions.load(SeqCst) < 10, "{admissions:?}");
    sleep(Duration::from_secs(30)).await;
    assert_eq!(user, format!("user:{}", admissions.load(SeqCst) - 1));
}

#[tokio::test(start_paused = true)]
async fn a_login_redials_an_app_that_has_refused_the_logout() {
    let site = Site::default();
    let _server = site.server().start().await.unwrap();
    let page = site.unconnected("tab", "ann").await;
    page.app.connect("server@server").await.unwrap();
    page.log_in("nobody");
    sleep(Duration::from_secs(30)).await;
    page.log_in("bob");
    assert_eq!(post(&page, "own").await.unwrap(), Ok(()));
    assert_eq!(site.posts(), ["user:bob own"]);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_does_not_change_the_user_at_a_server_that_is_dialled() {
    let site = Site::default();
    let _gateway = site.gateway().await;
    let server = site.server().start().await.unwrap();
    // At the gateway, this id stands for ann.
    let page = site.page("ann/1", "ann").await;
    for app in [&server, &page.app] {
        app.connect("gateway@gateway").await.unwrap();
    }
    page.log_in("nobody");
    let anonymous = post(&page, "anonymous");
    sleep(Duration::from_secs(30)).await;
    page.log_in("bob");
    assert_eq!(
        [
            anonymous.await.unwrap(),
            post(&page, "first").await.unwrap()
        ],
        [Err(CHANGED), Ok(())]
    );

    page.cookie.send_replace("nobody");
    site.network.isolate("ann/1");
    site.network.heal("ann/1");
    sleep(Duration::from_secs(30)).await;
    let second = post(&page, "second");
    settle().await;
    page.log_in("bob");
    assert_eq!(second.await.unwrap(), Ok(()));
    assert_eq!(site.posts(), ["user:bob first", "user:bob second"]);
}

#[tokio::test(start_paused = true)]
async fn a_login_does_not_revive_a_credential_that_a_later_connect_has_replaced() {
    let site = Site::default();
    let _server = site.server().start().await.unwrap();
    let page = site.unconnected("tab", "ann").await;
    page.app.connect("server@server").await.unwrap();
    page.log_in("nobody");
    settle().await;
    let as_bob = page
        .app
        .connect("server@server")
        .auth(nacp::Payload::new("bob").unwrap());
    as_bob
        .reconnect(nacp::connection::Reconnect::OFF)
        .await
        .unwrap();
    page.log_in("ann");
    assert_eq!(
        post(&page, "bob's").await.unwrap(),
        Err(RequestError::UnknownApp(id("server")))
    );
}

#[tokio::test(start_paused = true)]
async fn a_gateway_confirms_the_user_unless_a_register_has_named_it() {
    for was_admitted in [false, true] {
        let site = Site::default();
        let _gateway = site.gateway().await;
        let server = site.server().start().await.unwrap();
        let page = site.unconnected("ann/1", "ann").await;
        if was_admitted {
            page.app.connect("server@server").await.unwrap();
            page.app.disconnect("server").await.unwrap();
        }
        page.app.connect("server@blocked").forever().unwrap();
        for app in [&server, &page.app] {
            app.connect("gateway@gateway").await.unwrap();
        }
        assert_eq!(post(&page, "first").await.unwrap(), Ok(()));
        page.app.reauthenticate();
        assert_eq!(post(&page, "second").await.unwrap(), Ok(()));
        assert_eq!(site.posts(), ["user:ann first", "user:ann second"]);
    }
}

#[tokio::test(start_paused = true)]
async fn what_has_waited_as_a_principal_is_not_sent_to_a_server_that_has_lost_its_policy() {
    let site = Site::default();
    let new = site.server().start().await.unwrap();
    let page = site.page("tab", "ann").await;
    new.terminate().await;
    let waiting = tokio::spawn(async move { page.whoami("key").await });
    settle().await;
    let _old = site.service("server").start().await.unwrap();
    assert_eq!(waiting.await.unwrap(), Err(CHANGED));
}

#[tokio::test(start_paused = true)]
async fn after_a_login_requests_wait_a_grace_period_for_a_dropped_link() {
    for peer in ["server", "gateway"] {
        let site = Site::default();
        let _gateway = site.gateway().await;
        let server = with_events(&site).await;
        if peer == "gateway" {
            server.connect("gateway@gateway").await.unwrap();
        }
        let page = site.unconnected("bob/1", "bob").await;
        page.app.connect(format!("{peer}@{peer}")).await.unwrap();
        site.network.isolate("bob/1");
        sleep(Duration::from_secs(200)).await;
        page.log_in("bob");
        let start = Instant::now();
        assert_eq!(
            post(&page, "late").await.unwrap(),
            Err(RequestError::UnknownApp(id("server")))
        );
        assert!(
            (120..150).contains(&start.elapsed().as_secs()),
            "{:?}",
            start.elapsed()
        );

        let heal = async {
            sleep(Duration::from_secs(30)).await;
            site.network.heal("bob/1");
        };
        let (posted, user, news, ()) = tokio::join!(
            post(&page, "own"),
            page.whoami("key"),
            page.app.subscribe("server", "news"),
            heal
        );
        assert_eq!(
            (posted.unwrap(), user.unwrap(), news.is_ok()),
            (Ok(()), "user:bob".to_owned(), true)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_after_a_long_logout_carries_its_first_request() {
    let site = Site::default();
    let _server = site.server().start().await.unwrap();
    let page = site.unconnected("tab", "ann").await;
    page.app.connect("server@server").await.unwrap();
    page.log_in("nobody");
    sleep(Duration::from_secs(200)).await;
    page.log_in("bob");
    assert_eq!(page.whoami("key").await.unwrap(), "user:bob");
}
