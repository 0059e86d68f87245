use nacp::hub::{HubConfig, HubJob};
use nacp::store::JobStore;
use nacp::{NApp, RequestError};

use crate::support::{Log, Numbers as _, NumbersClient, UNLUCKY, ms, numbers, pair};

#[tokio::test(start_paused = true)]
async fn a_job_has_typed_progress_and_a_typed_error() {
    let mut job = numbers().await.0.work(13).start().await.unwrap();
    assert_eq!(job.next().await.unwrap().decode(), Ok(13));
    assert_eq!(job.response().await, Err(UNLUCKY));
}

#[tokio::test(start_paused = true)]
async fn keys_and_retries_apply() {
    let (numbers, log) = numbers().await;
    assert_eq!(numbers.work(1).key("k").await, Ok(1));
    assert_eq!(numbers.work(1).key("k").await, Ok(1));
    assert_eq!(numbers.work(2).key("").await, Err(RequestError::Key.into()));
    assert_eq!(numbers.work(13).retry(1, ms(1)).await, Err(UNLUCKY));
    assert_eq!(log.take().await, ["1", "13", "13"]);
}

#[tokio::test(start_paused = true)]
async fn a_queued_job_is_skipped_after_its_timeout_unless_it_has_a_key() {
    let (numbers, log) = numbers().await;
    let hasty = |n| numbers.work(n).timeout(ms(50));
    _ = tokio::join!(biased; numbers.work(1), hasty(2), hasty(3).key("k"), numbers.work(4));
    tokio::time::sleep(ms(1000)).await;
    let mut started = log.take().await;
    started.sort();
    assert_eq!(started, ["1", "3", "4"]);
}

// The store writes on a thread, for which virtual time would not wait.
#[tokio::test]
async fn a_typed_error_passes_through_a_hub() {
    let folder = tempfile::tempdir().unwrap();
    let store = JobStore::open(folder.path().join("hub.redb")).unwrap();
    let mut config = HubConfig::default();
    config.jobs.push(HubJob::new("Numbers.work"));
    let (hub, worker) = pair(NApp::builder("server").hub(store, config)).await;
    worker.add_handlers(Log::default().into_handlers()).unwrap();
    assert_eq!(
        NumbersClient::new(&hub, "server").work(13).key("k").await,
        Err(UNLUCKY)
    );
    hub.terminate().await;
}

#[tokio::test]
async fn an_option_after_a_service_fails_the_start() {
    #[nacp::service]
    trait Pair {
        async fn first(&self, _ctx: nacp::JobContext) -> Result<(), nacp::HandlerError> {
            Ok(())
        }
        async fn second(&self, _ctx: nacp::JobContext) -> Result<(), nacp::HandlerError> {
            Ok(())
        }
    }
    impl Pair for () {}
    let builder = NApp::builder("a").handlers(Pair::into_handlers(()).at_most(1));
    assert_eq!(
        builder.start().await.unwrap_err().to_string(),
        "`at_most` follows a service or a set of handlers: call it directly after registering one job"
    );
}
