//! How long and how much is held, and what ends the wait.

use std::assert_matches;
use std::sync::Arc;

use nacp::AppId;
use nacp::events::SubscribeError;
use nacp_test_support::network::{Interface, Network};

use super::fixture::{Starts, Work as _};
use super::*;

#[tokio::test(start_paused = true)]
async fn each_request_waits_one_grace_period_from_its_own_send_and_names_the_connection_error() {
    // After a crash, they spend half of that time in the link's backlog.
    for has_crashed in [false, true] {
        let site = Site::new(Path::Named).await;
        if has_crashed {
            site.serve().await.terminate_now();
        }
        sleep(secs(60)).await;
        let (start, sent) = (Instant::now(), site.send(0..3).await);
        let subscribed = site.app.subscribe("server", "tick").await;
        let cause = site.app.connect_error("server").unwrap();
        let text = format!("cannot reach `server`: {cause}");
        assert_eq!(
            subscribed.unwrap_err(),
            SubscribeError::Unreachable(text.as_str().into())
        );
        assert_eq!(
            results(sent).await,
            vec![Err(RequestError::Unreachable(text.into())); 3]
        );
        assert_eq!(start.elapsed().as_secs(), 120);
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_of_an_any_client_names_the_connection_error_unless_it_may_have_started() {
    let mut site = Site::new(Path::Named).await;
    site.client = WorkClient::any(&site.app).with_timeout(secs(3));
    let failed = results(site.send(0..3).await).await;
    let cause = site.app.connect_error("server").unwrap();
    let error = RequestError::Unreachable(format!("cannot reach any worker: {cause}").into());
    assert_eq!(failed, vec![Err(error); 3]);

    let server = site.serve().await;
    let keyed = site.client.slow_job(100).key("k").timeout(secs(60));
    let started = spawn(keyed).await;
    sleep(secs(10)).await;
    assert_eq!(site.starts(), [100]);
    server.terminate_now();
    assert_eq!(started.await.unwrap(), Err(RequestError::TimedOut));
}

#[tokio::test(start_paused = true)]
async fn a_started_job_is_not_unreachable_after_a_successor_without_its_handler_has_refused_it() {
    let network = Arc::<Network>::default();
    let builder = |app: &str| {
        NApp::builder(app).listen(app).transport(Interface {
            network: Arc::clone(&network),
            app: app.into(),
        })
    };
    let starts = Starts::default();
    let server = builder("server").handlers(starts.clone().into_handlers());
    let server = server.start().await.unwrap();
    let client = builder("client").start().await.unwrap();
    client.connect("server@server").forever().unwrap();
    let work = WorkClient::any(&client);
    work.job(0).await.unwrap();

    // Without its ACK, the same request is replayed to the successor.
    network.mute("server");
    let started = spawn(work.job(1).idempotent().timeout(secs(300))).await;
    assert_eq!(starts.take(), [0, 1]);
    server.terminate_now();
    sleep(secs(1)).await;
    let successor = builder("server").start().await.unwrap();
    sleep(secs(10)).await;
    successor.terminate_now();
    match started.await.unwrap() {
        Err(RequestError::TimedOutAfterRefusal(refusal)) => {
            assert_eq!(refusal.why.as_deref(), Some("no-processor"));
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_replaces_the_grace_period() {
    for (has_crashed, limit) in [(false, 3), (true, 3), (false, 300), (true, 300)] {
        let mut site = Site::new(Path::Gateway).await;
        if has_crashed {
            let server = site.serve().await;
            site.client.call(0).await.unwrap();
            server.terminate_now();
        }
        sleep(secs(1)).await;
        site.client = site.client.with_timeout(secs(limit));
        let (start, sent) = (Instant::now(), site.send(0..3).await);
        let error = RequestError::Unreachable("`server` has not come online".into());
        assert_eq!(
            results(sent).await,
            vec![Err(error); 3],
            "{has_crashed} {limit}"
        );
        assert_eq!(start.elapsed().as_secs(), limit);
    }
}

#[tokio::test(start_paused = true)]
async fn a_keyed_job_waits_without_limit_unless_max_away_sets_one() {
    for path in PATHS {
        let site = Site::new(path).await;
        let patient = spawn(site.client.job(1).key("a")).await;
        let limited = spawn(site.client.job(2).key("b").max_away(secs(500))).await;
        sleep(secs(1000)).await;
        let _server = site.serve().await;
        let gone = Err(RequestError::Gone(Undelivered::PeerGone));
        assert_eq!(
            results(vec![patient, limited]).await,
            [Ok(1), gone],
            "{path:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_refused_to_the_end_fails_with_the_refusal() {
    let site = Site::new(Path::Named).await;
    let server = site.serve().await;
    let _running = spawn(site.client.slow_call(500)).await;
    drain(&server);
    sleep(secs(1)).await;
    let (start, sent) = (Instant::now(), site.send(0..3).await);
    for result in results(sent).await {
        let error = result.unwrap_err();
        assert_matches!(error, RequestError::Refused(_), "{error}");
        assert!(error.to_string().contains("is shutting down"), "{error}");
    }
    assert_eq!(start.elapsed().as_secs(), 120);
}

#[tokio::test(start_paused = true)]
async fn beyond_the_caps_requests_wait_in_order_and_for_no_longer() {
    let site = Site::with(Path::Named, |it| it.queue_max_count(4)).await;
    let (start, sent) = (Instant::now(), site.send(0..20).await);
    let unqueued = site.client.job(0).start();
    assert!(tokio::time::timeout(secs(1), unqueued).await.is_err());
    for result in results(sent).await {
        assert_eq!(
            result.unwrap_err().undelivered(),
            Some(Undelivered::Unreachable)
        );
    }
    assert_eq!(start.elapsed().as_secs(), 120);

    let sent = site.send(0..20).await;
    let _server = site.serve().await;
    assert_eq!(results(sent).await, Vec::from_iter((0..20).map(Ok)));
    assert_eq!(site.starts(), Vec::from_iter(0..20));
}

#[tokio::test(start_paused = true)]
async fn a_request_to_another_app_fails_once_the_peer_is_known_to_be_no_gateway() {
    let site = Site::new(Path::Named).await;
    let early = spawn(site.app.request("other", "call", &())).await;
    assert!(!early.is_finished());
    let _server = site.serve().await;
    let late = spawn(site.app.request("other", "call", &())).await;
    assert!(early.is_finished() && late.is_finished());
    let unknown = Err(RequestError::UnknownApp(AppId::new("other").unwrap()));
    assert_eq!(results(vec![early, late]).await, vec![unknown; 2]);
}

#[tokio::test(start_paused = true)]
async fn disconnecting_or_terminating_ends_what_is_held() {
    for path in PATHS {
        for reason in [Undelivered::PeerGone, Undelivered::Terminated] {
            let site = Site::new(path).await;
            let server = site.serve().await;
            let mut events = site.app.subscribe("server", "tick").await.unwrap();
            server.drain(secs(1)).await;
            let sent = site.send(0..3).await;
            if reason == Undelivered::PeerGone {
                site.app.disconnect("server").await.unwrap();
            } else {
                site.app.terminate_now();
            }
            assert_eq!(results(sent).await, vec![Err(reason.into()); 3], "{path:?}");
            assert!(events.next().await.is_none());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_behind_keyed_jobs_that_fill_the_caps_still_expires() {
    let site = Site::with(Path::Gateway, |it| it.queue_max_count(1)).await;
    let _held = spawn(site.client.job(1).key("a")).await;
    let _waiting = spawn(site.client.job(2).key("b")).await;
    let (start, mut sent) = (Instant::now(), site.send(0..3).await);
    sent.push(spawn(site.client.call(3).timeout(secs(10))).await);
    let error = RequestError::Unreachable("`server` has not come online".into());
    assert_eq!(results(sent).await, vec![Err(error); 4]);
    assert_eq!(start.elapsed().as_secs(), 120);
}

#[tokio::test(start_paused = true)]
async fn refused_requests_count_against_the_caps_through_their_retries() {
    let site = Site::with(Path::Named, |it| it.queue_max_count(8)).await;
    let server = site.serve().await;
    let _running = spawn(site.client.slow_call(500)).await;
    drain(&server);
    let mut taken = 0;
    for _ in 0..20 {
        sleep(secs(1)).await;
        taken += u32::from(
            tokio::time::timeout(secs(3), site.client.job(0).start())
                .await
                .is_ok(),
        );
    }
    assert_eq!(taken, 8);
}

#[tokio::test(start_paused = true)]
async fn a_subscription_to_an_app_that_has_dialled_in_ends_with_its_link() {
    let site = Site::with(Path::Gateway, |it| it.listen("own")).await;
    let guest = NApp::builder("guest").transport(site.network.clone());
    let guest = guest.start().await.unwrap();
    guest.connect("client@own").await.unwrap();
    let mut events = site.app.subscribe("guest", "tick").await.unwrap();
    guest.terminate().await;
    assert!(
        tokio::time::timeout(secs(1), events.next())
            .await
            .unwrap()
            .is_none()
    );
}
