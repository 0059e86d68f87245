//! Streams of signals, and large byte strings in typed calls.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use nacp::monitor::LinkState;
use nacp::{HandlerError, Job, NApp, Payload, SendError, Undelivered};
use nacp_test_support::deadline::if_ready;

use crate::support::{Heard, Line, Net, Outcome, hearing, quick, sees, target, until, within};

struct Running {
    client: NApp,
    _server: NApp,
    line: Line,
    job: Job,
    received: Heard,
}

impl Running {
    async fn start(net: &Net, is_keyed: bool) -> Self {
        let received = Heard::default();
        let server = hearing(net.server(&format!("server-{is_keyed}")), &received)
            .start()
            .await
            .unwrap();
        let line = net.line_to(&server).await;
        let client = net.node("client").reconnect(quick()).start().await.unwrap();
        client.connect(line.target()).await.unwrap();
        let request = client.run(server.app_id(), "hear", &());
        let mut job = if is_keyed { request.key("k") } else { request }
            .await
            .unwrap();
        within("the start", job.next()).await.unwrap();
        Self {
            client,
            _server: server,
            line,
            job,
            received,
        }
    }

    /// Ends the job and returns its input.
    async fn finish(mut self) -> Vec<u32> {
        within("the pause", self.job.pause()).await.unwrap();
        within("the response", self.job.response::<()>())
            .await
            .unwrap();
        self.received.all()
    }
}

over_lines! {
    async fn a_job_can_be_signalled_as_soon_as_it_is_submitted(net: Net) -> Outcome {
        let received = Heard::default();
        let server = hearing(net.server("server"), &received).start().await?;
        let (client, target) = (net.node("client").start().await?, target(&server));
        // In a task that the connection's reader wakes, whose sends are batched.
        let caller = tokio::spawn(async move {
            client.connect(target).await.unwrap();
            for n in 0..3 {
                let mut job = client.run("server", "hear", &()).await.unwrap();
                assert_eq!(job.worker().unwrap().as_str(), "server");
                job.signal(&n).await.unwrap();
                job.pause().await.unwrap();
                job.response::<()>().await.unwrap();
            }
        });
        within("the jobs", caller).await?;
        assert_eq!(received.all(), [0, 1, 2]);
        Ok(())
    }

    async fn streamed_signals_arrive_once_and_in_order_across_a_disconnect(net: Net) -> Outcome {
        for is_keyed in [false, true] {
            let running = Running::start(&net, is_keyed).await;
            let mut changes = running.client.watch_links();
            let inputs = stream::iter(0..1500).inspect(|n| {
                if *n == 700 {
                    running.line.cut();
                }
            });
            within("the ACKs", running.job.signal_all(inputs)).await?;
            let states = std::iter::from_fn(|| Some(if_ready(changes.next())??.state));
            assert_eq!(Vec::from_iter(states), [LinkState::Offline, LinkState::Online]);
            assert_eq!(running.finish().await, Vec::from_iter(0..1500));
        }
        Ok(())
    }

    async fn a_lone_streamed_signal_does_not_wait_for_a_batch(net: Net) -> Outcome {
        let running = Running::start(&net, false).await;
        tokio::select! {
            result = running.job.signal_all(stream::iter([7]).chain(stream::pending())) => panic!("{result:?}"),
            () = until("the signal", || running.received.len() == 1) => {}
        }
        assert_eq!(running.finish().await, [7]);
        Ok(())
    }

    async fn unacknowledged_signals_are_bounded_and_withdrawn_on_drop(net: Net) -> Outcome {
        for is_keyed in [false, true] {
            let running = Running::start(&net, is_keyed).await;
            running.line.refuse(true);
            running.line.cut();
            sees(&running.client, &format!("server-{is_keyed}"), LinkState::Offline).await;
            for (len, expected) in [(1, 512), (300 << 10, 4)] {
                let taken = AtomicU32::new(0);
                let inputs = stream::repeat_with(|| {
                    taken.fetch_add(1, Ordering::Relaxed);
                    vec![0_u8; len]
                });
                assert_eq!(running.job.signal_all(inputs).now_or_never(), None);
                assert_eq!(taken.into_inner(), expected);
            }
            running.line.refuse(false);
            within("the ACK", running.job.signal(&9)).await?;
            assert_eq!(running.finish().await, [9]);
        }
        Ok(())
    }

    async fn streamed_signals_fail_if_they_cannot_be_delivered(net: Net) -> Outcome {
        let running = Running::start(&net, false).await;
        running.line.refuse(true);
        running.line.cut();
        sees(&running.client, "server-false", LinkState::Offline).await;
        let (sent, _) = tokio::join!(running.job.signal_all(stream::iter(0..3)), running.client.terminate());
        assert_eq!(sent, Err(SendError::Undelivered(Undelivered::Terminated)));
        Ok(())
    }

    async fn the_signals_before_an_unencodable_one_are_delivered(net: Net) -> Outcome {
        let running = Running::start(&net, false).await;
        let bad = ciborium::Value::Map(vec![(ciborium::Value::Array(vec![]), 0.into())]);
        let error = Payload::new(&bad).unwrap_err();
        let sent = running.job.signal_all(stream::iter([1.into(), 2.into(), bad, 4.into()])).await;
        assert_eq!(sent, Err(SendError::Encode(error)));
        assert_eq!(running.finish().await, [1, 2]);
        Ok(())
    }
}

#[tokio::test]
async fn large_bytes_that_a_typed_handler_keeps_are_intact_and_not_charged_to_the_caller() -> Outcome
{
    let kept = Arc::new(Mutex::new(Vec::new()));
    let keep = async |kept: Arc<Mutex<Vec<Bytes>>>, blob: Bytes| {
        kept.lock().unwrap().push(blob.clone());
        Ok::<_, HandlerError>(blob)
    };
    let server = Net::Tcp
        .server("server")
        .memory_max(32 << 20)
        .ability("keep", (Arc::clone(&kept), keep))
        .start()
        .await?;
    let client = Net::Tcp.node("client").start().await?;
    client.connect(target(&server)).await?;
    let blobs = Vec::from_iter((0..24).map(|n| Bytes::from(vec![n; 2 << 20])));
    for blob in &blobs {
        assert!(within("the echo", client.request::<Bytes>("server", "keep", blob)).await? == blob);
    }
    assert!(*kept.lock().unwrap() == blobs);
    Ok(())
}

#[test]
fn a_payload_with_very_long_strings_round_trips() -> Outcome {
    let long = |byte, mib: usize| Bytes::from(vec![byte; mib << 20]);
    // The second string outgrows the buffer of the first, and the integer is rewritten in place.
    let value = (
        1_u8,
        long(2, 32),
        1_u64 << 40,
        long(3, 33),
        "end".to_owned(),
    );
    assert!(Payload::new(&value)?.decode::<(u8, Bytes, u64, Bytes, String)>()? == value);
    Ok(())
}
