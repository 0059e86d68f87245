//! Which refused jobs are sent again, by name and to any server.

use std::assert_matches;

use serde_json::json;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_job_that_is_handed_back_after_its_start_is_not_sent_again() {
    let site = Site::new(Path::Named).await;
    let _server = site.serve().await;
    for client in [site.client.clone(), WorkClient::any(&site.app)] {
        for refusal in [
            json!({"error": "stopped", "isUnavailable": true, "hasStarted": true}),
            json!({"error": "the worker is shutting down: killed", "isUnavailable": true}),
        ] {
            let job = client.hand_back(refusal).timeout(secs(10));
            let error = RequestError::from(job.await.unwrap_err());
            assert_matches!(error, RequestError::Refused(_), "{error}");
            assert_eq!(site.starts(), [0]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_idempotent_job_that_is_handed_back_is_dispatched_again() {
    let site = Site::new(Path::Named).await;
    let _server = site.serve().await;
    let refusal = json!({"error": "stopped", "isUnavailable": true, "hasStarted": true});
    let job = WorkClient::any(&site.app).hand_back(refusal).idempotent();
    let error = RequestError::from(job.timeout(secs(10)).await.unwrap_err());
    assert_eq!(error.undelivered(), Some(Undelivered::Timeout));
    assert_eq!(site.starts()[..2], [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_queued_job_does_not_move_without_the_input_that_it_was_sent() {
    for (inputs, moves) in [(64, true), (65, false)] {
        let site = Site::new(Path::Named).await;
        let server = site.serve().await;
        let _running = spawn(site.client.slow_job(10)).await;
        let mut job = site
            .app
            .run_any::<u32>("slow_job", &json!({"seconds": 1}))
            .start()
            .unwrap();
        sleep(secs(1)).await;
        for input in 0..inputs {
            job.signal(&input).await.unwrap();
        }
        server.drain(secs(60)).await;
        let _server = site.serve().await;
        match job.response::<u32>().await {
            Err(RequestError::Refused(_)) if !moves => assert_eq!(site.starts(), [10]),
            response => assert_eq!((response, moves), (Ok(1), true)),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_was_paused_long_before_its_start_moves_and_stays_paused() {
    for key in [None, Some("k")] {
        let site = Site::new(Path::Named).await;
        let server = site.serve().await;
        let _running = spawn(site.client.slow_job(10)).await;
        let run = site.app.run("server", "slow_job", &json!({"seconds": 1}));
        let mut job = match key {
            Some(key) => run.key(key).await.unwrap(),
            None => run.await.unwrap(),
        };
        job.pause().await.unwrap();
        sleep(secs(500)).await;
        server.drain(secs(60)).await;
        let _server = site.serve().await;
        sleep(secs(5)).await;
        assert_eq!(job.watch().next().await, Some(JobState::Paused), "{key:?}");
        job.resume().await.unwrap();
        assert_eq!(job.response().await, Ok(1), "{key:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_server_is_asked_again_and_a_timeout_names_its_limit() {
    let site = Site::new(Path::Named).await;
    let _server = site.serve_with(|server| server.max_jobs(1)).await;
    let _running = spawn(site.client.slow_job(60).key("running")).await;
    drop(site.client.job(1).key("dropped").start().await.unwrap());
    let hasty = site.client.job(2).key("hasty").timeout(secs(10));
    let error = RequestError::from(hasty.await.unwrap_err());
    assert_eq!(error.why(), Some("limit-reached"), "{error}");
    sleep(secs(60)).await;
    assert_eq!(site.starts(), [60, 1]);
}
