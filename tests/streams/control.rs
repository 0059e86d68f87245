//! Pause, abort, timeouts, drain and permissions apply as for any job.

use std::assert_matches;
use std::time::Duration;

use nacp::RequestError;
use nacp::auth::{Allowed, Grants};
use nacp::jobs::{Interrupted, JobState};
use nacp::stream::StreamError;

use crate::support::{Apps, drain, source, unless_blocked};

#[tokio::test(start_paused = true)]
async fn a_pause_holds_even_the_items_that_have_arrived() {
    let apps = Apps::new().await;
    let (input, _output, job, mut handler) = apps.puppet().await;
    input.send_from(source([1, 2])).await.unwrap();
    assert_eq!(handler.input.recv().await.unwrap(), Some(1));
    job.pause().await.unwrap();
    assert!(unless_blocked(handler.input.recv()).await.is_none());
    assert!(unless_blocked(handler.output.send(1)).await.is_none());
    assert_eq!(job.watch().next().await, Some(JobState::Paused));
    let (rest, resumed) = tokio::join!(drain(handler.input), job.resume());
    assert_eq!((rest, resumed), ((vec![2], "end".into()), Ok(())));
}

#[tokio::test(start_paused = true)]
async fn a_pause_holds_a_sender_that_has_had_room() {
    let apps = Apps::new().await;
    let (_input, mut output, job, mut handler) = apps.puppet().await;
    handler.output.send(1).await.unwrap();
    job.pause().await.unwrap();
    assert!(unless_blocked(handler.output.send(2)).await.is_none());
    job.resume().await.unwrap();
    handler.output.send(3).await.unwrap();
    for item in [1, 3] {
        assert_eq!(output.recv().await.unwrap(), Some(item));
    }
}

#[tokio::test(start_paused = true)]
async fn an_abort_fails_the_streams_even_if_the_handler_succeeds() {
    let apps = Apps::new().await;
    let (input, output, job, mut handler) = apps.puppet().await;
    input.send_from(source([1, 2])).await.unwrap();
    handler.output.send(3).await.unwrap();
    job.abort().await.unwrap();
    assert_matches!(
        handler.input.recv().await,
        Err(StreamError::Interrupted(Interrupted::Aborted))
    );
    assert_matches!(
        handler.output.send(4).await,
        Err(StreamError::Interrupted(Interrupted::Aborted))
    );
    drop(handler.result);
    assert_eq!(
        drain(output).await,
        (
            vec![3],
            "aborted: the job was interrupted before its streams were complete".into()
        )
    );
}

#[tokio::test(start_paused = true)]
async fn an_abort_does_not_wait_for_a_reader() {
    let apps = Apps::new().await;
    let (_, _unread, mut job) = apps
        .client
        .run("server", "count", &u32::MAX)
        .open::<(), u32>()
        .await
        .unwrap();
    assert_eq!(unless_blocked(job.response::<()>()).await, None);
    job.abort().await.unwrap();
    assert_matches!(job.response::<()>().await, Err(RequestError::Aborted(_)));
}

#[tokio::test(start_paused = true)]
async fn a_timeout_aborts_a_running_job_and_skips_a_queued_one() {
    let apps = Apps::new().await;
    for _ in 0..2 {
        let request = apps
            .client
            .run("server", "puppet", &())
            .timeout(Duration::from_secs(1));
        let (_input, output, _) = request.open::<u32, u32>().await.unwrap();
        assert_eq!(
            drain(output).await,
            (vec![], "the request timed out".into())
        );
    }
    assert_eq!(
        apps.handler().await.ctx.interrupted().await,
        Interrupted::Aborted
    );
    assert!(unless_blocked(apps.handler()).await.is_none());
    assert_eq!(apps.client.jobs("server").await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_queued_job_takes_no_input_and_ends_when_it_is_dropped() {
    let apps = Apps::new().await;
    let _running = apps.puppet().await;
    let (mut input, ..) = apps.open::<u32, u32>("puppet").await;
    assert!(unless_blocked(input.send(1)).await.is_none());
    assert_eq!(apps.client.jobs("server").await.unwrap().len(), 2);
    drop(input);
    assert_eq!(apps.client.jobs("server").await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_until_the_output_is_delivered() {
    let apps = Apps::new().await;
    let (_, mut output, _) = apps
        .client
        .run("server", "count", &20_000)
        .open::<(), u32>()
        .await
        .unwrap();
    assert_eq!(output.recv().await.unwrap(), Some(0));
    let (_, rest) = tokio::join!(apps.server.drain(Duration::from_secs(60)), drain(output));
    assert!(rest == ((1..20_000).collect(), "end".into()));
}

#[tokio::test(start_paused = true)]
async fn the_permission_is_that_of_the_job() {
    let apps = Apps::with(|app| app.rights(Grants::new(Allowed::default().run("cat")))).await;
    let (_, output, _) = apps.open::<(), ()>("puppet").await;
    assert_eq!(
        drain(output).await.1,
        "refused: forbidden: this app lacks the permission"
    );
    let (input, output, _) = apps.open::<(), ()>("cat").await;
    input.close().await.unwrap();
    assert_eq!(drain(output).await.1, "end");
}
