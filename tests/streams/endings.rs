//! A truncated stream never looks complete, and dropping an end tells the other (17.5).

use std::assert_matches;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use nacp::jobs::Interrupted;
use nacp::stream::{Receiver, Sender, StreamError};
use nacp::{HandlerError, JobContext, RequestError, SendError, Undelivered};

use crate::support::{Apps, Done, drain, node, source, unless_blocked};

const CUT_SHORT: &str = "failed: the output was cut short: its source failed, or its sender left the handler and was not closed";

#[tokio::test(start_paused = true)]
async fn both_streams_end_after_their_items() {
    let apps = Apps::new().await;
    let (input, output, mut job, handler) = apps.puppet().await;
    input.send_from(source([1, 2])).await.unwrap();
    assert_eq!(drain(handler.input).await, (vec![1, 2], "end".into()));
    handler.output.send_from(source([3])).await.unwrap();
    drop(handler.result);
    assert_eq!(drain(output).await, (vec![3], "end".into()));
    assert_eq!(job.response().await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn an_upload_stops_with_the_error_of_its_handler() {
    async fn refuse(_: JobContext, (): (), mut input: Receiver<u64>) -> Result<(), HandlerError> {
        input.recv().await?;
        Err("disk full".into())
    }
    let apps = Apps::with(|app| app.job("store", refuse)).await;
    let (input, ..) = apps.open::<u64, ()>("store").await;
    assert_eq!(
        input.send_from(source(0..)).await.unwrap_err().to_string(),
        "failed: disk full"
    );
    let (input, ..) = apps.open::<u64, ()>("store").await;
    let idle = source([1]).chain(stream::pending());
    assert_eq!(
        input.send_from(idle).await.unwrap_err().to_string(),
        "failed: disk full"
    );
}

#[tokio::test(start_paused = true)]
async fn dropping_a_receiver_stops_its_sender_and_not_the_job() {
    let apps = Apps::new().await;
    let (mut input, output, mut job, mut handler) = apps.puppet().await;
    drop((output, handler.input));
    assert_matches!(handler.output.closed().await, StreamError::Closed);
    assert_matches!(input.closed().await, StreamError::Closed);
    assert_matches!(input.send(1).await, Err(StreamError::Closed));
    drop(handler.result);
    assert_eq!(job.response().await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn dropping_an_endless_output_frees_its_slot() {
    let apps = Apps::with(|app| app.job("tail", crate::support::count).at_most(1)).await;
    for _ in 0..2 {
        let (_, mut output, _) = apps
            .client
            .run("server", "tail", &u32::MAX)
            .open::<(), u32>()
            .await
            .unwrap();
        assert_eq!(output.recv().await.unwrap(), Some(0));
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_everything_of_a_download_interrupts_an_idle_handler() {
    let apps = Apps::new().await;
    let (.., handler) = apps.puppet().await;
    assert_eq!(handler.ctx.interrupted().await, Interrupted::Aborted);
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_upload_is_reset_after_its_items_and_frees_its_slot() {
    let apps = Apps::new().await;
    for _ in 0..2 {
        let (mut input, _, _, handler) = apps.puppet().await;
        input.send(7).await.unwrap();
        drop(input);
        assert_eq!(
            drain(handler.input).await,
            (vec![7], StreamError::Reset.to_string())
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_closed_upload_is_read_although_its_handles_are_dropped() {
    let apps = Apps::new().await;
    let (input, _, _, handler) = apps.puppet().await;
    input.send_from(source([7])).await.unwrap();
    assert_eq!(unless_blocked(handler.ctx.interrupted()).await, None);
    assert_eq!(drain(handler.input).await, (vec![7], "end".into()));
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_ignores_a_failed_source_does_not_succeed() {
    let apps = Apps::new().await;
    let (input, _, mut job, handler) = apps.puppet().await;
    let sent = input
        .send_from(stream::iter([Ok(1), Err("bad sector")]))
        .await;
    assert_eq!(
        sent.unwrap_err().to_string(),
        "the source of the stream failed: bad sector"
    );
    assert_eq!(
        drain(handler.input).await,
        (vec![1], StreamError::Reset.to_string())
    );
    drop((handler.output, handler.result));
    assert_eq!(
        job.response::<()>().await.unwrap_err().remote_error(),
        Some(StreamError::Reset.to_string())
    );

    let (_, output, _, handler) = apps.puppet().await;
    handler
        .output
        .send_from(stream::iter([Ok(1), Err("bad sector")]))
        .await
        .unwrap_err();
    drop(handler.result);
    assert_eq!(drain(output).await, (vec![1], CUT_SHORT.into()));
}

#[tokio::test(start_paused = true)]
async fn a_panic_follows_the_items_even_beyond_the_window() {
    async fn crash(_: JobContext, (): (), mut output: Sender<String>) -> Done {
        output.send("x".repeat(200_000)).await?;
        panic!("oops")
    }
    let apps = Apps::with(|app| app.job("crash", crash)).await;
    let (_, output, mut job) = apps.open::<(), String>("crash").await;
    assert_eq!(unless_blocked(job.response::<()>()).await, None);
    let (items, error) = drain(output).await;
    assert!(items == ["x".repeat(200_000)]);
    let id = error.strip_prefix("failed: the handler panicked: internal error ");
    assert_eq!(id.map(str::len), Some(16), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_sender_that_outlives_its_handler_must_be_closed() {
    let apps = Apps::new().await;

    for end in ["end", CUT_SHORT] {
        let (_, mut output, _, mut handler) = apps.puppet().await;
        drop(handler.result);
        assert!(unless_blocked(output.recv()).await.is_none());
        handler.output.send(1).await.unwrap();
        if end == "end" {
            handler.output.close().await.unwrap()
        } else {
            drop(handler.output)
        }
        assert_eq!(drain(output).await, (vec![1], end.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_with_streams_cannot_respond_early() {
    let apps = Apps::new().await;
    let (_, _output, _, handler) = apps.puppet().await;
    assert_eq!(
        handler.ctx.respond(&()).await,
        Err(SendError::Undelivered(Undelivered::Refused))
    );
}

#[tokio::test(start_paused = true)]
async fn a_dropped_link_fails_both_streams_after_their_items() {
    let apps = Apps::with(|app| app.reconnect_grace(Duration::from_secs(2))).await;
    let (mut input, output, _, mut handler) = apps.puppet().await;
    input.send(1).await.unwrap();
    handler.output.send(2).await.unwrap();
    assert!(unless_blocked(input.closed()).await.is_none());
    apps.network.isolate("client");
    handler.ctx.interrupted().await;
    assert_eq!(
        drain(handler.input).await,
        (vec![1], "cancelled: peer-gone".into())
    );
    assert_eq!(
        drain(output).await,
        (
            vec![2],
            RequestError::Gone(Undelivered::PeerGone).to_string()
        )
    );
    assert_matches!(
        input.close().await,
        Err(StreamError::Job(RequestError::Gone(_)))
    );
}

#[tokio::test(start_paused = true)]
async fn a_restart_fails_the_stream_and_does_not_repeat_the_job() {
    let apps = Apps::new().await;
    apps.network.mute("server");
    let (_, output, _, _handler) = apps.puppet().await;
    apps.server.terminate_now();
    apps.server.terminate().await;
    apps.network.isolate("client");
    let _next = node(&apps.network, "server")
        .job("puppet", crate::support::cat)
        .listen("server")
        .start()
        .await
        .unwrap();
    apps.network.heal("client");
    assert_eq!(
        drain(output).await,
        (
            vec![],
            RequestError::Gone(Undelivered::SessionLost).to_string()
        )
    );
}

#[tokio::test(start_paused = true)]
async fn an_output_that_is_given_up_halfway_does_not_look_complete() {
    async fn cancel(_: JobContext, (): (), output: Sender<u32>) -> Done {
        unless_blocked(output.send_from(source([1]).chain(stream::pending()))).await;
        Ok(())
    }
    async fn delegate(_: JobContext, (): (), mut output: Sender<u32>) -> Done {
        tokio::spawn(async move { output.send(1).await })
            .await
            .unwrap()
    }
    let apps = Apps::with(|app| app.job("cancel", cancel).job("delegate", delegate)).await;
    for name in ["cancel", "delegate"] {
        let (_, output, _) = apps.open::<(), u32>(name).await;
        assert_eq!(drain(output).await, (vec![1], CUT_SHORT.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_sink_can_be_closed_twice() {
    let apps = Apps::new().await;
    let (input, _output, _, handler) = apps.puppet().await;
    for mut sink in [input, handler.output] {
        for _ in 0..2 {
            futures_util::SinkExt::close(&mut sink).await.unwrap();
        }
        assert_matches!(sink.send(1).await, Err(StreamError::Closed));
    }
}
