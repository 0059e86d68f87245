//! A termination waits for a dropped keyed job that has not left yet, and keeps dialling meanwhile (specification, 12.2).

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use nacp_test_support::logs::{assert_logged, capture, count_logged};
use nacp_test_support::network::{Interface, Network};

use super::*;

const LOST: &str = "handle was dropped";

async fn drop_keyed_job(client: &WorkClient) {
    drop(client.job(1).key("a").start().await.unwrap());
}

/// Terminates the client just before its server starts, and checks that the job gets there.
async fn assert_delivered(site: &Site) {
    let (_, _server) = tokio::join!(biased; site.app.terminate(), site.serve());
    assert_eq!((site.starts(), count_logged(LOST)), (vec![1], 0));
}

#[tokio::test(start_paused = true)]
async fn it_waits_for_a_job_that_is_held_or_has_no_worker() {
    for path in PATHS {
        for is_dispatched in [false, true] {
            capture();
            // A new dispatcher waits this long for a worker that may have the key.
            let site = Site::with(path, |it| it.failover_delay(secs(1))).await;
            match is_dispatched {
                true => drop_keyed_job(&WorkClient::any(&site.app)).await,
                false => drop_keyed_job(&site.client).await,
            }
            assert_delivered(&site).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn it_redials_for_a_job_after_a_crash_or_a_deploy() {
    for path in PATHS {
        for has_crashed in [false, true] {
            let site = Site::new(path).await;
            let server = site.serve().await;
            assert_eq!(site.client.call(0).await, Ok(0));
            assert_eq!(site.starts(), [0]);
            match has_crashed {
                true => server.terminate_now(),
                false => _ = server.drain(secs(1)).await,
            }
            sleep(Duration::from_millis(1)).await;
            capture();
            drop_keyed_job(&site.client).await;
            assert_delivered(&site).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn it_waits_two_seconds_for_such_a_job_and_not_at_all_for_other_requests() {
    for path in PATHS {
        for (has_job, seconds) in [(false, 0), (true, 2)] {
            capture();
            let site = Site::new(path).await;
            let mut sent = site.send(0..3).await;
            sent.push(spawn(site.client.job(3).key("awaited")).await);
            if has_job {
                drop_keyed_job(&site.client).await;
            }
            let start = Instant::now();
            site.app.terminate().await;
            assert_eq!(start.elapsed(), secs(seconds), "{path:?}");
            let terminated = Err(Undelivered::Terminated.into());
            assert_eq!(results(sent).await, vec![terminated; 4]);
            assert_eq!(count_logged(LOST), usize::from(has_job));
            if has_job {
                assert_logged(&[LOST, "terminated"]);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn dialling_stops_when_the_wait_ends() {
    let network = Arc::new(Network::default());
    let app = |name: &str| {
        let (network, app) = (Arc::clone(&network), name.to_owned());
        NApp::builder(name).transport(Interface { network, app })
    };
    let _silent = app("silent").listen("silent").start().await.unwrap();
    let attempts = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&attempts);
    let credential = move || ready(anyhow::Ok(counter.fetch_add(1, Ordering::Relaxed)));
    let client = app("client").auth_with(credential).start().await.unwrap();
    client.connect("silent@silent").await.unwrap();
    client.connect("server@nowhere").forever().unwrap();
    drop_keyed_job(&WorkClient::new(&client, "server")).await;
    // Its unanswered unregister prolongs the termination.
    network.freeze("silent");

    let start = Instant::now();
    let (_, at_end_of_wait) = tokio::join!(client.terminate(), async {
        sleep(Duration::from_millis(2001)).await;
        attempts.load(Ordering::Relaxed)
    });
    assert_eq!(start.elapsed().as_secs(), 12);
    assert_eq!(attempts.load(Ordering::Relaxed), at_end_of_wait);
}
