//! Requests wait for a peer that is dialled forever (specification, section 18).

mod fixture;
mod limits;
mod moving;
mod terminating;

use std::assert_matches;
use std::time::Duration;

use nacp::connection::Reconnect;
use nacp::jobs::JobState;
use nacp::{Builder, NApp, RequestError, Undelivered};
use tokio::time::{Instant, sleep};

use fixture::{PATHS, Path, Site, WorkClient, drain, results, secs, spawn};

#[tokio::test(start_paused = true)]
async fn requests_wait_for_a_late_server_and_start_in_order() {
    for path in PATHS {
        let site = Site::new(path).await;
        let sent = site.send(0..9).await;
        sleep(secs(100)).await;
        let _server = site.serve().await;
        assert_eq!(
            results(sent).await,
            Vec::from_iter((0..9).map(Ok)),
            "{path:?}"
        );
        assert_eq!(site.starts(), Vec::from_iter(0..9), "{path:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_drain_refuses_starts_at_the_next_instance_before_newer_requests() {
    for path in PATHS {
        let site = Site::new(path).await;
        let server = site.serve().await;
        let mut sent = vec![spawn(site.client.slow_call(10)).await];
        let draining = drain(&server);
        sleep(secs(1)).await;
        sent.extend(site.send(11..17).await);
        draining.await.unwrap();
        assert_eq!(site.starts(), [10], "{path:?}");
        sent.extend(site.send(17..20).await);
        let _server = site.serve().await;
        assert_eq!(
            results(sent).await,
            Vec::from_iter((10..20).map(Ok)),
            "{path:?}"
        );
        assert_eq!(site.starts(), Vec::from_iter(11..20), "{path:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_job_holds_up_no_call_that_the_draining_server_still_takes() {
    let site = Site::new(Path::Named).await;
    let server = site.serve().await;
    let _running = spawn(site.client.slow_job(10)).await;
    drain(&server);
    sleep(secs(1)).await;
    let _sent = site.send(1..4).await;
    assert_eq!(site.starts(), [10, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_termination_fails_a_started_job_and_gives_back_one_that_was_queued_for_long() {
    for path in PATHS {
        let site = Site::new(path).await;
        let server = site.serve().await;
        let running = spawn(site.client.slow_job(1000)).await;
        let queued = spawn(site.client.slow_job(1)).await;
        sleep(secs(500)).await;
        server.terminate().await;
        let _server = site.serve().await;
        let gone = Err(RequestError::Gone(Undelivered::PeerGone));
        assert_eq!(
            results(vec![running, queued]).await,
            [gone, Ok(1)],
            "{path:?}"
        );
        assert_eq!(site.starts(), [1000, 1], "{path:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn acknowledged_signals_move_with_a_job_that_has_not_started() {
    for path in PATHS {
        let site = Site::new(path).await;
        let server = site.serve().await;
        let _running = spawn(site.client.slow_call(3)).await;
        let draining = drain(&server);
        sleep(secs(1)).await;
        let mut job = site.app.run("server", "collect", &3).await.unwrap();
        let restart = async {
            draining.await.unwrap();
            site.serve().await
        };
        let signals = async {
            for n in 1..=3 {
                job.signal(&n).await.unwrap();
            }
        };
        let _server = tokio::join!(signals, restart);
        assert_eq!(job.response().await, Ok(vec![1, 2, 3]), "{path:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_job_runs_without_its_handle_but_not_after_an_abort_and_a_dropped_call_never_does() {
    let site = Site::new(Path::Named).await;
    drop(site.client.job(1).start().await.unwrap());
    let mut aborted = site.app.run("server", "collect", &0).await.unwrap();
    assert_eq!(aborted.watch().next().await, Some(JobState::Away));
    aborted.abort().await.unwrap();
    assert_matches!(
        aborted.response::<()>().await,
        Err(RequestError::Aborted(_))
    );
    spawn(site.client.call(2)).await.abort();
    sleep(secs(1)).await;
    let _server = site.serve().await;
    assert_eq!(site.starts(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_subscription_waits_and_then_outlives_deploys_and_long_outages_with_a_gap() {
    for path in PATHS {
        let site = Site::new(path).await;
        let late = async {
            sleep(secs(30)).await;
            site.serve().await
        };
        let (events, mut server) = tokio::join!(site.app.subscribe("server", "tick"), late);
        let (mut events, mut seen) = (events.unwrap(), Vec::new());
        for is_crash in [false, true, false] {
            for _ in 0..2 {
                server.emit("tick", &()).unwrap();
                seen.push(events.next().await.unwrap().missed);
            }
            if is_crash {
                server.terminate_now();
            }
            server.drain(secs(1)).await;
            sleep(secs(1000)).await;
            server = site.serve().await;
        }
        assert_eq!(
            seen,
            [Some(0), Some(0), None, Some(0), None, Some(0)],
            "{path:?}"
        );
        assert_eq!(server.link(site.app.app_id()).unwrap().subscriptions, 1);
        events.unsubscribe().await.unwrap();
        assert_eq!(server.link(site.app.app_id()).unwrap().subscriptions, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_delivers_its_result_across_a_short_outage_and_gives_up_after_a_long_one() {
    for is_short in [true, false] {
        let mut site = Site::new(Path::Gateway).await;
        let server = site.serve().await;
        let running = spawn(site.client.slow_call(2)).await;
        site.gateway.as_ref().unwrap().terminate_now();
        let (draining, start) = (drain(&server), Instant::now());
        sleep(secs(5)).await;
        if is_short {
            site.start_gateway().await;
            assert_eq!(running.await.unwrap(), Ok(2));
        }
        draining.await.unwrap();
        assert_eq!(start.elapsed() < secs(15), is_short);
        assert!(start.elapsed() <= secs(15));
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_also_waits_for_a_result_behind_the_parts_of_a_keyed_job() {
    for (returns, seconds) in [(true, 5), (false, 15)] {
        let site = Site::new(Path::Named).await;
        let unlimited = |server: Builder| server.reconnect_grace(Duration::MAX);
        let server = site.serve_with(unlimited).await;
        let other = NApp::builder("other").transport(site.network.clone());
        let other = other.reconnect(Reconnect::OFF).start().await.unwrap();
        other.connect("server@here").await.unwrap();
        let present = spawn(site.client.slow_part(2).key("k")).await;
        let absent = spawn(WorkClient::new(&other, "server").slow_part(2).key("k")).await;
        site.network.cut();
        let (draining, start) = (drain(&server), Instant::now());
        sleep(secs(5)).await;
        assert_eq!(results(vec![present]).await, [Ok(2)]);
        if returns {
            other.connect("server@here").await.unwrap();
            assert_eq!(results(vec![absent]).await, [Ok(2)]);
        }
        draining.await.unwrap();
        assert_eq!(start.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_does_not_wait_for_a_deferred_ack() {
    let site = Site::new(Path::Named).await;
    let server = site.serve().await;
    site.client.call(1).await.unwrap();
    let start = Instant::now();
    server.drain(secs(5)).await;
    assert_eq!(start.elapsed(), secs(0));
}

#[tokio::test(start_paused = true)]
async fn a_queued_keyed_job_moves_to_the_next_instance_also_without_its_handle() {
    for is_drain in [true, false] {
        let site = Site::new(Path::Named).await;
        let server = site.serve().await;
        let _running = spawn(site.client.slow_job(10)).await;
        drop(
            site.client
                .slow_job(1)
                .key("dropped")
                .start()
                .await
                .unwrap(),
        );
        let queued = spawn(site.client.slow_job(2).key("kept")).await;
        if is_drain {
            server.drain(secs(60)).await;
        }
        server.terminate().await;
        let _server = site.serve().await;
        assert_eq!(results(vec![queued]).await, [Ok(2)]);
        assert_eq!(site.starts(), [10, 1, 2]);
    }
}
