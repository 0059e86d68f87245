use futures_util::future::join_all;
use nacp::service::Client;
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, HandlerError, Handlers, JobContext, RequestError};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{Log, Out, ms, numbers, source};

/// How the last hop calls the leaf.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Via {
    Call,
    ShortCall,
    LateCall,
    Job,
    ShortJob,
    KeyedJob,
    Upload,
    Download,
}

#[nacp::service]
trait Leaf {
    async fn call(&self, ctx: AbilityContext) -> Out;
    async fn job(&self, ctx: JobContext) -> Out;
    async fn upload(&self, ctx: JobContext, mut input: Receiver<u32>) -> Out {
        input.recv().await?;
        self.job(ctx).await
    }
    async fn download(&self, ctx: JobContext, _: Sender<u32>) -> Out {
        self.job(ctx).await
    }
}

impl Leaf for Log {
    async fn call(&self, ctx: AbilityContext) -> Out {
        wait(self, ctx.deadline(), ctx.given_up()).await
    }

    async fn job(&self, ctx: JobContext) -> Out {
        wait(self, ctx.deadline(), ctx.interrupted()).await
    }
}

async fn wait(log: &Log, deadline: Option<Instant>, stop: impl Future) -> Out {
    log.push(format!("{:?}", deadline.map(|at| at - Instant::now())));
    stop.await;
    log.push("stopped");
    Err("stopped".into())
}

async fn last_hop(leaf: LeafClient, ctx: AbilityContext, via: Via) -> Out {
    Ok(match via {
        Via::Call => leaf.call().within(&ctx).timeout(ms(9000)).await,
        Via::ShortCall => leaf.call().within(&ctx).timeout(ms(50)).await,
        Via::LateCall => {
            ctx.given_up().await;
            leaf.call().within(&ctx).await
        }
        Via::Job => leaf.job().within(&ctx).await,
        Via::ShortJob => leaf.job().within(&ctx).timeout(ms(50)).await,
        Via::KeyedJob => leaf.job().key("k").within(&ctx).await,
        Via::Upload => leaf.upload(source(0..0)).within(&ctx).await,
        Via::Download => leaf.download().within(&ctx).recv().await.map(drop),
    }?)
}

async fn hop(next: Client, ctx: AbilityContext, via: Via) -> Out {
    sleep(ms(100)).await;
    Ok(next
        .request::<_, HandlerError>("hop", &via)
        .within(&ctx)
        .await?)
}

/// Calls through three apps with a timeout of 1 s, drops the call after `wait` ms, and returns what the leaf has seen.
async fn cascade(via: Via, wait: u64) -> Vec<String> {
    let log = Log::default();
    let leaf = LeafClient::local(log.clone()).await.unwrap();
    let mut client = Client::local(Handlers::default().ability("hop", (leaf, last_hop)))
        .await
        .unwrap();
    for _ in 0..2 {
        client = Client::local(Handlers::default().ability("hop", (client, hop)))
            .await
            .unwrap();
    }
    let call = client.request::<(), HandlerError>("hop", &via);
    _ = timeout(ms(wait), call.timeout(ms(1000))).await;
    log.take().await
}

// grpc/grpc-java#1205
#[tokio::test(start_paused = true)]
async fn deadline_and_cancellation_reach_each_kind_of_leaf() {
    for via in [Via::Call, Via::Job, Via::Upload, Via::Download] {
        for wait in [500, 5000] {
            assert_eq!(
                cascade(via, wait).await,
                ["Some(800ms)", "stopped"],
                "{via:?} {wait}"
            );
        }
    }
}

// grpc/grpc-java#1575
#[tokio::test(start_paused = true)]
async fn a_shorter_timeout_beats_the_inherited_deadline() {
    for via in [Via::ShortCall, Via::ShortJob] {
        assert_eq!(
            cascade(via, 500).await,
            ["Some(50ms)", "stopped"],
            "{via:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_handler_sends_no_nested_call() {
    assert_eq!(cascade(Via::LateCall, 500).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_nested_job_with_a_key_continues() {
    assert_eq!(cascade(Via::KeyedJob, 500).await, ["None"]);
}

#[tokio::test(start_paused = true)]
async fn calls_that_expired_or_were_dropped_in_the_queue_are_not_started() {
    let (numbers, log) = numbers().await;
    let expiring = join_all((0..20).map(|_| numbers.nap_in_turn(1).timeout(ms(100))));
    _ = tokio::join!(biased; numbers.nap_in_turn(1000), expiring, timeout(ms(100), numbers.nap_in_turn(2)));
    numbers.nap_in_turn(3).await.unwrap();
    assert_eq!(log.take().await, ["1000", "3"]);
}

#[tokio::test(start_paused = true)]
async fn a_closure_skips_a_call_whose_caller_has_timed_out() {
    let log = Log::default();
    let nap = async |log: Log, name: String| {
        log.push(name);
        sleep(ms(100)).await;
        Out::Ok(())
    };
    let handlers = Handlers::default()
        .ability("nap", (log.clone(), nap))
        .sequential();
    let client = Client::local(handlers).await.unwrap().with_timeout(ms(10));
    for name in ["first", "second"] {
        assert_eq!(
            client.request::<(), HandlerError>("nap", name).await,
            Err(RequestError::TimedOut.into())
        );
    }
    sleep(ms(1000)).await;
    assert_eq!(log.take().await, ["first"]);
}

// grpc/grpc-java#10624
#[tokio::test(start_paused = true)]
async fn a_handler_does_not_give_up_before_its_caller() {
    let log = Log::default();
    let leaf = LeafClient::local(log.clone()).await.unwrap();
    let result = leaf.call().timeout(ms(81) / 2).await;
    assert_eq!(result, Err(RequestError::TimedOut.into()));
    assert_eq!(log.take().await, ["Some(41ms)", "stopped"]);
}
