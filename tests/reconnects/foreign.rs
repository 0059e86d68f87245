//! A foreign worker ignores keys, so a key does not make its job repeatable (specification, 15.3.9).

use std::assert_matches;
use std::time::Duration;

use nacp::auth::{Allowed, Grants};
use nacp::connection::Channel;
use nacp::proto::{Body, Entry, RequestKind, Response};
use nacp::transport::Options;
use nacp::{NApp, Payload, Undelivered};
use nacp_test_support::hand::Hand;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// Longer than the grace period.
const OUTAGE: Duration = Duration::from_secs(600);

/// Connects a worker that answers every call. It succeeds with its first job, or else crashes in it.
async fn start_worker(caller: &NApp, name: &str, crashes: bool) -> JoinHandle<()> {
    let (near, far) = tokio::io::duplex(1 << 16);
    caller.accept(Channel::from_io(near, &Options::default()));
    let mut worker = Hand::over(name, "caller", far);
    worker.info.native = None;
    worker.info.decl.events.push(Entry {
        name: "pay".into(),
        ..Entry::default()
    });
    worker.register().await.unwrap();
    tokio::spawn(async move {
        while let Some(message) = worker.listen().await {
            let Body::Request { kind, .. } = message.body else {
                continue;
            };
            if kind == RequestKind::Event && crashes {
                worker.ack(message.id);
                sleep(Duration::from_secs(1)).await;
                return worker.cut();
            }
            let result = Payload::new("paid").unwrap();
            worker.answer(&message.id, Response::ok(message.id.clone(), result));
        }
    })
}

#[tokio::test(start_paused = true)]
async fn a_keyed_job_that_may_have_started_is_sent_again_only_if_it_is_idempotent() {
    for (is_named, successor) in [(true, "a"), (false, "a"), (false, "b")] {
        for is_idempotent in [false, true] {
            let caller =
                NApp::builder("caller").rights(Grants::new(Allowed::default().offer("pay")));
            let caller = caller.start().await.unwrap();
            let first = start_worker(&caller, "a", true).await;
            let named = || caller.run("a", "pay", &()).key("k");
            let any = || caller.run_any::<String>("pay", &()).key("k");
            let mut job = match (is_named, is_idempotent) {
                (true, false) => named().await,
                (true, true) => named().idempotent().await,
                (false, false) => any().start(),
                (false, true) => any().idempotent().start(),
            }
            .unwrap();
            let crashed = timeout(OUTAGE, first).await;
            assert_matches!(crashed, Ok(Ok(())), "{is_named} {successor}");
            sleep(OUTAGE).await;
            let _second = start_worker(&caller, successor, false).await;
            let outcome = timeout(OUTAGE, job.response::<String>()).await.unwrap();
            let expected = match is_idempotent {
                true => Ok("paid".to_owned()),
                false => Err(Some(Undelivered::PeerGone)),
            };
            assert_eq!(
                outcome.map_err(|it| it.undelivered()),
                expected,
                "{is_named} {successor}"
            );
        }
    }
}
