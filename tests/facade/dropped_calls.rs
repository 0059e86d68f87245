//! A handler learns that its caller has dropped the call (specification, section 8.4).

use std::time::Duration;

use futures_util::FutureExt as _;
use nacp::connection::MemoryTransport;
use nacp::middleware::Incoming;
use nacp::proto::{Body, RequestKind, RequestOptions};
use nacp::{AbilityContext, Builder, HandlerError, Handlers, JobContext, NApp, Payload};
use nacp_jobs::Failure;
use nacp_test_support::deadline::if_ready;
use nacp_test_support::wire::Wire;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::isolation::passed_in_own_process;
use crate::support::{Net, Outcome, capture_warnings, reported, target, within};

#[derive(Debug, PartialEq)]
enum Poll {
    Started,
    GivenUp { is_interrupted: bool },
}

const GIVEN_UP: Poll = Poll::GivenUp {
    is_interrupted: false,
};

/// A caller, and a server whose long poll reports what happens to it.
struct Pair {
    caller: NApp,
    polls: UnboundedReceiver<Poll>,
    _apps: Vec<NApp>,
}

impl Pair {
    async fn new(has_gateway: bool, build: fn(Builder) -> Builder) -> Self {
        let net = Net::Memory(MemoryTransport::new());
        let (report, polls) = unbounded_channel();
        let poll = async |report: UnboundedSender<Poll>, ctx: AbilityContext, (): ()| {
            report.send(Poll::Started)?;
            ctx.given_up().await;
            tokio::task::yield_now().await;
            let is_interrupted = ctx.check().is_err();
            Ok::<_, HandlerError>(report.send(Poll::GivenUp { is_interrupted })?)
        };
        let server = build(net.server("server")).ability("poll", (report, poll));
        let mut apps = vec![server.start().await.unwrap()];
        if has_gateway {
            let gateway = net.server("gateway").gateway().start().await.unwrap();
            apps[0].connect(target(&gateway)).await.unwrap();
            apps.insert(0, gateway);
        }
        let caller = net.node("caller").start().await.unwrap();
        caller.connect(target(&apps[0])).await.unwrap();
        Self {
            caller,
            polls,
            _apps: apps,
        }
    }

    /// Drops a call once its handler has started.
    async fn drop_call(&mut self, call: impl Future<Output: std::fmt::Debug>) {
        tokio::select! {
            ended = call => panic!("the call ended: {ended:?}"),
            poll = self.polls.recv() => assert_eq!(poll, Some(Poll::Started)),
        }
        assert_eq!(within("given_up", self.polls.recv()).await, Some(GIVEN_UP));
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_learns_of_a_dropped_call_and_is_not_cut_off() {
    for has_gateway in [false, true] {
        let mut pair = Pair::new(has_gateway, |server| server).await;
        let call = pair.caller.request::<()>("server", "poll", &());
        pair.drop_call(call).await;
        let call = pair.caller.request::<()>("server", "poll", &());
        pair.drop_call(call.timeout(Duration::from_secs(3600)))
            .await;
        let call = pair.caller.request_any::<()>("poll", &());
        pair.drop_call(call.into_future()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_dropped_before_its_handler_starts_is_skipped() {
    let mut pair = Pair::new(false, |server| server).await;
    let call = pair.caller.request::<()>("server", "poll", &());
    assert_eq!(call.now_or_never(), None);
    pair.caller.health("server").await.unwrap();
    assert_eq!(if_ready(pair.polls.recv()), None);
}

/// A caller reports that kind as its own timeout, so its error does not depend on which side's timer is first.
#[tokio::test(start_paused = true)]
async fn a_request_that_is_skipped_or_fails_after_its_limit_is_deadline_exceeded() -> Outcome {
    let queue = async |request: Incoming| {
        tokio::time::sleep(Duration::from_millis(50)).await;
        request.proceed().await
    };
    let shed = async |request: Incoming| Err(request.skipped().await);
    let late = async |request: Incoming| {
        tokio::time::sleep(Duration::from_millis(20)).await;
        drop(request);
        Err(nacp::RequestError::TimedOut.into())
    };
    let handlers = || {
        Handlers::default()
            .ability("ability", async |(): ()| Ok::<_, HandlerError>(()))
            .job("job", async |_: JobContext, (): ()| {
                Ok::<_, HandlerError>(())
            })
    };
    for (handlers, limit_ms) in [
        (handlers(), 0),
        (handlers().wrap(queue), 20),
        (handlers().wrap(shed), 20),
        (handlers().wrap(late), 20),
    ] {
        let net = Net::Wire(Wire::default());
        let server = net.server("server").handlers(handlers).start().await?;
        let mut caller = net.hand("caller", &server).await;
        caller.register().await?;
        for (kind, name) in [
            (RequestKind::Ability, "ability"),
            (RequestKind::Event, "job"),
        ] {
            let id = caller.tell(Body::Request {
                kind,
                target: Some(name.into()),
                payload: Payload::new(&())?,
                options: Some(Box::new(RequestOptions {
                    limit_ms: Some(limit_ms),
                    ..RequestOptions::default()
                })),
            });
            let failure = Failure::read(&caller.answer_to(&id).await.payload);
            assert_eq!(
                failure.kind.as_deref(),
                Some("deadline-exceeded"),
                "{name} {limit_ms}"
            );
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_response_to_a_dropped_call_is_no_warning() -> Outcome {
    if passed_in_own_process() {
        return Ok(());
    }
    let warnings = capture_warnings();
    let mut pair = Pair::new(false, |server| server).await;
    let mut events = pair.caller.events();
    let call = pair.caller.request::<()>("server", "poll", &());
    pair.drop_call(call).await;
    reported(
        &mut events,
        "nacp:internal:response:error",
        "has-no-consumer",
    )
    .await;
    assert_eq!(warnings(), [""; 0]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn dropped_long_polls_do_not_lock_the_caller_out() {
    let limited = |server: Builder| server.config(|config| config.max_requests(8));
    let mut pair = Pair::new(false, limited).await;
    for _ in 0..100 {
        let call = pair.caller.request::<()>("server", "poll", &());
        pair.drop_call(call).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_caller_at_its_limit_can_still_drop_its_calls() -> Outcome {
    let limited = |server: Builder| server.config(|config| config.max_requests(600));
    let mut pair = Pair::new(false, limited).await;
    let mut calls = Vec::new();
    for _ in 0..600 {
        let mut call = pair.caller.request::<()>("server", "poll", &());
        assert_eq!((&mut call).now_or_never(), None);
        assert_eq!(pair.polls.recv().await, Some(Poll::Started));
        calls.push(call);
    }
    drop(calls);
    for _ in 0..600 {
        assert_eq!(within("given_up", pair.polls.recv()).await, Some(GIVEN_UP));
    }
    let call = pair.caller.request::<()>("server", "poll", &());
    pair.drop_call(call).await;
    Ok(())
}
