//! The client's end of a download.

use std::io;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use nacp::middleware::Incoming;
use nacp::service::{Download, JobCall, MethodCall, StartedJob, Upload, Watch};
use nacp::stream::{ByteWriter, Receiver, Sender};
use nacp::{CallError, HandlerError};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::feed::{feed_with, secs, soon};
use crate::support::{NumbersClient, UNLUCKY, Unlucky, numbers, source};

const _: fn() = || {
    fn is_shared<T: Send + Sync>() {}
    is_shared::<(
        Download<u32>,
        Upload<u32>,
        Watch<u32>,
        MethodCall<u32>,
        JobCall<u32>,
        StartedJob<u32>,
    )>();
    is_shared::<(
        Sender<u32>,
        Receiver<u32>,
        ByteWriter,
        nacp::Job,
        nacp::events::Subscription,
    )>();
};

#[tokio::test(start_paused = true)]
async fn a_started_subscription_sees_the_next_event_even_behind_slow_middleware() {
    let slow = async |request: Incoming| {
        sleep(secs(1)).await;
        request.proceed().await
    };
    let (site, _server, _, client) = feed_with(|it| it.wrap(slow)).await;
    let mut events = client.events().start().await.unwrap();
    site.events.send(5).unwrap();
    assert_eq!(events.recv().await, Ok(Some(5)));
}

#[tokio::test(start_paused = true)]
async fn start_returns_a_refusal_or_an_immediate_error_but_loses_no_item() {
    let refuse = async |_| Err(HandlerError::rejected("no"));
    let (_, _server, _, client) = feed_with(|it| it.wrap(refuse)).await;
    assert_eq!(
        client.events().start().await.unwrap_err().to_string(),
        "refused: no"
    );
    let (numbers, _) = numbers().await;
    assert_eq!(numbers.count(13, 20).start().await.unwrap_err(), UNLUCKY);
    let items = async |from, to| {
        numbers
            .count(from, to)
            .start()
            .await
            .unwrap()
            .collect::<Vec<_>>()
            .await
    };
    assert_eq!(items(12, 20).await, [Ok(12), Err(UNLUCKY)]);
    assert_eq!(items(0, 0).await, []);
}

#[tokio::test(start_paused = true)]
async fn the_input_of_a_started_stream_flows_unread_and_is_dropped_with_it() {
    let ((numbers, _), (input, mut items)) = (numbers().await, mpsc::channel(1));
    let items = stream::poll_fn(move |cx| items.poll_recv(cx)).map(io::Result::Ok);
    let output = numbers.echo(items).start().await.unwrap();
    for n in 0..4 {
        assert_eq!(soon(input.send(n)).await, Some(Ok(())));
    }
    assert_eq!(output.take(4).try_collect().await, Ok(vec![0, 1, 2, 3]));
    assert_eq!(soon(input.closed()).await, Some(()));
}

#[tokio::test(start_paused = true)]
async fn a_started_stream_reports_the_side_that_has_failed() {
    let (numbers, _) = numbers().await;
    let failing = stream::once(sleep(secs(1))).map(|()| Err(io::Error::other("no disk")));
    let mut own = numbers.echo(failing).start().await.unwrap();
    let mut remote = numbers
        .echo(source(13..14).chain(stream::pending()))
        .start()
        .await
        .unwrap();
    sleep(secs(2)).await;
    assert_eq!(
        own.recv().await.unwrap_err().to_string(),
        "the source of the stream failed: no disk"
    );
    assert_eq!(
        (remote.recv().await, remote.recv().await),
        (Err(UNLUCKY), Ok(None))
    );
}

#[nacp::service]
trait Rows {
    async fn relayed(&self, output: Sender<u32>) -> Result<(), CallError<Unlucky>>;
    async fn own(&self, output: Sender<u32>) -> Result<(), CallError<Unlucky>> {
        Ok(output
            .send_from(stream::iter([Ok(12), Err(Unlucky(13))]))
            .await?)
    }
    async fn other(&self, output: Sender<u32>) -> Result<(), CallError<String>> {
        Ok(output.send_from(stream::iter([Err(Unlucky(13))])).await?)
    }
}

impl Rows for NumbersClient {
    async fn relayed(&self, output: Sender<u32>) -> Result<(), CallError<Unlucky>> {
        Ok(output.send_from(self.count(12, 20)).await?)
    }
}

#[tokio::test(start_paused = true)]
async fn send_from_keeps_an_error_of_the_methods_type() {
    let rows = RowsClient::local(numbers().await.0).await.unwrap();
    for items in [rows.own(), rows.relayed()] {
        assert_eq!(items.collect::<Vec<_>>().await, [Ok(12), Err(UNLUCKY)]);
    }
    assert_eq!(
        rows.other().recv().await.unwrap_err().to_string(),
        "failed: the source of the stream failed: 13 is unlucky"
    );
}
