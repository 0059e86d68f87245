//! Items leave although their senders keep every thread of the runtime.

use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use nacp::stream::Sender;
use nacp::{JobContext, NApp};
use tokio::runtime::{Builder, Runtime};

use crate::support::Done;

/// More than the 16 segments that the server may leave unacknowledged, so it must also read. Half of those can be in use even so,
/// since the connection's reader may have to wait for one computation of each handler.
const TOKENS: u32 = 40;

/// Signals to each handler that the client has its last token.
type Receipts = Arc<[Mutex<mpsc::Receiver<()>>]>;

/// Long enough for the runtime to give up on a blocked thread.
const COMPUTATION: Duration = Duration::from_millis(15);

/// Never waits asynchronously: it computes, and then blocks its thread until the token has arrived.
#[expect(
    clippy::disallowed_methods,
    reason = "the sleep stands for a computation"
)]
async fn tokens(receipts: Receipts, _: JobContext, index: usize, mut output: Sender<u32>) -> Done {
    for token in 0..TOKENS {
        if token % 10 == 5 {
            // As a callback would, which cannot wait.
            output.send(token).now_or_never().unwrap()?;
        } else {
            output.send(token).await?;
        }
        if token % 10 == 7 {
            // The next token ends a burst.
            continue;
        }
        std::thread::sleep(COMPUTATION);
        let receipt = receipts[index]
            .lock()
            .unwrap()
            .recv_timeout(Duration::from_secs(30));
        assert_eq!(receipt, Ok(()), "token {token} has not left");
    }
    output.close().await
}

async fn tokens_of_a_task(
    receipts: Receipts,
    ctx: JobContext,
    index: usize,
    output: Sender<u32>,
) -> Done {
    tokio::spawn(tokens(receipts, ctx, index, output))
        .await
        .unwrap()
}

fn assert_tokens_leave(runtime: Runtime, job: &str, streams: usize) {
    let (receipts, received): (Vec<_>, Vec<_>) = (0..streams).map(|_| mpsc::channel()).unzip();
    let received: Receipts = received.into_iter().map(Mutex::new).collect();
    let server = NApp::builder("server")
        .job("tokens", (Arc::clone(&received), tokens))
        .job("tokens of a task", (received, tokens_of_a_task))
        .queue_max_count(64);
    let server = runtime
        .block_on(server.listen("127.0.0.1:0").start())
        .unwrap();
    let target = format!("server@{}", server.listen_addrs()[0]);
    let (done, is_done) = tokio::sync::oneshot::channel::<()>();
    let serving = std::thread::spawn(move || runtime.block_on(is_done));
    Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
        .block_on(async {
            let client = NApp::builder("client").start().await.unwrap();
            client.connect(target.as_str()).await.unwrap();
            let read = async |(index, receipts): (usize, mpsc::Sender<()>)| {
                let (_, mut output, _) = client
                    .run("server", job, &index)
                    .open::<(), u32>()
                    .await
                    .unwrap();
                for token in 0..TOKENS {
                    assert_eq!(output.recv().await.unwrap(), Some(token));
                    if token % 10 != 7 {
                        receipts.send(()).unwrap();
                    }
                }
                assert_eq!(output.recv().await.unwrap(), None);
            };
            join_all(receipts.into_iter().enumerate().map(read)).await;
        });
    done.send(()).unwrap();
    serving.join().unwrap().unwrap();
}

#[test]
fn tokens_leave_while_handlers_compute_on_every_thread() {
    let runtime = Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build();
    assert_tokens_leave(runtime.unwrap(), "tokens", 3);
}

#[test]
fn tokens_leave_while_a_handler_or_its_task_computes_on_the_only_thread() {
    for job in ["tokens", "tokens of a task"] {
        let runtime = Builder::new_current_thread().enable_all().build();
        assert_tokens_leave(runtime.unwrap(), job, 1);
    }
}
